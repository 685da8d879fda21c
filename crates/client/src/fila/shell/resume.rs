//! A subscription's part of the capability `RESUME`. Each `Consume` names the deliveries that the
//! subscription holds, so that the broker can requeue its other leases without using an attempt.

use std::sync::Arc;

use ring::rand::{SystemRandom, generate};
use tanda_wire::fila::field::Field;
use tanda_wire::fila::frame::HEADER_BYTES;
use tanda_wire::fila::resume::Resumption;

use crate::fila::core::Connection;
use crate::lease::{Lease, Origin};
use crate::policy::random;

/// The most deliveries that stay named after the application has dropped them unsettled.
const ABANDONED_MAX: usize = 1_024;
const SWEEP_LEN_MIN: usize = 64;

/// Whether a connection has the capability.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Resume {
    Off,
    On { frame_bytes_max: u32 },
}

impl Resume {
    pub(super) const fn of<C>(connection: &Connection<C>) -> Self {
        if connection.has_resume {
            let frame_bytes_max = connection.peer_frame_bytes_max;
            Self::On { frame_bytes_max }
        } else {
            Self::Off
        }
    }
}

/// The deliveries of a subscription whose leases the broker may still hold.
#[derive(Debug, Default)]
pub(crate) struct HeldLeases {
    /// The latest `Consume`. Its worker is 0 before the first.
    origin: Origin,
    /// Oldest first, with the ended ones until the next sweep.
    leases: Vec<Arc<Lease>>,
    sweep_len: usize,
}

impl HeldLeases {
    pub(super) const fn origin(&self) -> Origin {
        self.origin
    }

    pub(super) fn extend(&mut self, leases: &[Arc<Lease>]) {
        if self.leases.len() >= self.sweep_len {
            self.sweep();
        }
        self.leases.extend_from_slice(leases);
    }

    /// A new leader lacks the progress of the running jobs.
    pub(super) fn repeat_progress(&self) {
        self.leases.iter().for_each(|it| it.send_progress());
    }

    /// Starts the epoch of a `Consume` of `consume_bytes`, and returns what follows that body.
    pub(super) fn next_epoch(
        &mut self,
        resume: Resume,
        consume_bytes: usize,
    ) -> Option<Resumption> {
        match self.origin.epoch.checked_add(1) {
            Some(epoch) if self.origin.worker != 0 => self.origin.epoch = epoch,
            Some(_) | None => self.start_worker(),
        }
        self.origin.has_resume = resume != Resume::Off;
        let Resume::On { frame_bytes_max } = resume else {
            return None;
        };
        self.sweep();
        let resumption = self.resumption();
        let frame_bytes = HEADER_BYTES + consume_bytes + resumption.size();
        if self.leases.len() <= Resumption::HELD_MAX && frame_bytes <= frame_bytes_max as usize {
            return Some(resumption);
        }
        // The broker would take a delivery that a shortened list lacks for unsent.
        self.start_worker();
        Some(self.resumption())
    }

    fn resumption(&self) -> Resumption {
        Resumption {
            worker: self.origin.worker,
            epoch: self.origin.epoch,
            held: self.leases.iter().map(|it| it.to_held()).collect(),
        }
    }

    fn start_worker(&mut self) {
        let bytes = generate(&SystemRandom::new());
        let worker = bytes.map_or_else(|_failed| random(), |it| u64::from_ne_bytes(it.expose()));
        self.origin.worker = worker.max(1);
        self.origin.epoch = 1;
        self.leases.clear();
    }

    fn sweep(&mut self) {
        let is_abandoned = |lease: &Arc<Lease>| Arc::strong_count(lease) == 1;
        self.leases.retain(|it| !it.is_ended());
        let abandoned = self.leases.iter().filter(|it| is_abandoned(it)).count();
        let mut surplus = 0..abandoned.saturating_sub(ABANDONED_MAX);
        self.leases
            .retain(|it| !is_abandoned(it) || surplus.next().is_none());
        self.sweep_len = SWEEP_LEN_MIN.max(2 * self.leases.len());
    }
}
