//! `ledger`: each queue's counts add up, and a request or a confirmed setting explains each entry.

use core::ops::RangeInclusive;

use tanda_model::DepartureReason as Reason;
use tanda_model::manage::browse::MessageState;
use tanda_model::settings::Setting;

use super::observation::{Observation, QueueState};
use super::script::{Action, Step, Verdict};
use super::topology::{Route, SHORT_MS};
use crate::failure::{Check, ensure};

const NAME: &str = "ledger";

/// What one step did to one queue.
pub(super) struct Change<'a> {
    pub(super) name: &'a str,
    pub(super) route: Route,
    pub(super) step: &'a Step,
    pub(super) seen: &'a Observation,
    pub(super) before: &'a QueueState,
    pub(super) after: &'a QueueState,
}

impl Change<'_> {
    pub(super) fn check(&self) -> Check {
        let (name, before, after) = (self.name, &self.before.ledger, &self.after.ledger);
        let length = self.after.messages.len() as u64;
        ensure(
            after.arrived == length + after.departed_total(),
            NAME,
            || format!("{name} has {length} messages, but {after:?}"),
        )?;
        let confirms = &self.seen.replies.confirms;
        let nacks = self.own(confirms.iter().filter(|it| !it.1).count() as u64);
        let is_publish = matches!(self.step.action, Action::Publish { .. });
        let repeats_max = self.own(confirms.len() as u64 * u64::from(is_publish));
        self.expect(
            "duplicates",
            [before.duplicates, after.duplicates],
            0..=repeats_max,
        )?;
        self.expect("refused", [before.refused, after.refused], nacks..=nacks)?;
        ensure(
            nacks == 0 || self.seen.confirmed.may_refuse(name),
            NAME,
            || format!("{name} refuses {nacks} publishes, which no setting explains"),
        )?;
        for &reason in Reason::ALL {
            let counts = [before, after].map(|it| it.departed(reason));
            self.expect(reason.name(), counts, self.explained(reason))?;
        }
        let unleased = self
            .before
            .messages
            .iter()
            .filter(|it| it.state != MessageState::Leased);
        ensure(
            self.departed(Reason::Purged) <= unleased.count() as u64,
            NAME,
            || format!("the purge of {name} took messages that a consumer had received"),
        )
    }

    pub(super) fn departed(&self, reason: Reason) -> u64 {
        self.after
            .ledger
            .departed(reason)
            .saturating_sub(self.before.ledger.departed(reason))
    }

    fn expect(
        &self,
        entry: &str,
        [before, after]: [u64; 2],
        explained: RangeInclusive<u64>,
    ) -> Check {
        let is_explained = after
            .checked_sub(before)
            .is_some_and(|it| explained.contains(&it));
        ensure(is_explained, NAME, || {
            let name = self.name;
            format!("'{entry}' of {name} went from {before} to {after}, not up by {explained:?}")
        })
    }

    /// A count from the step's replies, if the step was about this queue.
    fn own(&self, count: u64) -> u64 {
        if self.step.queue == self.name {
            count
        } else {
            0
        }
    }

    /// How many messages may have left for this reason.
    fn explained(&self, reason: Reason) -> RangeInclusive<u64> {
        let (name, replies, settings) = (self.name, &self.seen.replies, &self.seen.confirmed);
        let exactly = |count| self.own(count)..=self.own(count);
        let settled =
            |verdict| self.own(replies.settled.iter().filter(|it| it.1 == verdict).count() as u64);
        let any_if = |condition| if condition { u64::MAX } else { 0 };
        let may_be = |setting, value| settings.may_be(name, setting, value);

        let rejected = settled(Verdict::Reject);
        let requeued = settled(Verdict::Requeue);
        let expired = any_if(
            settings
                .values(name, Setting::MessageTtl)
                .any(|it| *it == SHORT_MS.into()),
        );
        let evicted = any_if(settings.is_limited(name) && settings.may_evict(name));
        let diverts = settings
            .values(name, Setting::Overflow)
            .any(|it| it.as_text() == Some("reject-publish-dlx"));
        let refused = any_if(settings.is_limited(name) && diverts);

        let has_target = self.route != Route::None;
        // A letter that was waiting may have died under earlier settings.
        let waiting = self.before.waiting_letters().count() as u64;
        let sent = |count: u64| 0..=count.saturating_add(waiting).min(any_if(has_target));
        let takes_all = has_target
            && !settings.has(name, Setting::DeadLetterOn)
            && self.route != Route::Automatic;
        let drops = any_if(!has_target || !takes_all && may_be(Setting::DeadLetterOn, "failure"));
        match reason {
            Reason::Acknowledged => exactly(settled(Verdict::Ack) + settled(Verdict::Republish)),
            Reason::Purged => exactly(replies.purged),
            Reason::Cancelled => exactly(replies.removed),
            Reason::Redriven => exactly(replies.redriven),
            // Only a publish replaces messages, and the latest one stays.
            Reason::Replaced if settings.has(name, Setting::Debounce) => {
                let published = self.own(replies.confirms.iter().filter(|it| it.1).count() as u64);
                let waiting =
                    self.before.messages.iter().filter(|it| {
                        matches!(it.state, MessageState::Delayed | MessageState::Behind)
                    });
                0..=published
                    .checked_sub(1)
                    .map_or(0, |it| it + waiting.count() as u64)
            }
            Reason::DeadLetteredRejected => sent(rejected + requeued),
            Reason::DeadLetteredDeliveryLimit => sent(requeued),
            Reason::DeadLetteredExpired => sent(expired),
            Reason::DeadLetteredOverflow => sent(evicted.max(refused)),
            Reason::DroppedRejected if !has_target => rejected..=rejected + requeued,
            Reason::DroppedDeliveryLimit if !has_target => 0..=requeued,
            Reason::DroppedExpired => 0..=expired.min(drops),
            Reason::DroppedOverflow => 0..=evicted.min(drops),
            Reason::DeadLetterDropped if may_be(Setting::DeadLetterStrategy, "at-most-once") => {
                sent(u64::MAX)
            }
            // A message that the queue has refused does not wait for a target.
            Reason::DeadLetterDropped => {
                0..=refused.min(self.after.ledger.arrived - self.before.ledger.arrived)
            }
            Reason::DroppedRejected
            | Reason::DroppedDeliveryLimit
            | Reason::Replaced
            | Reason::DeliveredNoAck
            | Reason::LateDuplicate
            | Reason::NotRecovered
            | Reason::QueueDeleted
            | Reason::QueueExpired
            | Reason::Other => 0..=0,
        }
    }
}
