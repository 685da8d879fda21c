//! One step of a redrive with a filter. The `Redrive` request of Fila and Amaquet is a *plain*
//! redrive: a step without a filter that continues until the end of the queue.
//!
//! A Fila dead letter that returns to its own queue keeps its id and may pass through the queue's
//! script ([`super::redrive`]). Any other message becomes a letter.

use std::collections::BTreeSet;

use tanda_model::cluster::call::ReturnKind;
use tanda_model::dead_letter::letter::Arrival;
use tanda_model::dead_letter::relay::LetterOptions;
use tanda_model::ids::QueueIndex;
use tanda_model::manage::browse::{
    BrowseError, Filter, Load, RedriveProgress, RedriveStep, Reply, Skip,
};
use tanda_model::{AdminReply, Content, Reclassify, ReplyTo};

use super::candidates::load_of;
use super::filter::Matcher;
use super::redrive::{Redriver, Returns};
use super::relayed::{Relayed, skip_of};
use super::scan::{Scan, WINDOW_MESSAGES};
use super::stay::{Stay, check_job_batch, refusal};
use super::taker::Taker;
use super::{Candidates, SliceResult};
use crate::leader::context::Cx;
use crate::leader::dead_letter::receiver::{Offer, Origin, Receiver};
use crate::leader::dead_letter::source::Source;
use crate::leader::queue::browse::found::Found;
use crate::leader::queue::dead_letters::failed_in::FailedIn;
use crate::leader::queue::dead_letters::outgoing::Outgoing;
use crate::leader::queue::dead_letters::waiter::{LetterKind, Waiter};
use crate::leader::store::QueueStore;
use crate::leader::store::access::QueueParts;
use crate::leader::x_death::origin::Origins;
use crate::state::queue::entries::{Flags, Location};

#[derive(Debug)]
pub(crate) struct Redriving {
    request: RedriveStep,
    from: QueueIndex,
    /// The queue whose Fila dead-letter queue this is.
    parent: Option<(QueueIndex, String)>,
    scan: Scan,
    taker: Taker,
    /// The results of the dead letters that went to the parent.
    pub(super) to_parent: Returns,
    /// Dead letters that go to the parent at the end of this slice.
    candidates: Candidates,
    /// The other messages that moved.
    moved: u64,
    progress: RedriveProgress,
    is_over: bool,
    /// The messages for other groups.
    relayed: Relayed,
    /// A plain redrive takes the ready dead letters first, then the delayed ones by due time, and
    /// ends at the first that does not fit. It passes over unreadable pages.
    is_plain: bool,
    /// The source queue had no room for a dead letter of a plain redrive.
    is_full: bool,
}

impl Redriving {
    pub(crate) fn start(
        store: &mut QueueStore,
        from: QueueIndex,
        owner: ReplyTo,
        request: RedriveStep,
    ) -> Self {
        let queues = store.queues();
        let parent = queues.source_of(from);
        let positions = request.positions.clone();
        Self {
            from,
            parent: parent.map(|it| (it, queues.at(it).identity().name.to_string())),
            progress: RedriveProgress {
                next: positions.start,
                ..RedriveProgress::default()
            },
            to_parent: Returns::default(),
            scan: Scan::open(store.queue_mut(from), owner, positions, WINDOW_MESSAGES),
            request,
            taker: Taker::new(from, owner),
            candidates: Candidates::default(),
            moved: 0,
            is_over: false,
            relayed: Relayed::default(),
            is_plain: false,
            is_full: false,
        }
    }

    /// The queue must be a dead-letter queue, and the request must have no filter.
    pub(super) const fn into_plain(mut self) -> Self {
        (self.is_plain, self.scan.skips_unreadable) = (true, true);
        self
    }

    pub(crate) fn slice(&mut self, parts: &mut Receiver<'_>, cx: &mut Cx<'_>) -> SliceResult {
        if self.request.dry_run.is_none() {
            parts.core.note_operation_step(self.from, cx.now);
        }
        let queue = parts.core.queue_mut(self.from);
        for slot in self.to_parent.refused.drain(..) {
            queue.put_back(slot);
        }
        match self.is_over {
            true => self.finish(parts, cx),
            false => self.move_some(parts, cx),
        }
    }

