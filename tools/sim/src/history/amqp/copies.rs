//! Messages that AMQP clients published, and each of their copies, one per queue.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::Millis;

use super::Protocol;
use crate::history::QueueGroups;

/// The outcome of a publish.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// No response yet.
    Open,
    /// Confirmed, or committed in a transaction.
    Confirmed(Millis),
    /// Explicitly nacked.
    Refused,
    /// No response will arrive.
    Unknown,
    /// Rolled back with its transaction.
    RolledBack,
}

/// A message as it was published. Its tag is its index in the history.
#[derive(Clone, Debug)]
pub(crate) struct Published {
    pub(crate) protocol: Protocol,
    pub(crate) exchange: &'static str,
    pub(crate) key: String,
    /// Additional routing keys from the `CC` header.
    pub(crate) cc: Vec<&'static str>,
    /// The properties in wire encoding.
    pub(crate) properties: Vec<u8>,
    pub(crate) body: Vec<u8>,
    pub(crate) is_persistent: bool,
    pub(crate) is_mandatory: bool,
    pub(crate) ttl_ms: Option<u64>,
    pub(crate) priority: u8,
    /// The publishing channel. Tags increase within a channel.
    pub(crate) stream: u64,
    pub(crate) sent_at: Millis,
    /// Broker restarts before the message was sent.
    pub(crate) epoch: u64,
    pub(crate) tx: Option<usize>,
    pub(crate) outcome: Outcome,
    /// The message was returned as unroutable.
    pub(crate) is_returned: bool,
    /// Queues that must receive the message if it was accepted.
    pub(crate) must: BTreeSet<String>,
    /// Queues that may have received it.
    pub(crate) may: BTreeSet<String>,
}

/// A copy of a message: its tag, and the queue it was routed to.
pub(crate) type CopyId = (usize, String);

/// The client that has received a copy and not settled it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Holder {
    pub(crate) conn: u64,
    pub(crate) delivery_tag: u64,
    /// When the channel first consumed from this queue.
    pub(crate) since: Millis,
    /// The broker may have closed the channel without the client knowing yet.
    pub(crate) is_unsure: bool,
}

/// What is known of a copy.
#[derive(Clone, Debug, Default)]
pub(crate) struct Copy {
    /// A request that removes the copy was sent.
    pub(crate) may_be_gone: bool,
    /// Its ephemeral queue may have been deleted.
    pub(crate) may_be_deleted: bool,
    /// Its group has committed it as a dead letter, for a target that exists and stays.
    pub(crate) is_relayed: bool,
    /// The meta group has confirmed that the target has stored the dead letter.
    pub(crate) has_arrived: bool,
    /// The broker has processed an acknowledgement, and no crash has undone it.
    pub(crate) is_gone: bool,
    /// The acknowledgement is also durable.
    pub(crate) is_gone_for_good: bool,
    pub(crate) holder: Option<Holder>,
    /// The queue that last delivered the copy.
    pub(crate) place: String,
    /// The queue of each unsettled delivery, by connection and delivery tag. A delivery that is
    /// read late changes `place`, but not the queue that another consumer settles in.
    pub(crate) sources: BTreeMap<(u64, u64), String>,
    /// The queue and dead-letter count of each delivery, with the tag of the next message
    /// published.
    pub(crate) delivered: BTreeMap<(String, u64), usize>,
    /// The number of rejections.
    pub(crate) rejects: u64,
    /// The highest dead-letter count seen since the last crash.
    pub(crate) deaths: u64,
    /// The transaction that acknowledges the copy.
    pub(crate) tx: Option<usize>,
    /// The copy was deleted with its queue before this tick.
    pub(crate) went: Option<u64>,
    /// The queue that delivered the copy during the final drain.
    pub(crate) drained: Option<String>,
}

impl Copy {
    pub(crate) fn on_delivered(&mut self, queue: &str, holder: Option<Holder>) {
        queue.clone_into(&mut self.place);
        self.sources
            .extend(holder.map(|it| ((it.conn, it.delivery_tag), queue.to_owned())));
    }
}

/// Publishes and acknowledgements that take effect together.
#[derive(Clone, Debug)]
pub(crate) struct Tx {
    pub(crate) tags: Vec<usize>,
    pub(crate) acked: Vec<CopyId>,
    pub(crate) outcome: Outcome,
    /// The queues that have delivered one of its publishes since the last restart.
    pub(crate) seen_in: BTreeSet<String>,
    /// One of its acknowledged messages was delivered after the last restart.
    pub(crate) is_undone: bool,
    /// The groups of the queues that had not moved since its connection opened.
    pub(crate) groups: QueueGroups,
}

/// An entry of the `x-death` header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Death {
    pub(crate) queue: String,
    pub(crate) reason: String,
    pub(crate) count: u64,
    /// Unix time in seconds.
    pub(crate) time_s: u64,
}

/// A message delivered to an AMQP client.
#[derive(Clone, Debug)]
pub(crate) struct Arrived {
    /// The protocol of the delivery.
    pub(crate) protocol: Protocol,
    pub(crate) queue: String,
    pub(crate) tag: usize,
    pub(crate) is_redelivered: bool,
    pub(crate) exchange: String,
    pub(crate) key: String,
    pub(crate) properties: Vec<u8>,
    pub(crate) body: Vec<u8>,
    pub(crate) deaths: Vec<Death>,
    /// The tick at which the consume or get was sent.
    pub(crate) asked: u64,
    /// `None` for a no-ack delivery.
    pub(crate) holder: Option<Holder>,
    /// The delivery was in flight during a recover, so it does not show where the message is.
    pub(crate) is_stale: bool,
}

impl Arrived {
    /// The number of times the message was dead-lettered from `queue`.
    pub(crate) fn deaths_in(&self, queue: &str) -> u64 {
        let all = self.deaths.iter().filter(|death| death.queue == queue);
        all.map(|death| death.count).sum()
    }

    pub(crate) fn deaths(&self) -> u64 {
        self.deaths.iter().map(|death| death.count).sum()
    }
}

/// Returns the source queue of a dead-letter queue, or `queue` itself.
pub(crate) fn origin_of(queue: &str) -> &str {
    queue.strip_suffix(".dead").unwrap_or(queue)
}

/// The tag of a message, from its body.
pub(crate) fn tag_of(body: &[u8]) -> Option<usize> {
    let text = body.strip_prefix(b"amqp ")?;
    let end = text.iter().position(|byte| *byte == b' ')?;
    str::from_utf8(text.get(..end)?).ok()?.parse().ok()
}
