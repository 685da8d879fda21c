//! Turns requests into operations.

use std::collections::VecDeque;

use tanda_model::ids::QueueIndex;
use tanda_model::manage::browse::{
    BrowseError, Filter, RedriveSource, RedriveStep, Reply, Request,
};
use tanda_model::manage::import::{
    self, FindKnownJobs, FindMessages, RestoreError, RestoreMessages,
};
use tanda_model::manage::messages;
use tanda_model::manage::messages::{BoundedPurge, MessageError, RemovalStep};
use tanda_model::{
    AdminReply, PurgeQueueError, QueueNotFound, Reclassify, RedriveError, ReplyTo, TopologyCode,
    TopologyError, VhostId,
};

use super::filtered_redrive::Redriving;
use super::forget_tenant::Forgetting;
use super::message::MessageOperation;
use super::peek::Peeking;
use super::purge::{Purge, PurgedFor, Round};
use super::removal::{RemovalMode, Removing};
use super::restore::{Finding, Restoring};
use super::{Operation, Work};
use crate::leader::context::{Cx, reply_after};
use crate::leader::core::LeaderCore;
use crate::leader::delivery::Scheduler;
use crate::leader::inspect::key_lookup::KeyLookup;
use crate::leader::inspect::listing::QueueWalk;
use crate::leader::inspect::stats::FairnessKeyWalk;
use crate::leader::store::dedup_keys::KeyFate;

/// Checks a request, and creates its operation.
#[derive(derive_more::Constructor)]
pub(crate) struct OperationStarter<'a> {
    core: &'a mut LeaderCore,
    operations: &'a mut VecDeque<Operation>,
}

