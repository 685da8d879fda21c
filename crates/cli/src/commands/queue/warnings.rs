//! Warns of settings that the broker has accepted, but that may not work as they were meant.

use serde_json::Value;
use tanda_api::{
    queue::ThrottleLimit,
    settings::Settings,
    throttle::{ScopedThrottle, ThrottleList, ThrottleState},
};
use tanda_text::{durations, grouped};

use crate::{
    args::settings::{Given, Setting},
    connect::{HttpClient, decode, queue_path, segment},
    failure::Failure,
    resources::effective_settings::Effective,
    text::note,
};

/// `queue` has the settings after the change.
pub(super) async fn warn(api: &HttpClient, given: &Given, queue: Settings) {
    warn_of_missing_target(api, given, &queue.vhost).await;
    warn_of_shared_throttles(api, given, &queue.vhost).await;
    Effective(queue).warn(given);
}

/// The broker accepts any name, because the target may be created later.
async fn warn_of_missing_target(api: &HttpClient, given: &Given, vhost: &str) {
    if let Some(name) = given.get(&Setting::DeadLetterQueue).and_then(Value::as_str)
        && matches!(api.exists(&queue_path(Some(vhost), name)).await, Ok(false))
    {
        note(format_args!(
            "warning: the dead-letter queue {name:?} does not exist; create it"
        ));
    }
}

/// A raised limit has no effect while another declaration of the throttle has a lower one, and
/// a declaration with another key or unit has its own buckets.
async fn warn_of_shared_throttles(api: &HttpClient, given: &Given, vhost: &str) {
    let vhost = segment(vhost);
    let all = given.get(&Setting::Throttles).and_then(Value::as_array);
    for own in all.into_iter().flatten() {
        let name = own.get("name").and_then(Value::as_str).unwrap_or_default();
        let path = format!("/api/tanda/throttles/{}?vhost={vhost}", segment(name));
        // A client without monitoring access may not know of other queues.
        let Ok(state) = api
            .read(&path)
            .await
            .and_then(|it| decode::<ThrottleState>(&it))
        else {
            continue;
        };
        if has_conflict(api, &state.throttle).await.unwrap_or(false) {
            note(format_args!(
                "warning: the declarations of the throttle {name:?} differ in key or counts, \
                     and so do not share its limit; give them the same values or different names"
            ));
            continue;
        }
        let listed = own
            .get("limits")
            .and_then(Value::as_array)
            .into_iter()
            .flatten();
        let own: Vec<ThrottleLimit> = listed
            .chain([own])
            .filter_map(|it| decode(it).ok())
            .collect();
        for limit in state.throttle.throttle.limits {
            if !own.iter().any(|it| {
                it.max_deliveries <= limit.max_deliveries && it.window_ms >= limit.window_ms
            }) {
                note(format_args!(
                    "warning: the throttle {name:?} allows only {} in {}, because another \
                         queue, a policy or a consumer declares that; see `tanda throttle show`",
                    grouped(limit.max_deliveries),
                    durations::exact(limit.window_ms)
                ));
            }
        }
    }
}

/// The list has an entry for each key and unit with which a throttle is declared.
async fn has_conflict(api: &HttpClient, own: &ScopedThrottle) -> Result<bool, Failure> {
    let is_namesake =
        |it: &&ScopedThrottle| it.vhost == own.vhost && it.throttle.name == own.throttle.name;
    let mut query = Some(String::new());
    while let Some(it) = query {
        let path = format!("/api/tanda/throttles{it}");
        let page: ThrottleList = decode(&api.read(&path).await?)?;
        // A page never ends between namesakes.
        if let count @ 1.. = page.throttles.iter().filter(is_namesake).count() {
            return Ok(count > 1);
        }
        query = (page.next_cursor).map(|it| format!("?cursor={}", segment(&it)));
    }
    Ok(false)
}
