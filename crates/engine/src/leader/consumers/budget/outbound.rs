//! The budget of deliveries that are not yet written to their sockets.
//!
//! Each connection copies small contents into its own buffer; those copies have an eighth of the
//! memory limit. A content of [`DeliveryItem::SHARED_BYTES_MIN`] or more has one buffer for all
//! connections; those buffers have a quarter. Either part may grow to twice its size, in ever
//! smaller messages, so that clients that do not read large messages do not hold up small ones.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use tanda_model::{DeliveryItem, Lsn};

use crate::leader::queue::Queue;
use crate::state::queue::entries::Slot;

/// A connection may hold 1/N of the free budget for copies.
const CONNECTION_OF_FREE: u64 = 4;
/// Beyond a budget, a message may take 1/N of what remains until twice the budget.
const MESSAGE_OF_RESERVE: u64 = 16;
/// Beyond the budget for copies, a connection may still hold 1/N of that remainder.
const CONNECTION_OF_RESERVE: u64 = 512;
/// The buffer that a connection fills from a shared content.
const PIECE_BYTES: u64 = DeliveryItem::PIECE_BYTES as u64;

/// The unwritten deliveries of all connections.
#[derive(Debug)]
pub(crate) struct OutboundBudget {
    copied: Allowance,
    shared: Allowance,
    bodies: BTreeMap<Address, Shared>,
}

/// The unwritten deliveries of one connection.
#[derive(Debug, Default)]
pub(crate) struct Outbound {
    /// The sum of their [`DeliveryItem::budget_bytes`].
    bytes: u64,
    /// The part of `bytes` that is in the connection's own buffer.
    copied: u64,
    /// Budget bytes written since the connection opened.
    drained: u64,
    /// The shared contents, oldest first.
    shared: VecDeque<Sending>,
}

/// The content of a delivery.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Body<'a> {
    len: u64,
    address: Address,
    buffer: Option<&'a Bytes>,
}

#[derive(Clone, Copy, Debug)]
struct Allowance {
    bytes: u64,
    max: u64,
}

/// Equal for all deliveries of one content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Address {
    Log(Lsn),
    Memory(usize),
}

#[derive(Debug)]
struct Shared {
    len: u64,
    deliveries: u32,
    /// Keeps a memory address from being reused while it is a key.
    _buffer: Option<Bytes>,
}

#[derive(Clone, Copy, Debug)]
struct Sending {
    /// The value of [`Outbound::drained`] at which the content is written.
    end: u64,
    len: u64,
    address: Address,
}

impl OutboundBudget {
    pub(super) fn new(limit_bytes: u64, connections_bytes_max: u64) -> Self {
        Self {
            copied: Allowance::new((limit_bytes / 8).min(connections_bytes_max / 4)),
            shared: Allowance::new(limit_bytes / 4),
            bodies: BTreeMap::new(),
        }
    }

    /// The bytes of all shared contents, each counted once.
    pub(crate) const fn shared_bytes(&self) -> u64 {
        self.shared.bytes
    }

    /// Whether a connection holds less than its share.
    #[inline]
    pub(crate) fn has_room(&self, conn: &Outbound) -> bool {
        let free = self.copied.max.saturating_sub(self.copied.bytes);
        conn.copied <= free / CONNECTION_OF_FREE
            || conn.copied <= (self.copied.reserve() / CONNECTION_OF_RESERVE).min(PIECE_BYTES)
    }

    /// Whether [`Self::admits`] can be false.
    #[inline]
    pub(crate) const fn is_tight(&self) -> bool {
        self.copied.is_full() || self.shared.is_full()
    }

    /// Whether a content of this size may be sent now.
    pub(crate) fn admits(&self, body: Body<'_>) -> bool {
        if body.is_shared() {
            self.shared.admits(body.len) || self.bodies.contains_key(&body.address)
        } else {
            let is_small = body.len <= (self.copied.max / CONNECTION_OF_RESERVE).min(PIECE_BYTES);
            is_small || self.copied.admits(body.len)
        }
    }

