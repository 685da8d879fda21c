//! Long operations that run in slices: peek, redrive, purge, search, statistics and listings.

mod bulk_search;
pub(crate) mod cancel_job_batch;
pub(crate) mod candidates;
pub(crate) mod explain;
mod filter;
mod filtered_redrive;
mod forget_tenant;
mod message;
mod peek;
mod purge;
pub(crate) mod redrive;
mod relayed;
mod removal;
pub(crate) mod reports;
mod restore;
mod scan;
mod search;
pub(crate) mod start;
mod stay;
mod taker;

use tanda_model::cluster::group::CALLS;
use tanda_model::dead_letter::letter::Letter;
use tanda_model::dead_letter::relay::LetterBatch;
use tanda_model::manage::browse::BrowseError;
use tanda_model::manage::import::RestoreError;
use tanda_model::manage::messages::MessageError;
use tanda_model::manage::reports::{Reply, ReportError};
use tanda_model::manage::{browse, import, messages};
use tanda_model::{
    AdminReply, QueueId, QueueInfo, QueueNotFound, QueueSummary, ReplyTo, ThrottleNotFound,
};

use self::cancel_job_batch::Cancelling;
use self::candidates::Candidates;
use self::explain::{Explainer, Explaining};
use self::filtered_redrive::Redriving;
use self::forget_tenant::Forgetting;
use self::message::{MessageActions, MessageOperation};
use self::peek::Peeking;
use self::purge::{Purge, Purger};
use self::removal::Removing;
use self::reports::Reading;
use self::restore::{Finding, Restoring};
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::dead_letter::receiver::Receiver;
use crate::leader::enqueue::Inbound;
use crate::leader::inspect::Inspector;
use crate::leader::inspect::listing::QueueWalk;
use crate::leader::inspect::stats::FairnessKeyWalk;
use crate::leader::inspect::throttles::BucketWalk;
use crate::leader::paging::reads::PageReads;
use crate::leader::queue::Queue;
use crate::leader::routing::RouteScratch;
use crate::leader::store::QueueStore;
use crate::storage::fetches::Waiter;

/// A request that runs in slices, and the destination of its reply.
#[derive(Debug)]
pub(crate) struct Operation {
    pub(crate) reply: ReplyTo,
    /// The target queue, if any; deleting it ends the operation.
    pub(crate) queue: Option<QueueId>,
    pub(crate) work: Work,
}

/// What an operation does. It affects only messages present when it was requested.
#[derive(Debug)]
pub(crate) enum Work {
    RedriveStep(Box<Redriving>),
    Peek(Box<Peeking>),
    Purge(Purge),
    Explain(Explaining),
    Message(Box<MessageOperation>),
    Removal(Box<Removing>),
    CancelJobBatch(Box<Cancelling>),
    ForgetTenant(Box<Forgetting>),
    Restore(Box<Restoring>),
    Find(Box<Finding>),
    Reports(Box<Reading>),
    Stats(FairnessKeyWalk),
    List(QueueWalk<QueueSummary>),
    ListOf(QueueWalk<QueueInfo>),
    Buckets(Box<BucketWalk>),
}

/// The result of one slice.
#[derive(Debug)]
pub(crate) enum SliceResult {
    Done(Box<AdminReply>),
    More,
    /// The operation resumes after a script has classified these messages.
    Ask(Candidates),
    /// The operation resumes after other groups have answered for these messages.
    Relay(LetterBatch<Letter>),
}

impl SliceResult {
    pub(crate) fn done(reply: AdminReply) -> Self {
        Self::Done(Box::new(reply))
    }

    fn of(reply: Option<AdminReply>) -> Self {
        reply.map_or(Self::More, Self::done)
    }
}

/// Runs one slice of an operation.
#[derive(derive_more::Constructor)]
pub(crate) struct OperationRunner<'a> {
    core: &'a mut LeaderCore,
    inbound: &'a mut Inbound,
    routes: &'a RouteScratch,
}

