//! API key handling as in `server`: bootstraps the configured key and passes the key table to
//! sessions.

use core::fmt;
use core::sync::atomic::{AtomicU64, Ordering};
use std::sync::Arc;

use tanda_model::{AdminReply, AdminRequest, ApiKeyHash, ConnId, Event, Millis, ReplyTo, Request};
use tanda_node::{Node, OpenError};
use tanda_session::fila::Authentication;
use tanda_session::secret::Entropy;

use super::{Host, Process};
use crate::Canary;
use crate::disk::SimDisk;
use crate::random::Random;

/// The configured root key.
pub(crate) const ROOT_SECRET: &str = "the configured key of the simulator";

/// The reply address of the bootstrap request, which has no connection.
const NOBODY: ReplyTo = ReplyTo {
    conn: ConnId(0),
    token: 0,
};

/// An error starting the process.
#[derive(Debug)]
pub(crate) enum StartError {
    Open(OpenError),
    Member(tanda_cluster::OpenError),
    /// The configured key could not be stored.
    Keys,
}

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Open(error) => error.fmt(f),
            Self::Member(error) => error.fmt(f),
            Self::Keys => f.write_str("the configured key could not be stored"),
        }
    }
}

/// Seeded entropy for secrets.
#[derive(Debug)]
pub(super) struct SimEntropy(AtomicU64);

impl SimEntropy {
    pub(super) fn new(random: &mut Random, host: usize) -> Self {
        Self(AtomicU64::new(random.draw() ^ (host as u64) << 32))
    }
}

impl Entropy for SimEntropy {
    fn draw(&self) -> Option<[u8; 32]> {
        let count = self.0.fetch_add(1, Ordering::Relaxed);
        let mut random = Random::stream(count, "secret");
        let mut bits = [0; 32];
        for part in bits.as_chunks_mut::<8>().0 {
            part.copy_from_slice(&random.draw().to_be_bytes());
        }
        Some(bits)
    }
}

pub(crate) fn bootstrap_request() -> AdminRequest {
    let hash = ApiKeyHash::of(ROOT_SECRET.as_bytes());
    AdminRequest::Bootstrap { hash }
}

/// Creates the configured key unless it exists.
pub(super) fn bootstrap(node: &mut Node<SimDisk>) -> Result<(), StartError> {
    let now = node.clock_floor();
    let (reply, request) = (NOBODY, bootstrap_request());
    node.handle(now, Request::Admin { reply, request });
    while let Some(job) = node.take_flush() {
        let outcome = job.run();
        node.on_flushed(now, outcome);
    }
    let mut released = Vec::new();
    node.drain_released(&mut released);
    let is_made = |(_, event): &_| {
        matches!(event, Event::Admin { reply, .. }
            if matches!(**reply, AdminReply::Bootstrapped(Ok(_))))
    };
    if released.iter().any(is_made) {
        return Ok(());
    }
    Err(StartError::Keys)
}

impl Host {
    /// Whether clients must present a key.
    pub(crate) fn requires_keys(&self) -> bool {
        self.session_config.authentication == Authentication::On
    }

    /// Passes the newest view of the cluster and key table to a session that lacks them. Must
    /// precede anything that a change may forbid.
    pub(super) fn sync_keys(&mut self, number: u64, now: Millis) -> bool {
        if self.paused_until.is_some() {
            return false;
        }
        let has_news = self.sync_view(number, now) | self.sync_table(number, now);
        self.check_lease(number, now);
        has_news
    }

    pub(super) fn check_lease(&mut self, number: u64, now: Millis) {
        if let Some(Process::Member(member)) = &self.process
            && let Some(conn) = self.conns.get_mut(&number)
        {
            if !conn
                .lease_guard
                .check(now, &member.lease(), &mut *conn.session)
            {
                conn.is_cut_off = true;
                conn.is_given_up = true;
            }
            self.pump(number);
        }
    }

    fn sync_view(&mut self, number: u64, now: Millis) -> bool {
        let (Some(Process::Member(member)), Some(conn)) =
            (&self.process, self.conns.get_mut(&number))
        else {
            return false;
        };
        let view = member.view();
        if conn.view.as_ref().is_some_and(|it| Arc::ptr_eq(it, view)) {
            return false;
        }
        conn.view = Some(Arc::clone(view));
        conn.session.on_cluster(now, view);
        self.pump(number);
        true
    }

    fn sync_table(&mut self, number: u64, now: Millis) -> bool {
        if !self.requires_keys() {
            return false;
        }
        let (Some(process), Some(conn)) = (&self.process, self.conns.get_mut(&number)) else {
            return false;
        };
        let keys = process.keys();
        let knows = |known: &Arc<_>| Arc::ptr_eq(known, keys) || self.canary == Canary::StaleKeys;
        if conn.keys.as_ref().is_some_and(knows) {
            return false;
        }
        conn.keys = Some(Arc::clone(keys));
        conn.session.on_keys(now, keys);
        self.pump(number);
        true
    }

    /// Wakes up to `most` sessions whose key table is stale.
    pub(crate) fn wake_for_keys(&mut self, most: usize, now: Millis) -> usize {
        let now = self.clock.local(now);
        let numbers: Vec<u64> = self.conns.keys().copied().collect();
        let told = numbers
            .into_iter()
            .filter(|number| self.sync_keys(*number, now));
        told.take(most).count()
    }
}
