//! Long operations that run in slices: peek, redrive, purge, search, statistics and listings.

mod filter;
mod filtered_redrive;
mod find;
mod peek;
mod purge;
pub(crate) mod redrive;
mod relayed;
mod requests;
mod scan;
pub(crate) mod start;
mod transfer;

use self::filtered_redrive::Redriving;
use self::find::Search;
use self::peek::Peeking;
use self::purge::Purge;
use self::redrive::{Candidates, Redrive};
use crate::leader::context::Cx;
use crate::leader::inspect::listing::VhostWalk;
use crate::leader::inspect::stats::{FairnessKeyWalk, QueueWalk};
use crate::leader::inspect::throttles::BucketWalk;
use crate::manage::browse;
use crate::manage::browse::BrowseError;
use crate::{AdminReply, Engine, QueueId, QueueNotFound, ReplyTo, ThrottleNotFound};

/// A long operation and the destination of its reply.
#[derive(Debug)]
pub(crate) struct Job {
    pub(crate) reply: ReplyTo,
    /// The target queue, if any; deleting it ends the job.
    pub(crate) queue: Option<QueueId>,
    pub(crate) work: Work,
}

/// The operation. It affects only messages present when it was requested.
#[derive(Debug)]
pub(crate) enum Work {
    Redrive(Redrive),
    RedriveStep(Box<Redriving>),
    Peek(Box<Peeking>),
    Purge(Purge),
    Find(Search),
    Stats(FairnessKeyWalk),
    List(QueueWalk),
    ListOf(VhostWalk),
    Buckets(Box<BucketWalk>),
}

/// The result of one slice.
#[derive(Debug)]
pub(crate) enum SliceResult {
    Done(Box<AdminReply>),
    More,
    /// The job resumes after a script has classified these messages.
    Ask(Candidates),
    /// The job resumes after other groups have answered for these messages.
    Relay(Vec<tanda_model::call::Letter>),
}

impl SliceResult {
    pub(crate) fn done(reply: AdminReply) -> Self {
        Self::Done(Box::new(reply))
    }

    fn of(reply: Option<AdminReply>) -> Self {
        reply.map_or(Self::More, Self::done)
    }
}

impl Engine {
    /// Runs one slice of the next job.
    pub(crate) fn run_jobs(&mut self, cx: &mut Cx<'_>) {
        let Some(mut job) = self.agenda.jobs.pop_front() else {
            return;
        };
        let sliced = self.job_slice(cx, &mut job);
        self.continue_job(cx, job, sliced);
    }

    fn job_slice(&mut self, cx: &mut Cx<'_>, job: &mut Job) -> SliceResult {
        if let Work::List(walk) = &mut job.work {
            return SliceResult::of(self.inspector().list_slice(walk));
        }
        if let Work::ListOf(walk) = &mut job.work {
            return SliceResult::of(self.inspector().list_of_slice(walk));
        }
        if let Work::Buckets(walk) = &mut job.work {
            return SliceResult::of(self.inspector().bucket_slice(cx.now, walk));
        }
        let Some(index) = job.queue.and_then(|id| self.state.queues.index_of(id)) else {
            return SliceResult::done(job.abandoned());
        };
        let reply = match &mut job.work {
            Work::Redrive(work) => return self.redrive_slice(cx, index, work),
            Work::RedriveStep(step) => return step.slice(self, cx),
            Work::Peek(peek) => peek.slice(cx, &mut self.state.queues, &mut self.storage, index),
            Work::Purge(work) => self.purge_slice(cx, index, work),
            Work::Find(search) => self.find_slice(cx, index, search),
            Work::Stats(walk) => self.inspector().stats_slice(index, walk),
            Work::List(walk) => self.inspector().list_slice(walk),
            Work::ListOf(walk) => self.inspector().list_of_slice(walk),
            Work::Buckets(walk) => self.inspector().bucket_slice(cx.now, walk),
        };
        SliceResult::of(reply)
    }

    /// Runs the first slice immediately and queues the job if it is not done.
    pub(crate) fn start_job(&mut self, cx: &mut Cx<'_>, mut job: Job) {
        let sliced = self.job_slice(cx, &mut job);
        self.continue_job(cx, job, sliced);
    }

    fn continue_job(&mut self, cx: &mut Cx<'_>, job: Job, sliced: SliceResult) {
        match sliced {
            SliceResult::Done(reply) => self.answer(cx, job.reply, *reply),
            SliceResult::Ask(candidates) => self.classify_dead_letters(job, candidates),
            SliceResult::Relay(letters) => self.relay_redrive(cx, job, letters),
            SliceResult::More => self.agenda.jobs.push_back(job),
        }
    }
}

impl Job {
    /// The reply of a job whose queue was deleted. Completed work is not undone.
    pub(crate) fn abandoned(&self) -> AdminReply {
        match &self.work {
            Work::Redrive(work) => AdminReply::Redriven(Ok(work.done)),
            Work::RedriveStep(step) => step.reply(Some(BrowseError::NotFound)),
            Work::Peek(_) => browse::Reply::Peek(Err(BrowseError::NotFound)).into(),
            Work::Purge(work) => work.reply(),
            Work::Find(_) => AdminReply::Explained(Err(QueueNotFound)),
            Work::Stats(_) => AdminReply::Stats(Err(QueueNotFound)),
            Work::List(_) => AdminReply::Queues(Vec::new()),
            Work::ListOf(_) => AdminReply::QueuesOf(Ok(Vec::new())),
            Work::Buckets(_) => AdminReply::Throttle(Err(ThrottleNotFound)),
        }
    }
}