    /// The reply for the work done so far.
    pub(crate) fn reply(&self, failure: Option<BrowseError>) -> AdminReply {
        if self.is_plain {
            return AdminReply::Redriven(Ok(self.to_parent.done));
        }
        let mut progress = self.progress.clone();
        progress.failure = progress.failure.or(failure);
        if let Some((_, parent)) = &self.parent {
            self.to_parent.add_to(&mut progress, parent);
        }
        Reply::RedriveStep(Ok(progress)).into()
    }

    fn move_some(&mut self, parts: &mut Receiver<'_>, cx: &mut Cx<'_>) -> SliceResult {
        let QueueParts { queue, storage, .. } = parts.core.queue_parts(self.from);
        // The window holds every message, so that `examined` shows the progress.
        match (self.scan).begin_slice(cx, queue, storage, &Filter::default()) {
            Ok(true) => {}
            Ok(false) => return SliceResult::More,
            Err(error) => {
                self.scan.close(queue);
                return SliceResult::done(self.reply(Some(error)));
            }
        }
        self.is_over = self.visit_some(parts, cx);
        let taken = core::mem::take(&mut self.candidates);
        let result =
            Redriver::new(parts.core).move_or_classify(cx, self.from, taken, &mut self.to_parent);
        // A step has either a parent or other destinations.
        self.relayed
            .take_batch(parts.core, cx, self.from)
            .map_or(result, SliceResult::Relay)
    }

    /// Returns true at the end of the step.
    fn visit_some(&mut self, parts: &mut Receiver<'_>, cx: &mut Cx<'_>) -> bool {
        while !self.is_at_count() {
            let queue = parts.core.queue_mut(self.from);
            let Some(found) = self.scan.current(queue) else {
                if !self.is_plain || !self.scan.is_by_position() {
                    return true;
                }
                // The delayed messages follow in the same slice, but a new window must be filled.
                self.scan
                    .begin_next_round(queue, self.request.positions.end);
                if self.scan.is_by_position() {
                    return false;
                }
                continue;
            };
            if self.scan.is_slice_over() || self.candidates.is_full() || self.relayed.is_full() {
                return self.scan.is_last_slice();
            }
            match self.visit(parts, cx, &found) {
                Ok(()) | Err(Stay::Filtered) => {}
                Err(Stay::Skipped(Skip::Full, _)) if self.is_plain => {
                    // The script may yet refuse a candidate, which leaves room.
                    self.is_full = self.candidates.calls == 0;
                    return self.is_full;
                }
                Err(Stay::Skipped(reason, to)) => {
                    self.to_parent.done.left_unclassified +=
                        u64::from(reason == Skip::Unclassified);
                    *self.progress.skipped.entry((reason, to)).or_default() += 1;
                }
                Err(Stay::Again) => continue,
                Err(Stay::Fetching) => return false,
                Err(Stay::AfterRelay) => return self.scan.is_last_slice(),
                Err(Stay::EndOfStep) => return true,
            }
            self.progress.examined += 1;
            self.scan.advance(parts.core.queue_mut(self.from), &found);
        }
        true
    }

    fn is_at_count(&self) -> bool {
        let moved = self.moved + self.to_parent.done.redriven;
        moved + self.candidates.len() + self.relayed.len() >= self.request.count
    }

    fn visit(
        &mut self,
        parts: &mut Receiver<'_>,
        cx: &mut Cx<'_>,
        found: &Found,
    ) -> Result<(), Stay> {
        let (queues, storage) = parts.core.queues_and_storage();
        let filter = &self.request.filter;
        let queue = queues.at(self.from);
        if self.is_plain && self.scan.is_by_position() && found.location == Location::Delayed {
            self.scan.visit_later(found);
            return Err(Stay::Filtered);
        }
        if !Matcher(filter).matches_found(queue, found) {
            return Err(Stay::Filtered);
        }
        let to = self.request.to.as_ref();
        let parent = (self.parent.clone()).filter(|(_, name)| to.is_none_or(|to| to == name));
        let mut bytes = Vec::new();
        if parent
            .as_ref()
            .is_none_or(|it| queues.at(it.0).limits().counts_bytes())
            || Matcher(filter).needs_content()
        {
            if !self.scan.fetch(cx, queue, storage, found) {
                return Err(Stay::Fetching);
            }
            // A plain redrive reads a content only to measure it.
            let read = self.scan.read(cx, queue, found);
            let read = read.or_else(|| self.is_plain.then(Vec::new));
            bytes = read.ok_or(Stay::Skipped(Skip::Unreadable, None))?;
        }
        let content = Content::new(Flags::from_bits(found.message.flags).form(), &bytes);
        if !Matcher(filter).matches_content(queues, self.from, content) {
            return Err(Stay::Filtered);
        }
        let waits = [Location::Ready, Location::Delayed, Location::Behind];
        let is_throttled = found.location == Location::Throttled;
        if !(waits.contains(&found.location) || self.is_plain && is_throttled) {
            return Err(Stay::Skipped(Skip::InUse, None));
        }
        let failed_in = FailedIn::of_stored(queue, found.job_batch, content);
        let is_outside = check_job_batch(parts.core, failed_in)?;
        match parent {
            Some((index, name)) => self.return_to_parent(parts, cx, found, (index, &name), content),
            None => self.transfer(parts, cx, found, content),
        }?;
        if is_outside {
            *(self.progress.skipped.entry((Skip::OutsideBatch, None))).or_default() += 1;
        }
        Ok(())
    }

