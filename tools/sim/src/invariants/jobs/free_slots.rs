//! While a consumer has credit, only a pause, a limit, a throttle or the cooldown of its own key
//! holds a ready message back.

use tanda_model::manage::browse::MessageState;
use tanda_model::settings::{Setting, SettingValue};

use crate::coverage::{CheckCounter, Skippable};
use crate::failure::{Check, ensure};
use crate::settings::Listing;

pub(crate) const NAME: &str = "a free slot is used";

/// The queue has a consumer with unlimited credit. `settings_last` checks the listed controls.
pub(crate) fn when_idle(checks: &CheckCounter, listing: &Listing) -> Check {
    let is_closed = |key| listing.free_slots(key).contains(&0);
    let is_throttled = listing.effective(Setting::Throttles).is_some();
    // A new single active consumer waits for the leases of the previous one.
    let may_hand_over = listing.effective(Setting::SingleActiveConsumer)
        == Some(&SettingValue::Flag(true))
        && listing.leases(None) > 0;
    for message in listing
        .messages
        .iter()
        .filter(|it| it.state == MessageState::Ready)
    {
        let may_wait = checks.skips(Skippable::JOBS_FREE_SLOTS, is_throttled || may_hand_over)
            || is_closed(None)
            || is_closed(Some(&message.fairness_key));
        ensure(may_wait, NAME, || {
            format!(
                "{:?} does not deliver {message:?} under {:?} and {:?}",
                listing.queue, listing.controls, listing.work
            )
        })?;
    }
    Ok(())
}
