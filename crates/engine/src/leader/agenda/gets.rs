//! The gets that wait for background work or for a throttle's tokens. Sessions limit their number.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use tanda_model::ids::QueueIndex;
use tanda_model::{ConnId, GetSpec, ReplyTo};

#[derive(Debug)]
pub(crate) struct WaitingGet {
    pub(crate) index: QueueIndex,
    pub(crate) reply: ReplyTo,
    pub(crate) spec: GetSpec,
    /// How often it has waited.
    pub(crate) reads: u32,
    /// How often it has waited for a bucket's tokens, or for a bucket to wake messages.
    pub(crate) bucket_waits: u32,
}

#[derive(Debug, Default)]
pub(crate) struct WaitingGets {
    /// In order of arrival. A list may be empty only while its queue is in `resumed`.
    by_queue: BTreeMap<QueueIndex, VecDeque<WaitingGet>>,
    /// The queues whose read has completed.
    resumed: VecDeque<QueueIndex>,
    awaiting_tokens: BTreeSet<QueueIndex>,
    awaiting_pass: BTreeSet<QueueIndex>,
}

impl WaitingGets {
    pub(crate) fn has_any(&self, index: QueueIndex) -> bool {
        self.by_queue.contains_key(&index)
    }

    pub(crate) fn push(&mut self, get: WaitingGet) {
        self.by_queue.entry(get.index).or_default().push_back(get);
    }

    pub(crate) fn resume(&mut self, index: QueueIndex) {
        if self.has_any(index) {
            self.resumed.push_back(index);
        }
    }

    pub(crate) fn await_tokens(&mut self, index: QueueIndex) {
        self.awaiting_tokens.insert(index);
    }

    /// Call when a request for tokens has been answered or has failed.
    pub(crate) fn on_tokens(&mut self) {
        while let Some(index) = self.awaiting_tokens.pop_first() {
            self.resume(index);
        }
    }

    pub(crate) fn await_pass(&mut self, index: QueueIndex) {
        self.awaiting_pass.insert(index);
    }

    pub(crate) fn on_pass(&mut self) {
        while let Some(index) = self.awaiting_pass.pop_first() {
            self.resume(index);
        }
    }

    pub(crate) fn pop_resumed(&mut self) -> Option<WaitingGet> {
        loop {
            let index = *self.resumed.front()?;
            if let Some(get) = self.by_queue.get_mut(&index).and_then(VecDeque::pop_front) {
                return Some(get);
            }
            self.by_queue.remove(&index);
            self.resumed.pop_front();
        }
    }

    /// Takes back the get from [`Self::pop_resumed`], because it needs another read.
    pub(crate) fn put_back(&mut self, get: WaitingGet) {
        self.resumed.pop_front();
        self.by_queue.entry(get.index).or_default().push_front(get);
    }

    pub(crate) fn on_disconnect(&mut self, conn: ConnId) {
        self.by_queue.retain(|_, gets| {
            gets.retain(|it| it.reply.conn != conn);
            !gets.is_empty()
        });
    }

    pub(crate) fn replies(&self) -> impl Iterator<Item = ReplyTo> {
        self.by_queue.values().flatten().map(|it| it.reply)
    }

    pub(super) fn has_work(&self) -> bool {
        !self.resumed.is_empty() || !self.awaiting_pass.is_empty()
    }
}
