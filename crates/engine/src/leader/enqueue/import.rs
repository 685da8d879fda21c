//! Appends the messages of another broker's queue to a queue (ADR 23).

use tanda_model::ids::QueueIndex;
use tanda_model::manage::browse::Load;
use tanda_model::manage::import::{CheckImport, ImportMessages, ImportOutcome, Reply};
use tanda_model::{Content, PublishBatch, PublishError, PublishResult, ReplyTo, VhostId};

use super::Inbound;
use super::admission::Admitter;
use super::writer::Writer;
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::queue::incoming::{Incoming, MessageKeys, Origin};
use crate::leader::store::accounting::Accounting;
use crate::leader::store::ledgers::Ledgers;
use crate::leader::x_death::imported_attributes;

/// Answers the requests of an import.
#[derive(derive_more::Constructor)]
pub(crate) struct MessageImporter<'a> {
    core: &'a mut LeaderCore,
    inbound: &'a mut Inbound,
}

impl MessageImporter<'_> {
    pub(crate) fn on_check(&mut self, cx: &mut Cx<'_>, to: ReplyTo, it: &CheckImport) {
        let checked = self.check(cx, it);
        let outcome = self.outcome(it.vhost, &it.name, 0, checked);
        cx.answer(to, Reply::CheckImport(outcome).into());
    }

    pub(crate) fn on_import(&mut self, cx: &mut Cx<'_>, to: ReplyTo, it: &ImportMessages) {
        let (batch, mut stored) = (&it.batch, 0);
        let opened = self.open(cx, batch.vhost, &it.name, batch.weight_bytes());
        let result = opened.and_then(|index| {
            batch.items.iter().try_for_each(|item| {
                let mut new = Incoming::new(item, &batch.data, &[]);
                let attributes = imported_attributes(Content::new(new.form, new.content));
                new.attributes = &attributes;
                self.append(cx, index, new).map(|()| stored += 1)
            })
        });
        Writer::new(self.core, self.inbound).finish_store(cx);
        if let Err(error) = result
            && let Some(index) = self.core.find_in(batch.vhost, &it.name)
        {
            // The rest of the batch was not tried.
            Ledgers::new(self.core).on_refused(&[index], 1, error);
        }
        let outcome = self.outcome(batch.vhost, &it.name, stored, result);
        cx.answer(to, Reply::ImportMessages(outcome).into());
    }

    /// Finds the queue, and checks that the broker has space for `bytes` in it.
    fn open(
        &mut self,
        cx: &mut Cx<'_>,
        vhost: VhostId,
        name: &str,
        bytes: usize,
    ) -> Result<QueueIndex, PublishError> {
        let index = self.core.find_in(vhost, name);
        let index = index.ok_or(PublishError::QueueNotFound)?;
        let queue = self.core.queue(index);
        if queue.consumers.owner().is_some() {
            return Err(PublishError::Forbidden);
        }
        self.core.note_use_until(index, cx.now);
        let queue = self.core.queue(index);
        // The script's result could make a message a duplicate after it has been confirmed.
        if queue.holds_publishes() && queue.settings().dedup_needs_script() {
            return Err(PublishError::ScriptFailed);
        }
        self.check_space(cx, index, bytes).map(|()| index)
    }

    pub(super) fn check_space(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        bytes: usize,
    ) -> Result<(), PublishError> {
        if self.core.space().is_full || !cx.journal.has_room_for(bytes) {
            return Err(PublishError::Storage);
        }
        let unblockable = PublishBatch::default();
        Admitter::new(self.core, self.inbound).check_pressure(cx, &unblockable, &[index])
    }

    fn check(&mut self, cx: &mut Cx<'_>, it: &CheckImport) -> Result<(), PublishError> {
        let bounded = |bytes| u32::try_from(bytes).unwrap_or(u32::MAX);
        let content_bytes = bounded(it.content_bytes);
        let index = self.open(cx, it.vhost, &it.name, content_bytes as usize)?;
        let queue = self.core.queue(index);
        let (messages, bytes) = (1, bounded(it.body_bytes).into());
        if !queue.limits().has_room_for(Load { messages, bytes }) {
            return Err(PublishError::QueueFull);
        }
        Accounting::new(self.core).check_bytes(index, content_bytes.into(), None)
    }

    fn append(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        mut new: Incoming<'_>,
    ) -> Result<(), PublishError> {
        Writer::new(self.core, self.inbound).store_into(cx, index);
        new.origin = Origin::Imported;
        let mut keys = self.keys(index, &mut new)?;
        if self
            .core
            .queue(index)
            .limits()
            .is_full_for(new.form, new.content)
        {
            return Err(PublishError::QueueFull);
        }
        Admitter::new(self.core, self.inbound).check_room(index, &new, None)?;
        // The other broker has confirmed both messages that have this key.
        if self.core.remembered(cx, index, keys.dedup).is_some() {
            keys.dedup = None;
        }
        Writer::new(self.core, self.inbound).store_message(cx, index, &new, &keys, None);
        Ok(())
    }

    /// A queue with `on_enqueue` stores the message unclassified, as it does in a transaction.
    fn keys(&self, index: QueueIndex, new: &mut Incoming<'_>) -> Result<MessageKeys, PublishError> {
        let intake = self.core.intake(index);
        if intake.queue.holds_publishes() {
            let (keys, parked) = intake.keys_before_script(new)?;
            new.parked = Some(parked);
            return Ok(keys);
        }
        match intake.check_message(new) {
            // Automatic dead-letter queues move too.
            Ok(()) | Err(PublishError::ReservedQueueName) => intake.keys_of(new),
            Err(error) => Err(error),
        }
    }

    fn outcome(
        &mut self,
        vhost: VhostId,
        name: &str,
        stored: u64,
        result: Result<(), PublishError>,
    ) -> ImportOutcome {
        let queue = self.core.find_in(vhost, name).map(|it| self.core.queue(it));
        let mut outcome = ImportOutcome {
            stored,
            refusal: result.err(),
            room: queue.and_then(|it| Some(it.settings().max_messages?.saturating_sub(it.depth()))),
            ..ImportOutcome::default()
        };
        if let Err(error) = result {
            let refused = PublishResult::Refused(error);
            Admitter::new(self.core, self.inbound).add_reason(&mut outcome.reasons, refused);
        }
        outcome
    }
}