    fn return_to_parent(
        &mut self,
        parts: &mut Receiver<'_>,
        cx: &mut Cx<'_>,
        found: &Found,
        to: (QueueIndex, &str),
        content: Content<'_>,
    ) -> Result<(), Stay> {
        let is_unclassified = Flags::from_bits(found.message.flags).has(Flags::UNCLASSIFIED);
        let stays = is_unclassified && self.request.reclassify == Reclassify::None;
        let mut load = load_of(content);
        if stays && self.is_plain {
            // The size of a message that stays must not end the redrive.
            load.bytes = 0;
        }
        self.check_destination(parts.core, to, load)?;
        if stays {
            return Err(Stay::Skipped(Skip::Unclassified, None));
        }
        if self.request.dry_run.is_some() {
            self.count(to.1, load);
            return Ok(());
        }
        let slot = self.take(parts, cx, found)?;
        let queue = parts.core.queue_mut(self.from);
        let is_delayed = queue.entries.at(slot).location == Location::Delayed;
        queue.hold_for_redrive(slot, queue.due(slot).filter(|_| is_delayed));
        let queues = parts.core.queues();
        let (from, to) = (queues.at(self.from), queues.at(to.0));
        self.candidates.body_bytes += load.bytes;
        self.candidates
            .push(from, to, slot, self.request.reclassify);
        Ok(())
    }

    fn transfer(
        &mut self,
        parts: &mut Receiver<'_>,
        cx: &mut Cx<'_>,
        found: &Found,
        content: Content<'_>,
    ) -> Result<(), Stay> {
        let latest = || Some(Origins::of(content).latest()?.0.to_owned());
        let name = self.request.to.clone().or_else(latest);
        let name = name.ok_or(Stay::Skipped(Skip::NoDestination, None))?;
        let skipped = |reason| Stay::Skipped(reason, Some(name.clone()));
        let queue = parts.core.queue(self.from);
        let vhost = queue.identity().vhost;
        let index = parts.core.lookup().find_open(vhost, &name);
        if parts.core.lookup().is_elsewhere(index) {
            return self.relay(parts, cx, found, content, name);
        }
        let to = (index.ok_or_else(|| skipped(Skip::Missing))?, name.as_str());
        let load = load_of(content);
        self.check_destination(parts.core, to, load)?;
        self.scan.charge_transfer();
        let arrival = &Arrival {
            message: Outgoing(queue).redriven(cx.now, found, content, &name),
            queues: vec![(parts.core.queue(to.0).identity().id, false)],
            is_redrive: true,
        };
        let is_persistent = content.header(b"amqp.delivery_mode").as_deref() == Some(b"2");
        let offer = &Offer {
            arrival,
            options: LetterOptions::default(),
            origin: Origin::Local(self.from),
            is_transient: found.is_transient && !is_persistent,
        };
        let plan = parts.plan(cx, offer, &BTreeSet::new(), &mut parts.core.atomic_budget());
        if let Some(reason) = skip_of(&plan.outcome) {
            return Err(skipped(reason));
        }
        if self.request.dry_run.is_none() {
            if !plan.outcome.is_stored {
                self.progress.failure = Some(BrowseError::Storage);
                return Err(Stay::EndOfStep);
            }
            let slot = self.take(parts, cx, found)?;
            let waiter = Waiter::new(parts.core.queue(self.from), slot, LetterKind::Redrive);
            parts.commit(cx, offer, plan, |store, cx, outcome| {
                Source::new(store, self.from).finish_one(cx, waiter, &outcome)
            });
        }
        self.count(&name, load);
        Ok(())
    }

