//! Appends the messages of a backup to a queue, with their IDs (ADR 40).

use std::collections::BTreeSet;

use tanda_model::ids::QueueIndex;
use tanda_model::manage::import::{RestoreError, RestoreMessages, RestoreOutcome};
use tanda_model::report::ReportKey;
use tanda_model::{
    Content, DepartureReason, MessageId, Millis, Ordering, PublishError, PublishResult,
};

use super::Inbound;
use super::admission::Admitter;
use super::import::MessageImporter;
use super::writer::Writer;
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::queue::dead_letters::failed_in::FailedIn;
use crate::leader::queue::incoming::{Incoming, Origin};
use crate::leader::store::accounting::Accounting;
use crate::leader::store::messages::Messages;
use crate::leader::store::reports::ReportLog;
use crate::record::classified::UnclassifiedFields;
use crate::record::dedup_key::KeyImage;
use crate::record::image::{Image, ImageContent, begin_counted, finish_counted};
use crate::record::lifetime::Lifetime;
use crate::record::saved::{SavedMessage, SavedMessageBatch};
use crate::record::{DEAD_LETTER_MARKER_MAX, Kind};
use crate::state::messages::MessageChange;
use crate::state::queue::unclassified::{Unclassified, forget_tries};

#[derive(derive_more::Constructor)]
pub(crate) struct MessageRestorer<'a> {
    core: &'a mut LeaderCore,
    inbound: &'a mut Inbound,
    index: QueueIndex,
}

