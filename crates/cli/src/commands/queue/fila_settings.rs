//! Creates and updates queues over Fila, whose requests have fields for only some settings.

use std::time::Duration;

use serde_json::Value;
use tanda_api::{
    Field,
    queue::{CheckScripts, ScriptsChecked},
};
use tanda_client::{
    ErrorCode, PropertyKey, RequestError,
    admin::{Backoff, DeliveryDurability, Ordering, QueueChanges, QueueSettings, ScriptFailure},
};

use crate::{
    args::settings::{Given, Setting},
    connect::{Target, decode},
    failure::Failure,
    text::key_parts::{self, Purpose},
};

/// Sets a field that both requests have, or returns `None`.
macro_rules! set_common {
    ($request:ident, $setting:ident, $value:ident) => {{
        let number = if $value.is_null() {
            Some(0)
        } else {
            $value.as_u64()
        };
        let count = number.and_then(|it| u32::try_from(it).ok());
        let duration = number.map(Duration::from_millis);
        match ($setting, $value.as_str()) {
            (Setting::VisibilityTimeout, _) => $request.visibility_timeout(duration?),
            (Setting::DedupWindow, _) => $request.dedup_window(duration?),
            (Setting::ReclaimGrace, _) => $request.reclaim_grace(duration?),
            (Setting::RetryInitial, _) => $request.backoff_initial(duration?),
            (Setting::RetryMax, _) => $request.backoff_max(duration?),
            (Setting::MaxAttempts, _) => $request.max_attempts(count?),
            (Setting::ParkDeadLetterAfter, _) => $request.park_dead_letter_after(count?),
            (Setting::RetryBackoff, None) => $request.backoff(Backoff::ServerDefault),
            (Setting::RetryBackoff, Some("none")) => $request.backoff(Backoff::None),
            (Setting::RetryBackoff, Some("fixed")) => $request.backoff(Backoff::Fixed),
            (Setting::RetryBackoff, Some("exponential")) => $request.backoff(Backoff::Exponential),
            (Setting::Durability, Some("fast")) => {
                $request.delivery_durability(DeliveryDurability::Fast)
            }
            (Setting::Durability, Some("committed")) => {
                $request.delivery_durability(DeliveryDurability::Committed)
            }
            (Setting::OnEnqueue, Some(script)) => $request.on_enqueue(script),
            (Setting::OnFailure, Some(script)) => $request.on_failure(script),
            _ => return None,
        }
    }};
}

/// The error is a setting that the request cannot hold. The ordering flags have been checked.
pub(super) fn creation(name: &str, given: &Given) -> Result<QueueSettings, Setting> {
    let is_optional = given
        .get(&Setting::MissingOrderingKey)
        .is_some_and(|it| it == "unordered");
    let by_key = if is_optional {
        Ordering::ByKeyIfPresent
    } else {
        Ordering::ByKey
    };
    build(
        QueueSettings::new(name),
        given,
        |request, setting, value| {
            Some(match (setting, value.as_str()) {
                (Setting::Ordering, Some("queue")) => request.ordering(Ordering::WholeQueue),
                (Setting::OrderingKey, _) => request.ordering(by_key(key(value)?)),
                (Setting::DedupKey, _) => request.dedup_key(key(value)?),
                (Setting::ScriptFailure, Some("park")) => {
                    request.script_failure(ScriptFailure::Park)
                }
                (Setting::ScriptFailure, Some("reject"))
                | (Setting::QueueType, Some("fila"))
                | (Setting::Ordering | Setting::MissingOrderingKey, _) => request,
                _ => set_common!(request, setting, value),
            })
        },
    )
}

/// The error is a setting that the request cannot hold.
pub(super) fn changes(given: &Given) -> Result<QueueChanges, Setting> {
    build(QueueChanges::new(), given, |request, setting, value| {
        Some(match (setting, value) {
            (Setting::OnEnqueue, Value::Null) => request.remove_on_enqueue(),
            (Setting::OnFailure, Value::Null) => request.remove_on_failure(),
            _ => set_common!(request, setting, value),
        })
    })
}

fn build<T>(
    empty: T,
    given: &Given,
    set: impl Fn(T, Setting, &Value) -> Option<T>,
) -> Result<T, Setting> {
    given.iter().try_fold(empty, |request, (&setting, value)| {
        set(request, setting, value).ok_or(setting)
    })
}

fn key(value: &Value) -> Option<PropertyKey> {
    let text = decode::<Vec<String>>(value).ok()?.join(",");
    key_parts::parse(&text, Purpose::Deduplication).ok()
}

/// Explains a failed request that sets scripts. Fila reports only that a script is invalid, so this
/// asks the HTTP API, if reachable, for the reason.
pub(super) async fn failed(
    action: String,
    error: &RequestError,
    target: &Target,
    given: &Given,
) -> Failure {
    let failure = Failure::request(action, error);
    if error.code() != Some(ErrorCode::LuaCompilationError) {
        return failure;
    }
    let scripts = [Setting::OnEnqueue, Setting::OnFailure]
        .map(|it| Some(given.get(&it)?.as_str()?.to_owned()));
    let [on_enqueue, on_failure] = scripts.map(|it| it.map_or(Field::Absent, Field::Valid));
    let scripts = CheckScripts {
        on_enqueue,
        on_failure,
    };
    let problem = match target.http() {
        Ok(api) => api.ask("/api/tanda/scripts/check", &scripts).await.ok(),
        Err(_) => None,
    };
    let problem = problem.and_then(|it| decode::<ScriptsChecked>(&it).ok()?.problem);
    match (failure, problem) {
        (Failure::Refused(text), Some(problem)) => Failure::Refused(format!("{text}: {problem}")),
        (failure, _) => failure,
    }
}