    fn relay(
        &mut self,
        parts: &mut Receiver<'_>,
        cx: &mut Cx<'_>,
        found: &Found,
        content: Content<'_>,
        name: String,
    ) -> Result<(), Stay> {
        if !self.is_permitted(&name)? {
            return Err(Stay::Skipped(Skip::Forbidden, Some(name)));
        }
        // A message that fails to leave could not regain its place in its ordering group.
        if found.location == Location::Behind && self.request.dry_run.is_none() {
            return Err(match self.relayed.len() {
                0 => Stay::Skipped(Skip::InUse, Some(name)),
                _ => Stay::AfterRelay,
            });
        }
        self.scan.charge_transfer();
        let slot = match self.request.dry_run {
            Some(_) => None,
            None => Some(self.take(parts, cx, found)?),
        };
        let queue = parts.core.queue_mut(self.from);
        let message = slot.map(|_| Outgoing(queue).redriven(cx.now, found, content, &name));
        let letter = Outgoing(queue).to_queue(message, &name);
        self.relayed
            .push(queue, slot, letter, name, load_of(content));
        Ok(())
    }

    /// Takes the answer for the messages that went to other groups.
    pub(crate) fn on_relayed(
        &mut self,
        store: &mut QueueStore,
        cx: &mut Cx<'_>,
        result: Option<ReturnKind>,
    ) {
        for (held, outcome) in
            core::mem::take(&mut self.relayed).finish(store, cx, self.from, result)
        {
            match outcome.as_ref().map(skip_of) {
                Some(None) => self.count(&held.destination, held.load),
                Some(Some(reason)) => {
                    let key = (reason, Some(held.destination));
                    *self.progress.skipped.entry(key).or_default() += 1;
                }
                None => {
                    (self.progress.failure, self.is_over) = (Some(BrowseError::Unavailable), true)
                }
            }
        }
    }

    fn is_permitted(&mut self, name: &str) -> Result<bool, Stay> {
        self.request.permitted.get(name).copied().ok_or_else(|| {
            self.progress.unchecked = Some(name.to_owned());
            Stay::EndOfStep
        })
    }

    /// Takes a message out of its lane or list, loading its page first.
    fn take(
        &mut self,
        parts: &mut Receiver<'_>,
        cx: &mut Cx<'_>,
        found: &Found,
    ) -> Result<u32, Stay> {
        let taken = self.taker.take(cx, parts.core, found);
        Ok(taken.inspect_err(|why| self.scan.charge(*why))?)
    }

    fn count(&mut self, to: &str, load: Load) {
        self.moved += 1;
        let moved = self.progress.moved.entry(to.to_owned());
        moved.or_default().add(load);
    }

    fn finish(&mut self, parts: &mut Receiver<'_>, cx: &mut Cx<'_>) -> SliceResult {
        if !self.taker.finish(cx, parts.core) {
            return SliceResult::More;
        }
        let queue = parts.core.queue_mut(self.from);
        let (continues, end) = (self.is_plain && !self.is_full, self.request.positions.end);
        if continues && !self.is_at_count() && self.scan.begin_next_round(queue, end) {
            self.is_over = false;
            return SliceResult::More;
        }
        self.progress.next = self.scan.close(queue);
        SliceResult::done(self.reply(None))
    }

    fn check_destination(
        &mut self,
        store: &QueueStore,
        (index, name): (QueueIndex, &str),
        mut added: Load,
    ) -> Result<(), Stay> {
        let skipped = |reason| Stay::Skipped(reason, Some(name.to_owned()));
        if !self.is_permitted(name)? {
            return Err(skipped(Skip::Forbidden));
        }
        added.messages += self.candidates.len();
        added.bytes += self.candidates.body_bytes;
        if let Some(earlier) = &self.request.dry_run {
            for moved in [earlier, &self.progress.moved] {
                added.add(moved.get(name).copied().unwrap_or_default());
            }
        }
        refusal(store, self.from, index, added).map_or(Ok(()), |reason| Err(skipped(reason)))
    }
}
