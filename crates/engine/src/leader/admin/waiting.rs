//! Exclusive declarations that wait until the queue's detached owner returns or its grace ends.
//!
//! A client that reconnects after its node has crashed declares its queue again. Many clients,
//! such as a Celery worker, exit if that is refused.

use std::collections::VecDeque;

use tanda_model::{DeclareQueue, Millis, ReplyTo};

const RETRY_MS: u64 = 100;
/// Beyond these limits, a declaration is refused at once.
const DECLARATIONS_MAX: usize = 4096;
const ARGUMENT_BYTES_MAX: usize = 1024;

pub(super) struct Declaration {
    pub(super) to: ReplyTo,
    pub(super) spec: Box<DeclareQueue>,
    pub(super) received_at: Millis,
}

/// In the order of their next attempts.
#[derive(Default)]
pub(crate) struct WaitingDeclarations(VecDeque<(Millis, Declaration)>);

impl WaitingDeclarations {
    pub(super) fn has_room_for(&self, it: &DeclareQueue) -> bool {
        self.0.len() < DECLARATIONS_MAX && it.args.len() <= ARGUMENT_BYTES_MAX
    }

    pub(super) fn push(&mut self, now: Millis, it: Declaration) {
        self.0.push_back((now.after_ms(RETRY_MS), it));
    }

    pub(super) fn pop_due(&mut self, now: Millis) -> Option<Declaration> {
        Some(self.0.pop_front_if(|it| it.0 <= now)?.1)
    }

    pub(crate) fn next_time(&self) -> Option<Millis> {
        self.0.front().map(|it| it.0)
    }

    pub(crate) fn replies(&self) -> impl Iterator<Item = ReplyTo> {
        self.0.iter().map(|it| it.1.to)
    }
}