impl MessageRestorer<'_> {
    /// Stores the `missing` messages of a batch in one record, up to the first that the queue
    /// refuses.
    pub(crate) fn restore(
        &mut self,
        cx: &mut Cx<'_>,
        request: &RestoreMessages,
        mut missing: BTreeSet<MessageId>,
    ) -> Result<RestoreOutcome, RestoreError> {
        let mut messages = SavedMessageBatch::decode(&request.batch)?;
        let mut outcome = RestoreOutcome::default();
        let present = messages.extract_if(.., |it| !missing.remove(&it.image.id));
        outcome.present = present.count() as u64;
        let expired = messages.extract_if(.., |it| self.is_expired(it, cx.now));
        outcome.expired = expired.count() as u64;
        // Replay advances the clock to the newest ID, which would shorten all other delays.
        let now = cx.now.max(self.inbound.ids.newest());
        let newest = messages.iter().map(|it| it.image.id.enqueued_at()).max();
        if let Some(at) = newest.filter(|at| *at > now) {
            let ahead_ms = now.until(at);
            return Err(RestoreError::Future { ahead_ms });
        }
        let import = &mut outcome.import;
        if request.dry_run || messages.is_empty() {
            import.stored = messages.len() as u64;
            return Ok(outcome);
        }
        self.core.note_use_until(self.index, cx.now);
        let mut importer = MessageImporter::new(self.core, self.inbound);
        let space = importer.check_space(cx, self.index, request.batch.len());
        let result = space.and_then(|()| self.append_all(cx, &messages, &mut import.stored));
        import.refusal = result.err();
        if let Some(refused) = import.refusal.map(PublishResult::Refused) {
            Admitter::new(self.core, self.inbound).add_reason(&mut import.reasons, refused);
        }
        Ok(outcome)
    }

    fn append_all(
        &mut self,
        cx: &mut Cx<'_>,
        messages: &[SavedMessage<'_>],
        stored: &mut u64,
    ) -> Result<(), PublishError> {
        let mut step = Writer::new(self.core, self.inbound).begin_atomic(cx);
        self.core.atomic_mut().note_touched(self.index);
        let result = (messages.iter())
            .try_for_each(|it| self.append(&mut step.cx(), it).map(|()| *stored += 1));
        Writer::new(self.core, self.inbound).commit_atomic(step);
        result
    }

    fn append(&mut self, cx: &mut Cx<'_>, saved: &SavedMessage<'_>) -> Result<(), PublishError> {
        let index = self.index;
        // In another broker, or after a queue was created again, its numbers name another batch.
        let stripped = FailedIn::remove_from(Content::new(saved.image.form, saved.content));
        let bytes = stripped.as_deref().unwrap_or(saved.content);
        let new = incoming(saved, bytes);
        self.check(&new)?;
        let awaits_script =
            saved.image.unclassified.is_some() && self.core.queue(index).holds_publishes();
        let group = match self.group_of(&new, saved.image.group) {
            // A script can still supply the key, and a dead letter is in no group.
            Err(_) if awaits_script || index != self.source() => None,
            group => group?,
        };
        let dedup = saved
            .dedup
            .is_some_and(|key| self.take_key(cx, key, saved.image.id));
        let queue = self.core.queue(index);
        let is_dead_letter = queue.is_dead_letter();
        let key = new.fairness_key_in(queue);
        // Without `max-priority`, a queue has two levels.
        let priority_max = self.core.queue(self.source()).settings().max_priority;
        let priority = new.priority.min(priority_max.unwrap_or(1));
        let lane = queue.keys.find(&key, priority);
        let key_weight = lane.map_or(saved.image.key_weight, |it| queue.keys.at(it).weight);
        let weight_max = self.core.config().limits.weight_max;
        let due = self.due_of(saved).filter(|due| *due > cx.now);
        let exempt = saved.image.unclassified.map(|_| Unclassified::exempt());
        let image = Image {
            position: queue.next_position(),
            key: &key,
            priority,
            weight: new.weight.min(weight_max),
            key_weight: key_weight.min(weight_max),
            due,
            has_consumer_delay: saved.image.has_consumer_delay && due.is_some(),
            lease: None,
            group,
            dedup,
            attributes: !new.attributes.is_empty(),
            unclassified: exempt.as_ref().and_then(|it| match is_dead_letter {
                true => Some(UnclassifiedFields::NEW),
                false => queue.holds_publishes().then(|| it.fields()),
            }),
            expires: self.lifetime_of(saved),
            body_len: queue.limits().measure_body(new.form, new.content),
            is_spilled: false,
            job_batch: None,
            content: ImageContent::Here { offset: 0, bytes },
            ..saved.image
        };
        let record = self.begin_record(cx, Kind::Image, index);
        for slot in Messages::new(self.core).store_images(cx, index, &[image], record) {
            Accounting::new(self.core).on_stored(index, &new);
            let queue = self.core.queue_mut(index);
            if is_dead_letter {
                forget_tries(&mut queue.state, slot);
            }
            // Another restore may be searching for the same message.
            queue.windows.missing.on_seen(image.id);
            queue.schedule(slot, cx.now);
        }
        Ok(())
    }

    /// A full queue refuses the message whatever its `overflow`.
    fn check(&mut self, new: &Incoming<'_>) -> Result<(), PublishError> {
        self.core.intake(self.source()).check_message(new)?;
        let limits = self.core.queue(self.index).limits();
        if limits.is_full_for(new.form, new.content) {
            return Err(PublishError::QueueFull);
        }
        Admitter::new(self.core, self.inbound).check_room(self.index, new, None)
    }

    /// The ordering may have changed since the backup. A dead letter needs its key for a redrive.
    fn group_of(
        &self,
        new: &Incoming<'_>,
        saved: Option<u128>,
    ) -> Result<Option<u128>, PublishError> {
        let intake = self.core.intake(self.source());
        let with_key = |key| Ok(intake.keys_of(&Incoming { key, ..new.clone() })?.group);
        // The backup does not tell whether the fairness key came from the queue's header.
        if let Ordering::Key { key, .. } = &intake.queue.settings().ordering
            && key.iter().any(|it| it.ignores_tenant_header())
            && with_key("") == Ok(saved)
        {
            return Ok(saved);
        }
        with_key(new.key)
    }

    /// Gives the message its deduplication key, unless a queued message has that.
    fn take_key(&mut self, cx: &mut Cx<'_>, key: u128, id: MessageId) -> bool {
        let owner = self.source();
        if self.core.queue(owner).dedup.is_held(key) {
            return false;
        }
        let image = KeyImage::held(key, id);
        let mut record = self.begin_record(cx, Kind::Remembered, owner);
        image.encode(&mut record);
        cx.journal.append(&record);
        self.core.apply(owner, MessageChange::Remembered(image));
        // The job's report would still say that it has left.
        let (is_dead_letter, key) = (owner != self.index, ReportKey(key));
        ReportLog::new(self.core, owner).replace(cx, key, None, |it| {
            it.row.id = id;
            it.row.is_held = true;
            it.row.reason = is_dead_letter.then_some(DepartureReason::DeadLetteredRejected);
            it.link
                .take_if(|it| it.parent != id)
                .inspect(|_| it.row.is_pinned = false);
        });
        true
    }

    /// Storing such a message would only send a dead letter to another queue.
    fn is_expired(&self, saved: &SavedMessage<'_>, now: Millis) -> bool {
        let ttl_ms = self.core.queue(self.index).expiry.ttl_ms();
        let end = self.lifetime_of(saved).and_then(|it| it.end(ttl_ms));
        end.is_some_and(|end| end <= now)
    }

    /// Under a queue's TTL the message needs a lifetime, because it is older than those before it.
    fn lifetime_of(&self, saved: &SavedMessage<'_>) -> Option<Lifetime> {
        if let Some(Lifetime { ends_at, ttl_from }) = saved.image.expires {
            return Some(Lifetime {
                ends_at: self.own_time(saved, ends_at),
                ttl_from: self.own_time(saved, ttl_from),
            });
        }
        let delay_end = self.due_of(saved).filter(|_| saved.image.deliveries == 0);
        let start = delay_end.unwrap_or_else(|| self.own_time(saved, saved.image.id.enqueued_at()));
        let expiry = &self.core.queue(self.index).expiry;
        expiry.lifetime_from(start, None)
    }

    fn due_of(&self, saved: &SavedMessage<'_>) -> Option<Millis> {
        let due = saved.image.due.filter(|it| *it > DEAD_LETTER_MARKER_MAX)?;
        Some(self.own_time(saved, due))
    }

    fn own_time(&self, saved: &SavedMessage<'_>, at: Millis) -> Millis {
        let wall = saved.clock.to_wall(at);
        self.core.config().wall_offset.to_own(wall)
    }

    /// The queue, or the source of an automatic dead-letter queue.
    fn source(&self) -> QueueIndex {
        self.core.queues().dedup_owner(self.index)
    }

    /// Begins a record with one entry.
    fn begin_record(&self, cx: &Cx<'_>, kind: Kind, index: QueueIndex) -> Vec<u8> {
        let mut record = Vec::new();
        let queue = self.core.queue(index).identity().id;
        begin_counted(&mut record, kind, queue, cx.now);
        finish_counted(&mut record, 1);
        record
    }
}

fn incoming<'a>(saved: &SavedMessage<'a>, bytes: &'a [u8]) -> Incoming<'a> {
    let content = Content::new(saved.image.form, bytes).without_attributes();
    Incoming {
        content,
        buffer: None,
        form: saved.image.form,
        attributes: bytes.get(content.len()..).unwrap_or_default(),
        key: saved.image.key,
        weight: saved.image.weight,
        is_confirmed: false,
        idempotency_key: &[],
        delay_ms: 0,
        ttl_ms: None,
        priority: saved.image.priority,
        transient: false,
        parked: None,
        origin: Origin::Restored,
    }
}
