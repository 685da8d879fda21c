//! One consumer, with its credit and its unacknowledged messages.

use tanda_model::ids::QueueIndex;
use tanda_model::{ConsumerState, Millis, PoolChange, SubId};

use super::budget::Shortage;
use super::budget::waiters::LinePosition;
use super::conn::Conn;
use super::options::ConsumerOptions;
use super::send_delay::SendDelay;
use super::unacked::Unacked;

/// A subscription, or a holder of unacknowledged messages.
#[derive(Debug)]
pub(crate) struct Consumer {
    pub(crate) sub: SubId,
    /// Index of the connection.
    pub(super) conn: u32,
    pub(crate) queue: QueueIndex,
    /// Public id; never reused.
    pub(crate) number: u64,
    /// `None` = unlimited.
    pub(crate) credit: Option<u32>,
    pub(crate) options: ConsumerOptions,
    pub(crate) state: ConsumerState,
    /// The connection's delivery count at this consumer's last delivery; 0 = none yet.
    pub(crate) last_delivery: u64,
    /// Whether the consumer is in its queue's `turns`.
    pub(crate) is_ready: bool,
    /// Index of the consumer's batch in this pass; `NIL` = none.
    pub(crate) batch: u32,
    /// Messages whose lease ends with the connection.
    pub(crate) holds: Unacked,
    /// The number of its timed leases.
    pub(crate) timed: u32,
    /// The budget that keeps the consumer out of its queue's `turns`.
    pub(crate) shortage: Option<Shortage>,
    /// Its latest place in the line of [`Budgets::waiters`].
    pub(crate) place: Option<LinePosition>,
    /// When to next check the acknowledgement timeout.
    pub(crate) ack_timer: Option<Millis>,
    pub(crate) send_delay: SendDelay,
}

impl Consumer {
    pub(crate) fn is_live(&self) -> bool {
        self.state == ConsumerState::Live
    }

    /// The number of messages that the consumer has not settled.
    pub(crate) const fn unacked(&self) -> u32 {
        self.holds.len() + self.timed
    }

    /// Whether the consumer has credit and its connection has capacity.
    pub(crate) fn can_take(&self, conn: &Conn) -> bool {
        self.credit != Some(0)
            && conn.has_room()
            && self
                .options
                .pool
                .is_none_or(|pool| conn.pool_has_room(pool))
    }

    /// Charges one delivery.
    pub(crate) fn take_credit(&mut self, conn: &mut Conn) {
        conn.deliveries += 1;
        self.last_delivery = conn.deliveries;
        self.credit = self.credit.map(|left| left.saturating_sub(1));
        if let Some(pool) = self.options.pool {
            conn.change_pool(pool, PoolChange::Add(-1));
        }
    }

    /// Refunds `count` deliveries that were never sent. Cancelled consumers and getters regain only
    /// pool credit.
    pub(crate) fn refund_credit(&mut self, conn: &mut Conn, count: u32) {
        if self.state == ConsumerState::Live {
            self.credit = self.credit.map(|left| left.saturating_add(count));
        }
        if let Some(pool) = self.options.pool {
            conn.change_pool(pool, PoolChange::Add(i64::from(count)));
        }
    }
}
