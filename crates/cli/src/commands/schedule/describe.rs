//! Prints schedules, with their times in their own zone.

use jiff::{
    Timestamp,
    tz::{TimeZone, TimeZoneDatabase},
};
use tanda_api::{
    message::Encoding,
    schedule::{Schedule, ScheduleSpec},
};
use tanda_text::durations::exact;

use crate::{failure::Failure, output::Output, text::plain};

pub(super) const COLUMNS: &[&str] = &["NAME", "WHEN", "TENANT", "NEXT", "STATE"];

pub(super) fn row(schedule: &Schedule) -> [String; COLUMNS.len()] {
    let (spec, dash) = (&schedule.spec, || "-".to_owned());
    let key = Some(spec.message.fairness_key.clone()).filter(|it| !it.is_empty());
    [
        schedule.name.clone(),
        rule(spec),
        key.unwrap_or_else(dash),
        (schedule.next_times.first()).map_or_else(dash, |at| local(spec, *at, "%F %T %:z")),
        state(schedule).to_owned(),
    ]
}

/// Fields without a value are omitted.
pub(super) fn all(out: &mut Output, schedule: &Schedule) -> Result<(), Failure> {
    let (spec, message) = (&schedule.spec, &schedule.spec.message);
    let text = |it: &String| (!it.is_empty()).then(|| it.clone());
    let missed = schedule.missed.as_ref();
    let fields = [
        ("schedule", Some(schedule.name.clone())),
        ("when", Some(rule(spec))),
        (
            "zone data",
            text(&schedule.zone_data_version).filter(|_| spec.cron.is_some()),
        ),
        ("state", Some(state(schedule).to_owned())),
        (
            "spread",
            (spec.spread_ms > 0).then(|| exact(spec.spread_ms)),
        ),
        ("catch-up", spec.catch_up_ms.map(exact)),
        ("id header", spec.id_header.clone()),
        ("tenant", text(&message.fairness_key)),
        (
            "weight",
            message
                .weight
                .filter(|_| !message.keeps_weight)
                .map(|it| it.to_string()),
        ),
        (
            "priority",
            (message.priority > 0).then(|| message.priority.to_string()),
        ),
        ("ttl", message.ttl_ms.map(exact)),
        ("content type", message.content_type.clone()),
    ];
    let headers = message.headers.iter();
    let headers = headers.map(|(name, value)| ("header", Some(format!("{name}={}", plain(value)))));
    let is_base64 = message.payload_encoding == Some(Encoding::Base64);
    let rest = [
        (
            if is_base64 {
                "payload (base64)"
            } else {
                "payload"
            },
            text(&message.payload),
        ),
        ("last", schedule.last_time.map(|at| time(spec, at))),
        (
            "missed",
            missed.map(|it| format!("{}: {}", time(spec, it.time), it.error)),
        ),
    ];
    for (label, value) in fields.into_iter().chain(headers).chain(rest) {
        value.map_or(Ok(()), |it| out.field(label, it))?;
    }
    for warning in &schedule.warnings {
        out.field("warning", warning)?;
    }
    next_times(out, schedule)
}

pub(super) fn next_times(out: &mut Output, schedule: &Schedule) -> Result<(), Failure> {
    if schedule.spec.paused {
        return out.field("next", "none until `tanda schedule resume`");
    }
    let mut times = ["next", "", ""].into_iter().zip(&schedule.next_times);
    times.try_for_each(|(label, at)| out.field(label, time(&schedule.spec, *at)))
}

pub(super) fn rule(spec: &ScheduleSpec) -> String {
    match (&spec.cron, &spec.time_zone) {
        (Some(pattern), Some(zone)) => format!("{pattern} ({zone})"),
        _ => format!("every {}", exact(spec.every_ms.unwrap_or_default())),
    }
}

const fn state(schedule: &Schedule) -> &'static str {
    match (schedule.spec.paused, &schedule.missed) {
        (true, _) => "paused",
        (false, Some(_)) => "missed",
        (false, None) => "active",
    }
}

fn time(spec: &ScheduleSpec, unix_ms: u64) -> String {
    local(spec, unix_ms, "%a %F %T %:z")
}

/// The offset keeps the time right even if the broker has other zone data.
fn local(spec: &ScheduleSpec, unix_ms: u64, format: &str) -> String {
    let zone = spec.time_zone.as_deref();
    let zone = zone.and_then(|name| TimeZoneDatabase::bundled().get(name).ok());
    let time = Timestamp::from_millisecond(unix_ms.cast_signed()).unwrap_or(Timestamp::MAX);
    let time = time.to_zoned_datetime(zone.unwrap_or(TimeZone::UTC));
    time.strftime(format).to_string()
}