impl OperationRunner<'_> {
    pub(crate) fn slice(&mut self, cx: &mut Cx<'_>, operation: &mut Operation) -> SliceResult {
        let index = operation.queue.and_then(|id| self.core.index_of(id));
        SliceResult::of(match (&mut operation.work, index) {
            (Work::List(walk), _) => self.inspector().list_slice(walk),
            (Work::ListOf(walk), _) => self.inspector().list_of_slice(walk),
            (Work::Buckets(walk), _) => self.inspector().bucket_slice(cx.now, walk),
            (_, None) => Some(operation.abandoned()),
            (Work::RedriveStep(step), Some(_)) => {
                return step.slice(&mut Receiver::new(self.core, self.inbound), cx);
            }
            (Work::Peek(peek), Some(index)) => peek.slice(cx, self.core, index),
            (Work::Purge(work), Some(index)) => {
                let reads = &mut PageReads::new(Waiter::operation(operation.reply));
                Purger::new(self.core).purge_slice(cx, index, work, reads)
            }
            (Work::Explain(work), Some(index)) => Explainer::new(
                self.core,
                self.inbound,
                self.routes,
            )
            .slice(cx, operation.reply, index, work),
            (Work::Message(work), Some(index)) => {
                MessageActions::new(self.core, index).slice(cx, work)
            }
            (Work::CancelJobBatch(work), Some(index)) => {
                work.slice(cx, self.core, index, operation.reply)
            }
            (Work::Removal(step), Some(_)) => step.slice(cx, self.core),
            (Work::ForgetTenant(work), Some(index)) => work.slice(cx, self.core, index),
            (Work::Restore(work), Some(index)) => work.slice(cx, self.core, self.inbound, index),
            (Work::Find(work), Some(_)) => work.slice(cx, self.core),
            (Work::Reports(work), Some(index)) => {
                work.slice(cx, self.core, (index, operation.reply))
            }
            (Work::Stats(walk), Some(index)) => self.inspector().stats_slice(index, walk),
        })
    }

    fn inspector(&self) -> Inspector<'_> {
        Inspector::new(self.core, self.inbound, self.routes)
    }
}

impl Operation {
    /// False while the operation waits for a background read.
    pub(crate) fn can_run(&self, store: &QueueStore) -> bool {
        !store
            .storage()
            .fetches
            .is_waiting(Waiter::operation(self.reply))
    }

    /// The reply of an operation whose queue was deleted. Completed work is not undone.
    pub(crate) fn abandoned(&self) -> AdminReply {
        match &self.work {
            Work::RedriveStep(step) => step.reply(Some(BrowseError::NotFound)),
            Work::Peek(_) => browse::Reply::Peek(Err(BrowseError::NotFound)).into(),
            Work::Purge(work) => work.reply(),
            Work::CancelJobBatch(work) => work.reply(),
            Work::Message(_) => {
                messages::Reply::OnMessage(Err(MessageError::Queue(BrowseError::NotFound))).into()
            }
            Work::Removal(step) => step.reply(Err(BrowseError::NotFound)),
            Work::ForgetTenant(_) => {
                messages::Reply::ForgetTenant(Err(BrowseError::NotFound)).into()
            }
            Work::Restore(_) => {
                let error = RestoreError::Queue(BrowseError::NotFound);
                import::Reply::RestoreMessages(Err(error)).into()
            }
            Work::Find(_) => import::Reply::FindMessages(Err(BrowseError::NotFound)).into(),
            Work::Reports(_) => Reply::ShowReports(Err(ReportError::QueueNotFound)).into(),
            Work::Explain(_) => AdminReply::Explained(Err(QueueNotFound)),
            Work::Stats(_) => AdminReply::Stats(Err(QueueNotFound)),
            Work::List(_) => AdminReply::Queues(Vec::new()),
            Work::ListOf(_) => AdminReply::QueuesOf(Ok(Vec::new())),
            Work::Buckets(walk) => walk.reply(Err(ThrottleNotFound)),
        }
    }

    pub(crate) fn of(queue: &Queue, reply: ReplyTo, work: Work) -> Self {
        let queue = Some(queue.identity().id);
        Self { reply, queue, work }
    }

    /// An operation that the leader starts by itself. A queue has at most one.
    pub(crate) fn background(queue: &Queue, work: Work) -> Self {
        // No request of this connection starts an operation, so the address is unique.
        let reply = ReplyTo {
            conn: CALLS,
            token: queue.identity().id.0,
        };
        Self::of(queue, reply, work)
    }

    pub(crate) fn is_background(&self) -> bool {
        self.reply.conn == CALLS
    }

    /// An operation that belongs to no queue.
    pub(crate) const fn global(reply: ReplyTo, work: Work) -> Self {
        Self {
            reply,
            queue: None,
            work,
        }
    }
}
