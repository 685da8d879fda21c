//! What every part of the leader gets with a step: the time, the log and the outputs.

use tanda_model::{AdminReply, ConnId, Event, Lsn, Millis, Outcome, Output, ReplyTo};

use crate::Journal;
use crate::record::RecordWriter;

/// The context of one engine step.
pub(crate) struct Cx<'a> {
    pub(crate) now: Millis,
    pub(crate) journal: &'a mut dyn Journal,
    pub(crate) out: &'a mut Vec<Output>,
}

impl Cx<'_> {
    pub(crate) fn writer<'a>(&'a mut self, record: &'a mut Vec<u8>) -> RecordWriter<'a> {
        RecordWriter {
            now: self.now,
            journal: self.journal,
            record,
        }
    }

    pub(crate) fn emit(&mut self, conn: ConnId, after: Lsn, event: Event) {
        self.out.push(Output { conn, after, event });
    }

    /// Replies once everything that is logged so far is durable.
    pub(crate) fn answer(&mut self, to: ReplyTo, reply: AdminReply) {
        reply_after(self, to, self.journal.end(), reply);
    }
}

/// What the node has reported about free disk space and memory.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Space {
    pub(crate) is_full: bool,
    /// Memory is the only reason for `is_full`.
    pub(crate) lacks_only_memory: bool,
    /// The cause that errors name.
    pub(crate) shortage: &'static str,
}

/// Sends an admin reply once `after` is durable, so that it waits only for the queue's own records.
pub(crate) fn reply_after(cx: &mut Cx<'_>, to: ReplyTo, after: Lsn, reply: AdminReply) {
    let event = Event::Admin {
        token: to.token,
        reply: Box::new(reply),
    };
    cx.emit(to.conn, after, event);
}

/// Answers a request that another group must serve, or that has waited too long for one.
pub(crate) fn give_up(cx: &mut Cx<'_>, ReplyTo { conn, token }: ReplyTo, outcome: Outcome) {
    let event = Event::Unavailable { token, outcome };
    cx.emit(conn, cx.journal.end(), event);
}

/// Slots scanned in one slice.
pub(crate) const SLICE_SLOTS: u32 = 16 * 1024;
