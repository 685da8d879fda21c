//! Tells the deliveries of one message apart. Without the capability `RESUME`, a settlement names
//! only the message, so the broker could apply a late one to a later delivery.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, SystemTime};

use tanda_wire::fila::ErrorCode;
use tanda_wire::fila::delivery::{DeliveryBatch, DeliveryMeta};
use tanda_wire::fila::resume::{DeliveryName, HeldDelivery};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use crate::error::RequestError;
use crate::fila::shell::job::SettleKind;
use crate::fila::shell::resume::Resume;
use crate::message::whole_ms;
use crate::settle::ItemValue;

const SWEEP_LEN_MIN: usize = 1024;

/// The `Consume` on which deliveries arrive.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Origin {
    pub(crate) worker: u64,
    pub(crate) epoch: u32,
    /// Its connection has the capability `RESUME`.
    pub(crate) has_resume: bool,
}

/// What the client knows about the lease of one delivery.
#[derive(Debug)]
pub(crate) struct Lease {
    pub(crate) origin: Origin,
    message_id: [u8; 16],
    attempt_count: u32,
    redrive_count: u32,
    received_at: Instant,
    /// The end of the lease on the broker's clock, in Unix milliseconds.
    expires_at_ms: AtomicU64,
    /// The time from `received_at` to the end of the lease.
    length_ms: AtomicU64,
    /// The broker has shown that the lease is gone.
    is_ended: AtomicBool,
    /// A nack may have reached the broker, so no other request may be sent.
    is_nacked: AtomicBool,
    /// Every renewal repeats it, because the broker keeps it only in memory.
    progress: Mutex<Option<ItemValue>>,
    /// Wakes the renewals after a cancellation, or to send the progress.
    pub(crate) changed: Notify,
}

impl Lease {
    fn new(origin: Origin, meta: &DeliveryMeta, received_at: Instant) -> Self {
        // Only the difference of the broker's times is used, so the clocks need not agree.
        let length_ms = meta.lease_expires_at_ms.saturating_sub(meta.leased_at_ms);
        Self {
            origin,
            message_id: meta.message_id,
            attempt_count: meta.attempt_count,
            redrive_count: meta.redrive_count,
            received_at,
            expires_at_ms: meta.lease_expires_at_ms.into(),
            length_ms: length_ms.into(),
            is_ended: false.into(),
            is_nacked: false.into(),
            progress: Mutex::default(),
            changed: Notify::new(),
        }
    }

    pub(crate) fn ended() -> Arc<Self> {
        let meta = DeliveryMeta::default();
        Arc::new(Self::new(Origin::default(), &meta, Instant::now()))
    }

    /// The error of a request that the lease does not permit.
    pub(crate) fn lost() -> RequestError {
        RequestError::from_code(ErrorCode::MessageNotFound)
    }

    pub(crate) const fn name(&self) -> DeliveryName {
        DeliveryName {
            worker: self.origin.worker,
            epoch: self.origin.epoch,
            attempt_count: self.attempt_count,
            redrive_count: self.redrive_count,
        }
    }

    pub(crate) const fn to_held(&self) -> HeldDelivery {
        HeldDelivery {
            message_id: self.message_id,
            epoch: self.origin.epoch,
            attempt_count: self.attempt_count,
            redrive_count: self.redrive_count,
        }
    }

    pub(crate) fn is_ended(&self) -> bool {
        self.is_ended.load(SeqCst)
    }

    pub(crate) fn is_held(&self, now: Instant) -> bool {
        !self.is_ended() && !self.remaining(now).is_zero()
    }

    /// Whether both clocks show the lease as held. Only the wall clock shows the time that the
    /// delivery has spent in the socket, for example while the process was suspended.
    pub(crate) fn is_surely_held(&self) -> bool {
        self.is_held(Instant::now()) && unix_ms() < self.expires_at_ms.load(SeqCst)
    }

    /// Whether to ask the broker. A restart or a new leader renews every lease, but a request after
    /// the time has passed is safe only if it names the delivery.
    pub(crate) fn may_be_held(&self) -> bool {
        (self.origin.has_resume && !self.is_ended()) || self.is_held(Instant::now())
    }

    pub(crate) fn remaining(&self, now: Instant) -> Duration {
        Duration::from_millis(self.length_ms.load(SeqCst)).saturating_sub(now - self.received_at)
    }

    pub(crate) fn is_nacked(&self) -> bool {
        self.is_nacked.load(SeqCst)
    }

