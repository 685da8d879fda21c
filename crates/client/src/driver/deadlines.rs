//! The request timeout. Periodic checks age the pending requests, so a request needs no timer.

use std::collections::HashMap;

use super::Loss;

const CHECKS_PER_TIMEOUT: u64 = 16;

#[derive(Debug, Clone, Copy)]
pub(crate) struct PendingRequest {
    pub(crate) id: u64,
    /// How long the request asks the server to wait.
    pub(crate) wait_ms: u64,
}

impl PendingRequest {
    pub(crate) const fn immediate(id: u64) -> Self {
        Self { id, wait_ms: 0 }
    }
}

#[derive(Debug, Default)]
pub(super) struct Deadlines {
    /// Zero disables the timeout.
    timeout_ms: u64,
    /// `None` while the connection is idle.
    pub(super) check_at_ms: Option<u64>,
    /// By request ID.
    ages_ms: HashMap<u64, u64>,
    /// A large transfer has advanced since the last check, so the link explains the delay.
    is_transferring: bool,
}

impl Deadlines {
    pub(super) fn new(timeout_ms: u64) -> Self {
        Self {
            timeout_ms,
            ..Self::default()
        }
    }

    /// Schedules a check, unless one is pending.
    pub(super) const fn schedule(&mut self, now_ms: u64) {
        if self.timeout_ms > 0 && self.check_at_ms.is_none() {
            self.check_at_ms = Some(now_ms + self.interval_ms());
        }
    }

    pub(super) const fn on_transfer(&mut self) {
        self.is_transferring = true;
    }

    /// Fails if a request has waited for too long.
    pub(super) fn check(&mut self, now_ms: u64, pending: &[PendingRequest]) -> Result<(), Loss> {
        let before = std::mem::replace(self, Self::new(self.timeout_ms));
        let passed_ms = if before.is_transferring {
            0
        } else {
            self.interval_ms()
        };
        for request in pending {
            let age_ms = before
                .ages_ms
                .get(&request.id)
                .map_or(0, |it| it + passed_ms);
            let limit_ms = self.timeout_ms.saturating_add(request.wait_ms);
            if age_ms >= limit_ms {
                return Err(Loss::new(format_args!(
                    "the server did not answer within {limit_ms} ms (request_timeout)"
                )));
            }
            self.ages_ms.insert(request.id, age_ms);
            self.schedule(now_ms);
        }
        Ok(())
    }

    const fn interval_ms(&self) -> u64 {
        self.timeout_ms.div_ceil(CHECKS_PER_TIMEOUT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_expires_after_the_timeout_its_own_wait_and_any_transfer() {
        for (timeout_ms, wait_ms, transfer_ms, expected) in [
            (16, 0, 0, Some(17)),
            (16, 100, 0, Some(117)),
            (16, 0, 50, Some(66)),
            (0, 0, 0, None),
        ] {
            let mut deadlines = Deadlines::new(timeout_ms);
            deadlines.schedule(0);
            let pending = [PendingRequest { id: 1, wait_ms }];
            let expiry = (0..200).find(|&now_ms| {
                if now_ms <= transfer_ms {
                    deadlines.on_transfer();
                }
                deadlines.check_at_ms == Some(now_ms) && deadlines.check(now_ms, &pending).is_err()
            });
            assert_eq!(expiry, expected);
        }
    }

    #[test]
    fn answered_requests_never_expire_and_an_idle_connection_has_no_checks() {
        let mut deadlines = Deadlines::new(16);
        for id in 0..100 {
            deadlines
                .check(id, &[id, id + 1].map(PendingRequest::immediate))
                .unwrap();
        }
        deadlines.check(100, &[]).unwrap();
        assert_eq!(deadlines.check_at_ms, None);
    }
}
