//! One connection's share of the quotas of its virtual host and its user or API key.

use std::sync::Arc;

use tanda_model::{
    Limit, Millis, PublishError, PublishItem, PublishTarget, QuotaExceeded, Subject,
};

use super::ledger::{AdmissionError, Allowance, Ledger, RateRefusal, Share};

/// How often a paused publisher checks whether its limit has changed.
const RECHECK_MS: u64 = 250;

/// Without a ledger, nothing is counted or limited.
#[derive(Debug, Default)]
pub(crate) struct Admission {
    ledger: Option<Arc<Ledger>>,
    /// The virtual host, then the principal if there is one. Empty unless the connection counts.
    subjects: Vec<Subject>,
    channels: u64,
    /// The version of the ledger that `is_paced` is from.
    version: Option<u64>,
    is_paced: bool,
    /// Reserved messages, which may be published from `ready_at` on.
    reserved: u64,
    ready_at: Millis,
    /// The size of the last reservation since the input was last used up.
    streak: u64,
}

/// Whether the next message may be published.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Pace {
    Now,
    /// Ask again at this time.
    Wait(Millis),
    /// A rate is zero.
    Never(QuotaExceeded),
}

impl Admission {
    pub(crate) fn attach(&mut self, ledger: &Arc<Ledger>) {
        self.ledger = Some(Arc::clone(ledger));
    }

    pub(crate) fn vhost_count(&self) -> usize {
        self.ledger.as_ref().map_or(1, |it| it.vhost_count())
    }

    /// Counts the connection, or moves it and its channels to another principal.
    ///
    /// # Errors
    /// A limit is reached, and nothing has changed.
    pub(crate) fn admit(
        &mut self,
        vhost: &str,
        principal: Option<Subject>,
    ) -> Result<(), AdmissionError> {
        let Some(ledger) = &self.ledger else {
            return Ok(());
        };
        let new = [Some(Subject::Vhost(vhost.into())), principal];
        let new: Vec<_> = new.into_iter().flatten().collect();
        let only_in = |one: &[Subject], other: &[Subject]| -> Vec<Subject> {
            let rest = one.iter().filter(|it| !other.contains(it));
            rest.cloned().collect()
        };
        ledger.acquire(&only_in(&new, &self.subjects), self.share())?;
        ledger.release(&only_in(&self.subjects, &new), self.share());
        (self.subjects, self.version) = (new, None);
        Ok(())
    }

    /// Stops counting the connection and its channels.
    pub(crate) fn release(&mut self) {
        if let Some(ledger) = self.ledger.as_ref().filter(|_| !self.subjects.is_empty()) {
            ledger.release(&core::mem::take(&mut self.subjects), self.share());
        }
    }

    /// Counts one more channel.
    ///
    /// # Errors
    /// A limit is reached.
    pub(crate) fn open_channel(&mut self) -> Result<(), AdmissionError> {
        if let Some(ledger) = &self.ledger {
            ledger.acquire(&self.subjects, Share::CHANNEL)?;
        }
        self.channels += 1;
        Ok(())
    }

    pub(crate) fn close_channel(&mut self) {
        if let Some(ledger) = &self.ledger {
            ledger.release(&self.subjects, Share::CHANNEL);
        }
        self.channels -= 1;
    }

    /// Follows a change of the limits. Call once for each batch of input.
    #[inline]
    pub(crate) fn refresh(&mut self) {
        if let Some(ledger) = &self.ledger
            && self.version != Some(ledger.version())
        {
            self.version = Some(ledger.version());
            self.is_paced = ledger.limits_rate(&self.subjects);
            self.reserved = 0;
        }
    }

    /// Whether a rate limit applied at the last [`Self::refresh`].
    #[inline]
    pub(crate) const fn is_paced(&self) -> bool {
        self.is_paced
    }

    /// Spends one message of a publisher that can be paused.
    pub(crate) fn pace(&mut self, now: Millis) -> Pace {
        if self.reserved == 0
            && let Some(ledger) = &self.ledger
        {
            // Reservations start small, so that an occasional publisher holds none unused.
            match ledger.reserve(&self.subjects, now, (self.streak * 2).max(1)) {
                Ok(reservation) => (self.reserved, self.ready_at) = reservation,
                Err(error) => return Pace::Never(error),
            }
            self.streak = self.reserved;
        }
        if now < self.ready_at {
            return Pace::Wait(self.ready_at.min(now.after_ms(RECHECK_MS)));
        }
        self.reserved = self.reserved.saturating_sub(1);
        Pace::Now
    }

    /// Call when no complete frame is left.
    pub(crate) const fn on_input_used(&mut self) {
        self.streak = 0;
    }

    /// Applies the rate to a batch from a publisher that retries. The messages over the rate are
    /// marked as refused, and the result says why.
    ///
    /// # Errors
    /// No message is admitted, and none is marked.
    #[inline]
    pub(crate) fn limit(
        &mut self,
        now: Millis,
        items: &mut [PublishItem],
    ) -> Result<Option<RateRefusal>, RateRefusal> {
        self.refresh();
        let Some(ledger) = self.ledger.as_ref().filter(|_| self.is_paced) else {
            return Ok(None);
        };
        let is_valid = |it: &PublishItem| !matches!(it.target, PublishTarget::Refused(_));
        let wanted = items.iter().filter(|it| is_valid(it)).count();
        let Allowance { count, refusal } = ledger.take(&self.subjects, now, wanted as u64);
        if count == 0
            && let Some(refusal) = refusal
        {
            return Err(refusal);
        }
        let admitted = usize::try_from(count).unwrap_or(wanted);
        for item in items.iter_mut().filter(|it| is_valid(it)).skip(admitted) {
            item.target = PublishTarget::Refused(PublishError::Limited(Limit::PublishRate));
        }
        Ok(refusal)
    }

    const fn share(&self) -> Share {
        Share {
            connections: 1,
            channels: self.channels,
        }
    }
}

impl Drop for Admission {
    fn drop(&mut self) {
        self.release();
    }
}