    /// Returns at `deadline`, or earlier if a cancellation ends the lease.
    pub(crate) async fn wait_for_end(&self, deadline: Instant) {
        while !self.is_ended() && timeout_at(deadline, self.changed.notified()).await.is_ok() {}
    }

    pub(crate) fn progress(&self) -> MutexGuard<'_, Option<ItemValue>> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Asks for a renewal if the job has a progress.
    pub(crate) fn send_progress(&self) {
        if self.progress().is_some() {
            self.changed.notify_one();
        }
    }

    /// Returns whether a request may start.
    pub(crate) fn begin(&self, kind: SettleKind) -> bool {
        self.may_be_held() && !self.is_nacked.fetch_or(kind == SettleKind::Nack, SeqCst)
    }

    /// Whether a request that has started may be sent, or sent again.
    pub(crate) fn permits(&self, kind: SettleKind, resume: Resume) -> bool {
        let is_safe = match resume {
            Resume::On { .. } => self.may_be_held(),
            Resume::Off => self.is_held(Instant::now()),
        };
        is_safe && (kind == SettleKind::Nack || !self.is_nacked())
    }

    /// Records the broker's answer to a request.
    pub(crate) fn on_answer(&self, kind: SettleKind, result: &Result<u64, RequestError>) {
        if let (SettleKind::Extend, Ok(expires_at_ms)) = (kind, result) {
            self.expires_at_ms.store(*expires_at_ms, SeqCst);
        }
        let is_ended = match result {
            Ok(_) => kind != SettleKind::Extend,
            Err(error) => error.code() == Some(ErrorCode::MessageNotFound),
        };
        self.is_ended.fetch_or(is_ended, SeqCst);
    }

    pub(crate) fn on_nack_failed(&self, error: &RequestError) {
        self.is_nacked.store(error.outcome_unknown(), SeqCst);
    }

    /// Records an extension that the broker applied between `start` and now. `reported_ms` is the
    /// whole length of the lease on the broker's clock, which may have been adjusted.
    pub(crate) fn on_extended(&self, start: Instant, by: Duration, reported_ms: u64) {
        let length_ms = |at: Instant| whole_ms((at - self.received_at).saturating_add(by));
        let length_ms = reported_ms
            .max(length_ms(start))
            .min(length_ms(Instant::now()));
        self.length_ms.store(length_ms, SeqCst);
    }
}

/// The latest lease of each message that a client has received, on any of its connections.
#[derive(Debug, Default)]
pub(crate) struct LeaseTable(Mutex<Entries>);

#[derive(Debug, Default)]
struct Entries {
    latest: HashMap<(Arc<str>, u128), Weak<Lease>>,
    sweep_len: usize,
}

impl LeaseTable {
    /// Returns the leases of a `Delivery` body up to its first malformed message, and ends those of
    /// the messages' previous deliveries.
    pub(crate) fn add(&self, queue: &Arc<str>, origin: Origin, body: &[u8]) -> Vec<Arc<Lease>> {
        let now = Instant::now();
        let mut entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if entries.latest.len() >= entries.sweep_len {
            entries.latest.retain(|_, lease| lease.strong_count() > 0);
            let sweep_len = SWEEP_LEN_MIN.max(2 * entries.latest.len());
            entries.sweep_len = sweep_len;
            // A sweep visits the whole capacity.
            entries.latest.shrink_to(4 * sweep_len);
        }
        let messages = DeliveryBatch::decode_header(body).into_iter().flatten();
        let leases = messages.map_while(Result::ok).map(|message| {
            let meta = message.meta;
            let lease = Arc::new(Lease::new(origin, &meta, now));
            let key = (Arc::clone(queue), u128::from_ne_bytes(meta.message_id));
            let previous = entries.latest.insert(key, Arc::downgrade(&lease));
            if let Some(previous) = previous.and_then(|it| it.upgrade()) {
                previous.is_ended.store(true, SeqCst);
            }
            lease
        });
        leases.collect()
    }

    /// Ends the lease of a message that a cancellation has removed.
    pub(crate) fn cancel(&self, queue: &Arc<str>, message_id: [u8; 16]) {
        let entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (Arc::clone(queue), u128::from_ne_bytes(message_id));
        if let Some(lease) = entries.latest.get(&key).and_then(Weak::upgrade) {
            lease.is_ended.store(true, SeqCst);
            lease.changed.notify_one();
        }
    }
}

pub(crate) fn unix_ms() -> u64 {
    whole_ms(SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default())
}