impl OperationStarter<'_> {
    pub(crate) fn on_browse_request(&mut self, cx: &mut Cx<'_>, to: ReplyTo, request: Request) {
        let (index, work) = match request {
            Request::Peek(peek) => match self.find_browsed(to, peek.vhost, &peek.name) {
                Ok(index) => {
                    let peeking = Peeking::start(self.core.queue_mut(index), to, peek);
                    (index, Work::Peek(Box::new(peeking)))
                }
                Err(error) => return cx.answer(to, Reply::Peek(Err(error)).into()),
            },
            Request::OpenRedrive(open) => {
                let source = self.find_browsed(to, open.vhost, &open.name).map(|index| {
                    let queue = self.core.queue(index);
                    RedriveSource {
                        queue: queue.identity().id,
                        end: queue.next_position(),
                        messages: queue.messages(),
                    }
                });
                return cx.answer(to, Reply::OpenRedrive(source).into());
            }
            Request::RedriveStep(step) => {
                let Some(index) = self.core.index_of(step.queue) else {
                    let reply = Reply::RedriveStep(Err(BrowseError::NotFound));
                    return cx.answer(to, reply.into());
                };
                let redriving = Redriving::start(self.core, index, to, step);
                (index, Work::RedriveStep(Box::new(redriving)))
            }
        };
        // Queued, so that a pass runs one slice however many requests arrive together.
        self.operations
            .push_back(Operation::of(self.core.queue(index), to, work));
    }

    pub(crate) fn on_message_request(
        &mut self,
        cx: &mut Cx<'_>,
        to: ReplyTo,
        request: messages::Request,
    ) {
        let started = match request {
            messages::Request::OnMessage(it) => self
                .find_browsed(to, it.vhost, &it.name)
                .map_err(MessageError::Queue)
                .and_then(|index| {
                    let operation = MessageOperation::start(cx, self.core, index, to, &it)?;
                    Ok((index, Work::Message(Box::new(operation))))
                })
                .map_err(|error| messages::Reply::OnMessage(Err(error))),
            messages::Request::RemovalStep(it) => {
                return self.remove(cx, to, it, RemovalMode::Waiting(KeyFate::Remember));
            }
            messages::Request::ForgettingStep(it) => {
                return self.remove(cx, to, it.step, RemovalMode::Waiting(KeyFate::Forget));
            }
            messages::Request::ForcedStep(it) => {
                let keys = match it.forgets_keys {
                    true => KeyFate::Forget,
                    false => KeyFate::Remember,
                };
                return self.remove(cx, to, it.step, RemovalMode::Forced(keys));
            }
            messages::Request::ForgettingPurge(it) => self
                .find_purged(to, (it.vhost, &it.name))
                .map(|index| {
                    (
                        index,
                        self.purge_operation(to, index, PurgedFor::Forgetting).work,
                    )
                })
                .map_err(|error| messages::Reply::ForgettingPurge(Err(error))),
            messages::Request::BoundedPurge(it) => self
                .bounded_purge(to, &it)
                .map_err(|error| messages::Reply::BoundedPurge(Err(error))),
            messages::Request::ShowOutcome(it) => {
                let index = self.find_browsed(to, it.vhost, &it.name).ok();
                let lookup = index.map(|index| KeyLookup::new(self.core, index, cx.now));
                let outcome = lookup.and_then(|lookup| lookup.outcome(&it.selector));
                return cx.answer(to, messages::Reply::ShowOutcome(outcome).into());
            }
            messages::Request::ForgetTenant(it) => self
                .find_browsed(to, it.vhost, &it.name)
                .map(|index| {
                    let work = Forgetting::start(self.core, index, it);
                    (index, Work::ForgetTenant(Box::new(work)))
                })
                .map_err(|error| messages::Reply::ForgetTenant(Err(error))),
        };
        match started {
            Ok((index, work)) => {
                self.operations
                    .push_back(Operation::of(self.core.queue(index), to, work))
            }
            Err(reply) => cx.answer(to, reply.into()),
        }
    }

    fn remove(&mut self, cx: &mut Cx<'_>, to: ReplyTo, step: RemovalStep, mode: RemovalMode) {
        let Some(index) = self.core.index_of(step.queue) else {
            return cx.answer(to, mode.reply(Err(BrowseError::NotFound)));
        };
        let queue = self.core.queue_mut(index);
        let work = Work::Removal(Box::new(Removing::start(queue, index, to, step, mode)));
        self.operations.push_back(Operation::of(queue, to, work));
    }

    pub(crate) fn restore(&mut self, cx: &mut Cx<'_>, to: ReplyTo, request: RestoreMessages) {
        let found = self.find_browsed(to, request.vhost, &request.name);
        let operation = found.map_err(RestoreError::Queue).and_then(|index| {
            let work = Work::Restore(Box::new(Restoring::start(self.core, index, to, request)?));
            Ok(Operation::of(self.core.queue(index), to, work))
        });
        match operation {
            Ok(operation) => self.operations.push_back(operation),
            Err(error) => cx.answer(to, import::Reply::RestoreMessages(Err(error)).into()),
        }
    }

    pub(crate) fn find(&mut self, cx: &mut Cx<'_>, to: ReplyTo, request: FindMessages) {
        match self.find_browsed(to, request.vhost, &request.name) {
            Ok(index) => {
                let work = Work::Find(Box::new(Finding::start(self.core, index, to, request)));
                self.operations
                    .push_back(Operation::of(self.core.queue(index), to, work));
            }
            Err(error) => cx.answer(to, import::Reply::FindMessages(Err(error)).into()),
        }
    }

    pub(crate) fn find_known(&self, cx: &mut Cx<'_>, to: ReplyTo, request: &FindKnownJobs) {
        let found = self.find_browsed(to, request.vhost, &request.name);
        let known = (found.map_err(RestoreError::Queue))
            .and_then(|index| super::restore::known_jobs(self.core, index, &request.batch));
        cx.answer(to, import::Reply::FindKnownJobs(known).into());
    }

    fn find_browsed(
        &self,
        to: ReplyTo,
        vhost: VhostId,
        name: &str,
    ) -> Result<QueueIndex, BrowseError> {
        let found = self.core.find_in(vhost, name);
        let index = found.ok_or(BrowseError::NotFound)?;
        let owned = self.core.lookup().check_owner(index, to.conn);
        owned.map_err(|_locked| BrowseError::Exclusive)?;
        Ok(index)
    }

    /// Returns the operation, whose first slice runs at once.
    #[must_use]
    pub(crate) fn stats(
        &mut self,
        cx: &mut Cx<'_>,
        to: ReplyTo,
        (vhost, name): (VhostId, &str),
    ) -> Option<Operation> {
        let Some(index) = self.core.find_in(vhost, name) else {
            cx.answer(to, AdminReply::Stats(Err(QueueNotFound)));
            return None;
        };
        let work = Work::Stats(FairnessKeyWalk::default());
        Some(Operation::of(self.core.queue(index), to, work))
    }

    /// Returns the operation, whose first slice runs at once.
    #[must_use]
    pub(crate) fn list_queues_of(
        &mut self,
        cx: &mut Cx<'_>,
        reply: ReplyTo,
        vhost: VhostId,
    ) -> Option<Operation> {
        if self.core.topology().vhost_name(vhost).is_none() {
            let text = "the virtual host no longer exists".to_owned();
            let error = TopologyError::new(TopologyCode::NotFound, text);
            cx.answer(reply, AdminReply::QueuesOf(Err(error)));
            return None;
        }
        let work = Work::ListOf(QueueWalk::new(vhost));

        Some(Operation::global(reply, work))
    }

    /// Purges a queue for Fila or an operator.
    pub(crate) fn purge(&mut self, cx: &mut Cx<'_>, to: ReplyTo, name: (VhostId, &str)) {
        match self.find_purged(to, name) {
            Err(error) => cx.answer(to, AdminReply::Purged(Err(error))),
            Ok(index) => {
                let operation = self.purge_operation(to, index, PurgedFor::Operator);
                self.operations.push_back(operation);
            }
        }
    }

    fn bounded_purge(
        &self,
        to: ReplyTo,
        request: &BoundedPurge,
    ) -> Result<(QueueIndex, Work), PurgeQueueError> {
        let index = self.find_purged(to, (request.vhost, &request.name))?;
        let queue = self.core.queue(index);
        if queue.identity().id != request.queue {
            return Err(PurgeQueueError::NotFound);
        }
        let forgets_keys = request.forgets_keys;
        let work = Purge {
            limit: request.end.min(queue.next_position()),
            done: 0,
            purged_for: PurgedFor::Bounded { forgets_keys },
            round: Round::default(),
        };
        Ok((index, Work::Purge(work)))
    }

    fn find_purged(
        &self,
        to: ReplyTo,
        (vhost, name): (VhostId, &str),
    ) -> Result<QueueIndex, PurgeQueueError> {
        let index = self
            .core
            .find_in(vhost, name)
            .ok_or(PurgeQueueError::NotFound)?;
        let owned = self.core.lookup().check_owner(index, to.conn);
        owned.map_err(|_locked| PurgeQueueError::Exclusive)?;
        Ok(index)
    }

    /// Purges a queue for AMQP or FireMQ. Returns the operation, whose first slice runs at once.
    #[must_use]
    pub(crate) fn purge_named(
        &mut self,
        cx: &mut Cx<'_>,
        to: ReplyTo,
        name: (VhostId, &str),
    ) -> Option<Operation> {
        match self.core.lookup().named_queue(to.conn, name) {
            Err(error) => {
                let after = self.core.catalog_lsn();
                reply_after(cx, to, after, AdminReply::QueuePurged(Err(error)));
                None
            }
            Ok(index) => {
                Scheduler::new(self.core).catch_up(cx, index);
                Some(self.purge_operation(to, index, PurgedFor::Amqp))
            }
        }
    }

    /// Messages published later are not purged.
    fn purge_operation(
        &self,
        reply: ReplyTo,
        index: QueueIndex,
        purged_for: PurgedFor,
    ) -> Operation {
        let queue = self.core.queue(index);
        let work = Work::Purge(Purge {
            limit: queue.next_position(),
            done: 0,
            purged_for,
            round: Round::default(),
        });
        Operation::of(queue, reply, work)
    }

    pub(crate) fn redrive_queue(
        &mut self,
        cx: &mut Cx<'_>,
        reply: ReplyTo,
        (vhost, name): (VhostId, &str),
        (count, reclassify): (u64, Reclassify),
    ) {
        let error = match self.core.find_in(vhost, name) {
            None => RedriveError::NotFound,
            Some(index) if !self.core.queue(index).is_dead_letter() => {
                RedriveError::NotDeadLetterQueue
            }
            Some(index) => {
                let queue = self.core.queue(index);
                let source = self.core.queue(self.core.queues().dedup_owner(index));
                let step = RedriveStep {
                    queue: queue.identity().id,
                    positions: 0..queue.next_position(),
                    filter: Filter::default(),
                    to: None,
                    count: if count == 0 { u64::MAX } else { count },
                    permitted: [(source.identity().name.to_string(), true)].into(),
                    reclassify,
                    dry_run: None,
                };
                let redriving = Redriving::start(self.core, index, reply, step).into_plain();
                let work = Work::RedriveStep(Box::new(redriving));
                return self.operations.push_back(Operation::of(
                    self.core.queue(index),
                    reply,
                    work,
                ));
            }
        };
        cx.answer(reply, AdminReply::Redriven(Err(error)));
    }
}
