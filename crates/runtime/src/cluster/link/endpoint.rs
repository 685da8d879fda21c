//! What the links to one address share: the look-ups of its name, and their observations.

use std::{collections::BTreeMap, mem, net::SocketAddr, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tanda_model::LinkReport;
use tokio::{
    net::lookup_host,
    sync::Notify,
    time::{Instant, timeout_at},
};

use super::{failure::Failure, resolution::Resolution};

/// A fault that no link has observed for this long is no longer reported.
const FAULT_LIFETIME: Duration = Duration::from_secs(5);
/// An address is forgotten after this long without a link. A member's address always has one.
const FORGET_AFTER: Duration = Duration::from_secs(60);

/// The addresses that this node has dialed lately.
#[derive(Debug, Default)]
pub(super) struct Endpoints(Mutex<BTreeMap<Arc<str>, Arc<Endpoint>>>);

#[derive(Debug)]
pub(super) struct Endpoint {
    address: Arc<str>,
    pub(super) state: Mutex<EndpointState>,
    looked_up: Notify,
}

#[derive(Debug)]
pub(super) struct EndpointState {
    pub(super) resolution: Resolution,
    /// When a link last dialed the address, or heard from it.
    pub(super) used_at: Instant,
    /// When the wrong node answered, unless a later attempt had another outcome.
    pub(super) wrong_peer_at: Option<Instant>,
    /// Since the last report.
    segments: Segments,
}

/// Counts of TCP segments with data.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Segments {
    pub(super) sent: u32,
    pub(super) lost: u32,
}

impl Endpoints {
    pub(super) fn of(&self, address: &Arc<str>) -> Arc<Endpoint> {
        let mut all = self.0.lock();
        Arc::clone(all.entry(Arc::clone(address)).or_insert_with(|| {
            Arc::new(Endpoint {
                address: Arc::clone(address),
                state: Mutex::new(EndpointState::new(Instant::now())),
                looked_up: Notify::new(),
            })
        }))
    }

    /// Forgets unused addresses, and starts the look-ups that are due.
    pub(super) fn refresh(&self, now: Instant) {
        self.0.lock().retain(|_, it| {
            if it.state.lock().is_refresh_due(now) {
                it.look_up();
            }
            Arc::strong_count(it) > 1 || now < it.state.lock().used_at + FORGET_AFTER
        });
    }

    pub(super) fn take_reports(&self, now: Instant) -> Vec<(Arc<str>, LinkReport)> {
        let report =
            |it: &Arc<Endpoint>| (Arc::clone(&it.address), it.state.lock().take_report(now));
        self.0.lock().values().map(report).collect()
    }
}

impl Endpoint {
    /// The IP addresses to try. Each call looks the name up, because a restarted node may have
    /// another IP address.
    pub(super) async fn resolve(self: &Arc<Self>) -> Result<Vec<SocketAddr>, Failure> {
        let looked_up = self.looked_up.notified();
        self.look_up();
        let deadline = self.state.lock().resolution.deadline();
        if let Some(deadline) = deadline {
            drop(timeout_at(deadline, looked_up).await);
        }
        let now = Instant::now();
        let mut state = self.state.lock();
        state.used_at = now;
        let candidates = state.resolution.candidates(now);
        match state.resolution.problem(now) {
            Some(problem) if candidates.is_empty() => Err(Failure::Unresolved(problem.to_owned())),
            Some(_) | None => Ok(candidates),
        }
    }

    fn look_up(self: &Arc<Self>) {
        let now = Instant::now();
        if let Ok(addr) = self.address.parse() {
            return self.state.lock().resolution.on_lookup(now, Ok(vec![addr]));
        }
        if !self.state.lock().resolution.begin_lookup(now) {
            return;
        }
        let it = Arc::clone(self);
        tokio::spawn(async move {
            let outcome = lookup_host(&*it.address).await;
            let outcome = outcome.map(Vec::from_iter).map_err(|it| it.to_string());
            (it.state.lock().resolution).on_lookup(Instant::now(), outcome);
            it.looked_up.notify_waiters();
        });
    }
}

impl EndpointState {
    fn new(now: Instant) -> Self {
        Self {
            resolution: Resolution::default(),
            used_at: now,
            wrong_peer_at: None,
            segments: Segments::default(),
        }
    }

    pub(super) const fn on_segments(&mut self, more: Segments) {
        self.segments.sent = self.segments.sent.saturating_add(more.sent);
        self.segments.lost = self.segments.lost.saturating_add(more.lost);
    }

    fn is_used(&self, now: Instant) -> bool {
        now < self.used_at + FAULT_LIFETIME
    }

    fn is_refresh_due(&self, now: Instant) -> bool {
        self.is_used(now) && self.resolution.is_refresh_due(now)
    }

    fn take_report(&mut self, now: Instant) -> LinkReport {
        let segments = mem::take(&mut self.segments);
        LinkReport {
            is_name_unresolved: self.is_used(now) && self.resolution.problem(now).is_some(),
            is_wrong_peer: (self.wrong_peer_at).is_some_and(|at| now < at + FAULT_LIFETIME),
            segments_sent: segments.sent,
            segments_lost: segments.lost,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_report_of_an_unused_address_clears_before_the_address_is_forgotten() {
        let endpoints = Endpoints::default();
        let address = Arc::from("127.0.0.1:1");
        let now = endpoints.of(&address).state.lock().used_at;
        for _connection in 0..2 {
            let endpoint = endpoints.of(&address);
            let mut state = endpoint.state.lock();
            state.on_segments(Segments { sent: 10, lost: 1 });
            state.wrong_peer_at = Some(now);
            state.resolution.on_lookup(now, Err("down".to_owned()));
        }
        let faulty = LinkReport {
            is_name_unresolved: true,
            is_wrong_peer: true,
            segments_sent: 20,
            segments_lost: 2,
        };
        assert_eq!(endpoints.take_reports(now)[0].1, faulty);
        endpoints.refresh(now + FAULT_LIFETIME);
        let reports = endpoints.take_reports(now + FAULT_LIFETIME);
        assert_eq!(reports, [(address, LinkReport::default())]);
        endpoints.refresh(now + FORGET_AFTER);
        assert_eq!(endpoints.take_reports(now + FORGET_AFTER), []);
    }

    #[test]
    fn a_failed_lookup_is_repeated_without_a_redial() {
        let now = Instant::now();
        let endpoints = Endpoints::default();
        let endpoint = endpoints.of(&"127.0.0.1:1".into());
        (endpoint.state.lock().resolution).on_lookup(now, Err("down".to_owned()));
        endpoints.refresh(now);
        assert_eq!(endpoints.take_reports(now)[0].1, LinkReport::default());
    }
}
