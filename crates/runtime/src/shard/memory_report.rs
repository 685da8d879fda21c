//! Logs each change in the state of memory once, and raises the memory alarm.

use tanda_model::Restriction;
use tanda_node::Node;
use tanda_wal::Disk;
use tokio::sync::watch;

use crate::host::alarms::Alarms;

#[derive(Debug, Default)]
pub(super) struct MemoryReport {
    is_short: bool,
    is_full: bool,
    /// [`Node::restriction_changes`] when `active` was read.
    changes: u64,
    active: Vec<Restriction>,
}

impl MemoryReport {
    /// `is_short_elsewhere` is the alarm of the engines of other groups.
    pub(super) fn follow<D: Disk>(
        &mut self,
        node: &Node<D>,
        is_short_elsewhere: bool,
        alarms: &watch::Sender<Alarms>,
    ) {
        set_alarm(node.memory_short() || is_short_elsewhere, alarms);
        self.follow_restrictions(node);
        if node.memory_short() != self.is_short {
            self.is_short = !self.is_short;

            if self.is_short {
                tracing::warn!(
                    "memory use is close to memory.limit: AMQP and FireMQ publishers are \
                     blocked, consumers keep running"
                );
            } else {
                tracing::info!("memory is well below memory.limit again");
            }
        }
        if node.memory_full() != self.is_full {
            self.is_full = !self.is_full;
            if self.is_full {
                tracing::warn!(
                    "memory.limit is reached: new messages are refused, settlements continue"
                );
            } else {
                tracing::info!("memory is below memory.limit again: accepting new messages");
            }
        }
    }

    /// Forgets an engine that has ended, and shows the alarm of the node that leads instead.
    pub(super) fn follow_leader(&mut self, is_short: bool, alarms: &watch::Sender<Alarms>) {
        set_alarm(is_short, alarms);
        *self = Self::default();
    }

    fn follow_restrictions<D: Disk>(&mut self, node: &Node<D>) {
        if node.restriction_changes() == self.changes {
            return;
        }
        self.changes = node.restriction_changes();
        let before = std::mem::replace(&mut self.active, node.restrictions().cloned().collect());
        for it in missing(&before, &self.active) {
            let (vhost, queue, scope) = (&*it.vhost, it.queue(), it.user.kind());
            tracing::info!(scope, vhost, queue, "memory use is within its share again");
        }
        for it in missing(&self.active, &before) {
            let (vhost, queue, scope) = (&*it.vhost, it.queue(), it.user.kind());
            tracing::warn!(
                scope,
                vhost,
                queue,
                bytes = it.bytes,
                limit_bytes = it.limit_bytes,
                "memory use is over its share of memory.limit: its publishers are blocked or \
                 refused, all other clients keep running"
            );
        }
    }
}

fn set_alarm(is_short: bool, alarms: &watch::Sender<Alarms>) {
    if alarms.borrow().memory != is_short {
        alarms.send_modify(|alarms| alarms.memory = is_short);
    }
}

/// The restrictions of `all` whose user is not in `others`.
fn missing<'a>(
    all: &'a [Restriction],
    others: &'a [Restriction],
) -> impl Iterator<Item = &'a Restriction> {
    let is_same = |a: &Restriction, b: &Restriction| a.vhost == b.vhost && a.user == b.user;
    all.iter()
        .filter(move |it| !others.iter().any(|other| is_same(it, other)))
}
