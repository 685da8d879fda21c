//! No sliding window of a throttle has more deliveries than its limit, across consumers, queues
//! that share it and restarts. Redeliveries count.
//!
//! Checked on lease times: a delivery reserves capacity when it is leased, and is charged when it
//! is sent.

use tanda_wire::fila::delivery::DeliveryMessage;

use crate::Situation;
use crate::failure::{Check, ensure};
use crate::history::throttle_owners::Handover;
use crate::history::{GROUP_HEADER, History, main_of};

pub(crate) const NAME: &str = "throttles hold in every window";

pub(crate) fn on_delivery(history: &mut History, message: &DeliveryMessage<'_>) -> Check {
    let (name, is_dead_letter) = main_of(message.queue);
    let Some(throttle) = history.queue(name)?.throttle.clone() else {
        return Ok(());
    };
    // The draining consumer does not declare slow throttles.
    if is_dead_letter || (history.is_draining && !throttle.is_quick()) {
        return Ok(());
    }
    let key = if throttle.by_key {
        message.fairness_key
    } else {
        ""
    };
    let key = match message.headers.find(GROUP_HEADER) {
        _ if !throttle.by_header => key.to_owned(),
        Some(group) => format!("{key} {group:?}"),
        None => String::new(),
    };
    let bucket = (throttle.name.clone(), key.clone());
    let leased_at = message.meta.leased_at_ms;
    let leases = history.throttled.entry(bucket).or_default();
    // Deliveries arrive out of lease order.
    let position = leases.partition_point(|at| *at <= leased_at);
    leases.insert(position, leased_at);
    let limit = usize::try_from(throttle.deliveries).unwrap_or(usize::MAX);
    let from = position.saturating_sub(limit);
    let around = leases.get(from..).unwrap_or_default();
    if let Some(first) = around.first().filter(|_| position >= limit) {
        // The delivery that this one had to wait for still counted at the handover.
        let span = first + 1..leased_at.min(first + throttle.window_ms);
        for (kind, situation) in [
            (Handover::Delegation, Situation::ThrottleDelegated),
            (Handover::Recall, Situation::ThrottleRecalled),
        ] {
            let is_reached = history.leaders.throttles.has(&throttle.name, kind, &span);
            history.checks.note(situation, is_reached);
        }
    }
    let of_window = around.windows(limit + 1).find(|window| {
        let (first, last) = (window.first(), window.last());
        first
            .zip(last)
            .is_some_and(|(a, b)| b - a < throttle.window_ms)
    });
    ensure(of_window.is_none(), NAME, || {
        format!("{throttle:?}, key {key:?}: leased at {of_window:?}")
    })
}
