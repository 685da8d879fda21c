//! While a consumer has credit, only a pause, a limit or a throttle holds a ready message back.

use tanda_model::manage::browse::MessageState;
use tanda_model::settings::{Setting, SettingValue};

use crate::coverage::{CheckCounter, Skippable};
use crate::failure::{Check, ensure};
use crate::history::settings::number;
use crate::settings::Listing;

pub(crate) const NAME: &str = "a free slot is used";

/// The queue has a consumer with unlimited credit. `settings_last` checks the listed controls.
pub(crate) fn when_idle(checks: &CheckCounter, listing: &Listing) -> Check {
    let with_state = |state| listing.messages.iter().filter(move |it| it.state == state);
    let is_closed = |key: Option<&str>, setting| {
        let controls = listing.controls_of(key);
        let limit = controls
            .limit
            .map(u64::from)
            .or_else(|| number(listing.effective(setting)?));
        let leases = with_state(MessageState::Leased)
            .filter(|it| key.is_none_or(|key| key == it.fairness_key));
        controls.pause.is_some_and(|it| it.remaining_ms != Some(0))
            || limit.is_some_and(|it| leases.count() as u64 >= it)
    };
    let is_throttled = listing.effective(Setting::Throttles).is_some();
    // A new single active consumer waits for the leases of the previous one.
    let may_hand_over = listing.effective(Setting::SingleActiveConsumer)
        == Some(&SettingValue::Flag(true))
        && with_state(MessageState::Leased).next().is_some();
    for message in with_state(MessageState::Ready) {
        let may_wait = checks.skips(Skippable::JOBS_FREE_SLOTS, is_throttled || may_hand_over)
            || is_closed(None, Setting::MaxInFlight)
            || is_closed(Some(&message.fairness_key), Setting::MaxInFlightPerKey);
        ensure(may_wait, NAME, || {
            format!(
                "{:?} does not deliver {message:?} under {:?}",
                listing.queue, listing.controls
            )
        })?;
    }
    Ok(())
}