    /// Counts a delivery of `budget_bytes`, which include its content.
    #[inline]
    pub(crate) fn charge(&mut self, conn: &mut Outbound, budget_bytes: u64, body: Body<'_>) {
        conn.bytes += budget_bytes;
        let mut copied = budget_bytes;
        if body.is_shared() {
            self.share(conn, body);
            copied -= body.len - PIECE_BYTES;
        }
        conn.copied += copied;
        self.copied.bytes += copied;
    }

    #[cold]
    fn share(&mut self, conn: &mut Outbound, body: Body<'_>) {
        let Body { len, address, .. } = body;
        let end = conn.drained + conn.bytes;
        conn.shared.push_back(Sending { end, len, address });
        let shared = self.bodies.entry(address).or_insert_with(|| {
            self.shared.bytes += len;
            Shared {
                len,
                deliveries: 0,
                _buffer: body.buffer.cloned(),
            }
        });
        shared.deliveries += 1;
    }

    /// Releases a connection's oldest deliveries. Returns whether a shared content was freed.
    pub(crate) fn release(&mut self, conn: &mut Outbound, budget_bytes: u64) -> bool {
        let budget_bytes = budget_bytes.min(conn.bytes);
        conn.bytes -= budget_bytes;
        conn.drained += budget_bytes;
        let before = self.shared.bytes;
        while let Some(sent) = conn.shared.pop_front_if(|it| it.end <= conn.drained) {
            if let Entry::Occupied(mut shared) = self.bodies.entry(sent.address) {
                shared.get_mut().deliveries -= 1;
                if shared.get().deliveries == 0 {
                    self.shared.bytes -= shared.remove().len;
                }
            }
        }
        let shared: u64 = conn.shared.iter().map(|it| it.len - PIECE_BYTES).sum();
        let copied = conn.bytes.saturating_sub(shared);
        self.copied.bytes = self.copied.bytes - conn.copied + copied;
        conn.copied = copied;
        self.shared.bytes < before
    }

    /// Panics unless the totals are those of `conns`.
    pub(crate) fn assert_invariants<'a>(&self, conns: impl Iterator<Item = &'a Outbound>) {
        let (mut copied, mut sending) = (0, BTreeMap::new());
        for conn in conns {
            copied += conn.copied;
            for it in &conn.shared {
                *sending.entry(it.address).or_insert(0) += 1;
            }
        }
        assert_eq!(copied, self.copied.bytes, "bytes of copied deliveries");
        let counted = self.bodies.iter().map(|(at, it)| (*at, it.deliveries));
        assert!(counted.eq(sending), "deliveries of shared contents");
        let shared: u64 = self.bodies.values().map(|it| it.len).sum();
        assert_eq!(shared, self.shared.bytes, "bytes of shared contents");
    }
}

impl Outbound {
    pub(crate) const fn bytes(&self) -> u64 {
        self.bytes
    }
}

impl<'a> Body<'a> {
    #[inline]
    pub(crate) fn of(queue: &'a Queue, slot: Slot) -> Self {
        let entry = queue.entries.at(slot);
        let buffer = queue.transient.buffer_of(entry);
        Self {
            len: entry.len.into(),
            address: buffer.map_or(Address::Log(entry.at), |(buffer, start)| {
                Address::Memory(buffer.as_ptr().addr() + start as usize)
            }),
            buffer: buffer.map(|(buffer, _)| buffer),
        }
    }

    pub(crate) fn in_memory(content: &'a Bytes) -> Self {
        Self {
            len: content.len() as u64,
            address: Address::Memory(content.as_ptr().addr()),
            buffer: Some(content),
        }
    }

    const fn is_shared(self) -> bool {
        self.len >= DeliveryItem::SHARED_BYTES_MIN as u64
    }
}

impl Allowance {
    const fn new(max: u64) -> Self {
        Self { bytes: 0, max }
    }

    const fn is_full(self) -> bool {
        self.bytes > self.max
    }

    const fn reserve(self) -> u64 {
        (2 * self.max).saturating_sub(self.bytes)
    }

    /// A part that is not full admits a message of any size, so that none is undeliverable.
    const fn admits(self, len: u64) -> bool {
        !self.is_full() || len <= self.reserve() / MESSAGE_OF_RESERVE
    }
}

const _: () = assert!(DeliveryItem::PIECE_BYTES <= DeliveryItem::SHARED_BYTES_MIN as usize);
