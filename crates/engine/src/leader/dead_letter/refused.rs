//! Dead-letters the publishes that `reject-publish-dlx` has rejected.

use std::collections::BTreeSet;

use tanda_model::dead_letter::letter::Message;
use tanda_model::dead_letter::relay::{LetterOptions, Outcome};
use tanda_model::ids::QueueIndex;
use tanda_model::{Content, DeadLetterFate, DeadLetterProblem, DepartureReason, MessageId};

use super::receiver::{Offer, Origin};
use super::sender::{DeadLetterSender, WORK_BYTES};
use crate::leader::classify::Classifier;
use crate::leader::context::Cx;
use crate::leader::enqueue::RefusedMessage;
use crate::leader::queue::Queue;
use crate::leader::queue::dead_letters::outgoing::Outgoing;
use crate::leader::queue::dead_letters::waiter::{LetterKind, Waiter};
use crate::leader::store::accounting::Accounting;
use crate::leader::store::ledgers::Ledgers;
use crate::leader::store::messages::Messages;
use crate::leader::x_death::death::Reason;
use crate::record::Kind;
use crate::record::image::{Image, ImageContent, begin_counted, finish_counted};

/// A queue with this many waiting dead letters drops its rejected publishes.
const REFUSED_WAITING_MAX: usize = 1 << 17;

pub(super) struct RefusedSender<'a, 'b>(pub(super) &'a mut DeadLetterSender<'b>);

impl RefusedSender<'_, '_> {
    /// Dead-letters a rejected publish. It was never confirmed, so it is dropped if it has no
    /// route or space. Returns the work done.
    pub(super) fn send(&mut self, cx: &mut Cx<'_>, refused: &RefusedMessage) -> usize {
        self.0.receiver().writer().finish_store(cx);
        let Some(index) = self.0.core.index_of(refused.queue) else {
            return 1;
        };
        let is_paired = self.0.core.queue(index).settings().moves_dead_letters();
        let mut work = refused.content.len() / WORK_BYTES;
        let sent = match self.0.core.config().has_groups || is_paired {
            true => self.store(cx, index, refused).inspect_err(|_| {
                let reason = DepartureReason::DeadLetterDropped;
                Ledgers::new(self.0.core).on_passed_through(index, reason);
            }),
            false => self.route(cx, index, refused, &mut work),
        };
        if let Err(problem) = sent {
            Messages::new(self.0.core).report(index, problem, DeadLetterFate::Dropped, 1);
        }
        work.max(1)
    }

    fn route(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        refused: &RefusedMessage,
        work: &mut usize,
    ) -> Result<(), DeadLetterProblem> {
        let outgoing = Outgoing(self.0.core.queue(index));
        let content = Content::new(refused.form, &refused.content);
        let claimed = outgoing.with_claims(content, (&refused.key, refused.weight));
        let message = Message {
            id: self.0.inbound.ids.next(cx.now),
            source: refused.queue,
            form: refused.form,
            content: claimed.map_or_else(|| refused.content.clone(), Into::into),
            priority: refused.priority,
            ..Message::default()
        };
        let letter = outgoing
            .to_exchange(message, LetterKind::RejectedPublish)
            .ok_or(DeadLetterProblem::NoRoute)?;
        let (options, steps) = (LetterOptions::default(), self.0.routes.steps);
        let routed = self.0.router(None).route(cx, letter, options);
        let offer = &Offer {
            arrival: &routed.arrival,
            options,
            origin: Origin::Unstored,
            is_transient: routed.persistent.map_or(refused.transient, |it| !it),
        };
        *work += self.0.routing_work(steps, offer);
        let room = &mut self.0.core.atomic_budget();
        let plan = self.0.receiver().plan(cx, offer, &BTreeSet::new(), room);
        let Outcome {
            failure,
            waits,
            is_stored,
            ..
        } = plan.outcome.clone();
        self.0.receiver().commit(cx, offer, plan, |_, _, _| {});
        if waits.is_empty() {
            self.0.core.queue_mut(index).pending_dead_letters.on_sent();
        }
        let problem = waits
            .first()
            .map(|it| it.problem)
            .or(routed.outcome.failure)
            .or(failure);
        let reason = match problem.is_some() && !is_stored {
            true => DepartureReason::DeadLetterDropped,
            false => DepartureReason::DeadLetteredOverflow,
        };
        Ledgers::new(self.0.core).on_passed_through(index, reason);
        problem.map_or(Ok(()), Err)
    }

    /// Logs a publish that a queue has rejected as one of its waiting dead letters.
    fn store(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        refused: &RefusedMessage,
    ) -> Result<(), DeadLetterProblem> {
        let (form, content) = (refused.form, &refused.content[..]);
        // A redrive needs the keys.
        let keys = Classifier::new(self.0.core).late_keys(
            index,
            &refused.key,
            &[],
            Content::new(form, content),
            &[],
        );
        let queue = self.0.core.queue(index);
        let waiting = &queue.pending_dead_letters.waiting;
        // Unconfirmed messages must not pile up behind a full dead-letter queue.
        if let Some(problem) = (waiting.problem()).filter(|it| *it != DeadLetterProblem::Storage)
            && queue.settings().moves_dead_letters()
        {
            return Err(problem);
        }
        if waiting.len() >= REFUSED_WAITING_MAX
            || self.0.core.space().is_full
            || !cx.journal.has_room_for(content.len())
            || (Accounting::new(self.0.core).check_bytes(index, content.len() as u64, None))
                .is_err()
        {
            return Err(DeadLetterProblem::Storage);
        }
        let queue = self.0.core.queue(index);
        let (id, mut record) = (queue.identity().id, Vec::new());
        let image = refused_image(
            queue,
            self.0.inbound.ids.next(cx.now),
            refused,
            keys.ok().and_then(|it| it.group),
        );
        begin_counted(&mut record, Kind::Image, id, cx.now);
        finish_counted(&mut record, 1);
        for slot in Messages::new(self.0.core).store_images(cx, index, &[image], record) {
            let queue = self.0.core.queue_mut(index);
            queue.set_dead_lettering(slot);
            let waiter = Waiter {
                is_recorded: true,
                ..Waiter::new(queue, slot, LetterKind::RejectedPublish)
            };
            self.0.defer(cx, index, waiter);
        }
        Ok(())
    }
}

/// A rejected publish as a waiting dead letter of its queue.
fn refused_image<'a>(
    queue: &Queue,
    id: MessageId,
    refused: &'a RefusedMessage,
    group: Option<u128>,
) -> Image<'a> {
    let (form, bytes) = (refused.form, &refused.content[..]);
    let key = refused
        .key
        .get(..refused.key.floor_char_boundary(u16::MAX.into()))
        .unwrap_or_default();
    let priority = refused
        .priority
        .min(queue.settings().max_priority.unwrap_or(0));
    Image {
        has_consumer_delay: false,
        position: queue.next_position(),
        id,
        content: ImageContent::Here { offset: 0, bytes },
        key,
        priority,
        weight: refused.weight,
        key_weight: (queue.keys.find(key, priority)).map_or(1, |lane| queue.keys.at(lane).weight),
        deliveries: 0,
        failures: 0,
        redrives: 0,
        due: Some(Reason::MaxLength.marker()),
        lease: None,
        group,
        dedup: false,
        attributes: Content::new(form, bytes).without_attributes().len() < bytes.len(),
        unclassified: None,
        expires: None,
        form,
        body_len: queue.limits().measure_body(form, bytes),
        is_spilled: false,
        job_batch: None,
    }
}
