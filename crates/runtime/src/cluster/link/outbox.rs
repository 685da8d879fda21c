//! The packets that wait to be sent, in one bounded queue per peer and traffic class.

use std::{collections::BTreeMap, mem, sync::Arc};

use bytes::Bytes;
use parking_lot::Mutex;
use tanda_cluster::{Packet, TrafficClass};
use tokio::sync::Notify;

/// What a queued packet costs besides its bytes.
const OVERHEAD_BYTES: usize = 64;

/// A peer's address and a traffic class: one outgoing connection.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Destination {
    pub(super) address: Arc<str>,
    pub(super) class: TrafficClass,
}

#[derive(Debug, Default)]
pub(super) struct Outbox(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// A queue exists exactly as long as its task.
    queues: BTreeMap<Destination, PacketQueue>,
    is_closed: bool,
}

#[derive(Debug, Default)]
struct PacketQueue {
    packets: Vec<Bytes>,
    bytes: usize,
    filled: Arc<Notify>,
}

impl Outbox {
    /// Queues a packet, or drops it if its queue is full. If the queue is new, returns what its
    /// task needs.
    pub(super) fn push(&self, packet: Packet) -> Option<(Destination, Arc<Notify>)> {
        let Packet { to, class, bytes } = packet;
        let destination = Destination { address: to, class };
        let mut state = self.0.lock();
        if state.is_closed {
            return None;
        }
        if let Some(queue) = state.queues.get_mut(&destination) {
            queue.push(class, bytes);
            return None;
        }
        let queue = state.queues.entry(destination.clone()).or_default();
        queue.push(class, bytes);
        Some((destination, Arc::clone(&queue.filled)))
    }

    /// Takes all queued packets. `None` if there are none and the outbox is closed.
    pub(super) fn take(&self, destination: &Destination) -> Option<Vec<Bytes>> {
        let mut state = self.0.lock();
        let queue = state.queues.get_mut(destination)?;
        queue.bytes = 0;
        let packets = mem::take(&mut queue.packets);
        (!packets.is_empty() || !state.is_closed).then_some(packets)
    }

    /// Removes a queue if it is empty, and returns whether it was. Its task must then end.
    pub(super) fn remove_if_empty(&self, destination: &Destination) -> bool {
        let queues = &mut self.0.lock().queues;
        let is_empty = queues.get(destination).is_none_or(|it| it.bytes == 0);
        if is_empty {
            queues.remove(destination);
        }
        is_empty
    }

    /// Drops later packets, and wakes the tasks so that they end once their queues are empty.
    pub(super) fn close(&self) {
        let mut state = self.0.lock();
        state.is_closed = true;
        for queue in state.queues.values() {
            queue.filled.notify_one();
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.lock().queues.is_empty()
    }
}

impl PacketQueue {
    /// The last packet may exceed the budget; otherwise small packets could keep a large one out.
    fn push(&mut self, class: TrafficClass, packet: Bytes) {
        if self.bytes >= budget_bytes(class) {
            return;
        }
        if self.packets.is_empty() {
            self.filled.notify_one();
        }
        self.bytes += packet.len() + OVERHEAD_BYTES;
        self.packets.push(packet);
    }
}

/// Above what the senders' own windows allow, so that only repeated packets are dropped.
const fn budget_bytes(class: TrafficClass) -> usize {
    match class {
        TrafficClass::Control => 1 << 20,
        TrafficClass::Replication | TrafficClass::Forwarding => 64 << 20,
        TrafficClass::Snapshot => 32 << 20,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_queue_admits_packets_of_any_size_until_its_budget_is_used() {
        let (outbox, class) = (Outbox::default(), TrafficClass::Control);
        let packet = |to: &str, size| Packet {
            to: to.into(),
            class,
            bytes: vec![0; size].into(),
        };
        let (destination, _) = outbox.push(packet("a:1", 1)).unwrap();
        assert!(
            outbox
                .push(packet("a:1", budget_bytes(class) * 2))
                .is_none()
        );
        outbox.push(packet("a:1", 1));
        let (other, _) = outbox.push(packet("b:1", 1)).unwrap();
        assert!(!outbox.remove_if_empty(&destination));
        assert_eq!(outbox.take(&destination).unwrap().len(), 2);
        for _ in 0..budget_bytes(class) {
            outbox.push(packet("a:1", 1));
        }
        let queued = outbox.take(&destination).unwrap().len();
        assert_eq!(queued, budget_bytes(class).div_ceil(OVERHEAD_BYTES + 1));
        outbox.close();
        assert_eq!(outbox.take(&other).unwrap().len(), 1);
        assert_eq!(outbox.take(&other), None);
    }
}
