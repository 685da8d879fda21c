//! An operator that changes the quota of the virtual host through the HTTP API.
//!
//! The publish rate is low enough to pause and refuse publishers. The other limits are too high to
//! be reached, so they only make the broker count and check.

use tanda_model::manage::quotas::ChangeQuota;
use tanda_model::{AdminCall, AdminRequest, Resource};

use crate::host::quotas::subject;
use crate::random::Random;

/// One HTTP step in this many changes the quota.
const CHANGE_OF: u64 = 8;
const UNREACHABLE: i64 = 1 << 40;

pub(super) struct QuotaOperator {
    random: Random,
    is_active: bool,
    /// The `max-queues` of the last request. It grows with each, so it identifies the change.
    sent: i64,
    /// The `max-queues` of the last confirmed request.
    pub(super) confirmed: Option<i64>,
    /// The `max-queues` of the first request that a leader may still execute at any time.
    delayed: Option<i64>,
}

impl QuotaOperator {
    pub(super) fn new(seed: u64) -> Self {
        let mut random = Random::stream(seed, "quotas");
        Self {
            is_active: random.one_in(3),
            random,
            sent: UNREACHABLE,
            confirmed: None,
            delayed: None,
        }
    }

    /// Sometimes passes a change to `send`, and returns whether that accepted it.
    pub(super) fn step(&mut self, send: impl FnOnce(AdminRequest) -> bool) -> bool {
        let random = &mut self.random;
        if !self.is_active || !random.one_in(CHANGE_OF) {
            return false;
        }
        let changes = Resource::ALL.map(|resource| {
            let value = match resource {
                Resource::Queues => Some(self.sent + 1),
                _ if random.one_in(3) => None,
                Resource::PublishRate => random.pick(&[20, 200, 2_000]).copied(),
                Resource::Connections | Resource::Channels | Resource::StoredBytes => {
                    Some(UNREACHABLE)
                }
            };
            (resource, value)
        });
        let (subject, changes) = (subject(), changes.into());
        let is_sent = send(ChangeQuota { subject, changes }.into_request());
        self.sent += i64::from(is_sent);
        is_sent
    }

    /// A node of a cluster does not know the outcome of the last HTTP request.
    pub(super) fn on_unknown(&mut self) {
        self.delayed.get_or_insert(self.sent);
    }

    pub(super) fn on_confirmed(&mut self) {
        self.confirmed = self.delayed.or(Some(self.sent));
    }
}
