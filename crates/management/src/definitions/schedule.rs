//! Converts a schedule between JSON and the engine's form.

use std::time::SystemTime;

use serde::de::DeserializeOwned;
use serde_json::Value;
use tanda_api::{message::Encoding, schedule as api};
use tanda_model::{
    Millis, VhostId,
    manage::schedules::{ScheduleAction, ScheduleReport, SetSchedule},
    schedule::{
        CATCH_UP_MS_DEFAULT, Calendar, FAIRNESS_HEADER, MESSAGE_BYTES_MAX, Rule, ScheduleSpec,
        ScheduledMessage,
    },
};

use super::{
    InVhost,
    entry::{Entry, Object, Rejection},
};
use crate::{arguments, schedule_replacement::Replacement};

const MILLISECONDS: &str = "a whole number of milliseconds";
/// What a response adds, so that a client can send it back.
const STATE_FIELDS: [&str; 6] = [
    "name",
    "next_times",
    "last_time",
    "missed",
    "zone_data_version",
    "warnings",
];
/// Headers that only a publish interprets, each with the reason why a schedule refuses it.
const PUBLISH_HEADERS: [(&str, &str); 6] = [
    ("CC", "it stores only in its own queue"),
    ("BCC", "it stores only in its own queue"),
    ("x-delay", "its own times apply"),
    ("x-opt-delivery-time", "its own times apply"),
    ("x-weight", "the field weight applies"),
    ("x-idempotency-key", "every occurrence is a new message"),
];

/// A valid schedule.
#[derive(Clone, Debug)]
pub(crate) struct NewSchedule {
    pub(crate) spec: Box<ScheduleSpec>,
    pub(crate) starts_paused: bool,
    pub(crate) replacement: Replacement,
}

impl NewSchedule {
    /// Searches the calendar, so this needs a thread that may block.
    ///
    /// # Errors
    /// The text for the client.
    pub(crate) fn parse(name: &str, fields: Object) -> Result<Self, String> {
        Self::read(name, &mut Entry::new(fields))
    }

    pub(super) fn read(name: &str, entry: &mut Entry) -> Result<Self, String> {
        for field in STATE_FIELDS {
            entry.take(field);
        }
        let (cron, time_zone) = (
            entry.optional_text("cron")?,
            entry.optional_text("time_zone")?,
        );
        let every_ms = typed(entry, "every_ms", MILLISECONDS)?;
        let spread_ms = typed(entry, "spread_ms", MILLISECONDS)?;
        let catch_up_ms = typed(entry, "catch_up_ms", MILLISECONDS)?;
        let id_header = entry.optional_text("id_header")?;
        if let Some(name) = id_header.as_deref().filter(|it| is_interpreted(it)) {
            return Err(format!(
                "id_header is {name:?}, which has a meaning of its own; choose another name"
            ));
        }
        let starts_paused = entry.flag("paused")?.unwrap_or(false);
        let message = entry.object("message")?;
        let replacement = replacement(entry)?;
        entry.deny_unread(
            "cron, every_ms, time_zone, spread_ms, catch_up_ms, id_header, paused, message, \
             replace and former_jobs",
        )?;
        let spec = Box::new(ScheduleSpec {
            rule: rule(cron, time_zone, every_ms)?,
            spread_ms: spread_ms.unwrap_or(0),
            catch_up_ms: catch_up_ms.unwrap_or(CATCH_UP_MS_DEFAULT),
            id_header,
            message: read_message(Entry::new(message))?,
        });
        spec.check(name)?;
        // A pattern has no year, so the time needs no precision.
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        Calendar::check(&spec.rule, Millis(now.as_secs() * 1_000))?;
        Ok(Self {
            spec,
            starts_paused,
            replacement,
        })
    }
}

/// An entry of `tanda_schedules`.
#[derive(Clone, Debug)]
pub(super) struct ScheduleEntry {
    /// Its virtual host's ID is not known yet.
    pub(super) request: SetSchedule,
    pub(super) replacement: Replacement,
    /// The field `paused`, if the entry has it.
    pub(super) paused: Option<bool>,
    /// Pauses or resumes the existing schedule. Only `apply` sets this.
    pub(super) action: Option<ScheduleAction>,
}

pub(super) fn read(entry: &mut Entry) -> Result<InVhost<ScheduleEntry>, Rejection> {
    let (vhost, queue, name) = (
        entry.text_or("vhost", "/")?,
        entry.text("queue")?,
        entry.text("name")?,
    );
    let paused = entry.flag("paused")?;
    let new = NewSchedule::read(&name, entry)?;
    for warning in new.spec.rule.warnings() {
        entry.note(import_note(&warning));
    }
    let request = SetSchedule {
        vhost: VhostId::default(),
        queue,
        name,
        spec: new.spec,
        starts_paused: paused == Some(true),
    };
    let entry = ScheduleEntry {
        request,
        replacement: new.replacement,
        paused,
        action: None,
    };
    Ok((vhost, entry))
}

/// A report lists notes with the skipped entries.
pub(super) fn import_note(warning: &str) -> String {
    format!("accepted with a warning: {warning}")
}

fn replacement(entry: &mut Entry) -> Result<Replacement, String> {
    let former_jobs: Option<Vec<String>> = typed(entry, "former_jobs", "a list of job names")?;
    let former_jobs = former_jobs.unwrap_or_default();
    let bytes: usize = former_jobs.iter().map(String::len).sum();
    if bytes > MESSAGE_BYTES_MAX {
        return Err(format!(
            "former_jobs has {bytes} bytes, and the limit is {MESSAGE_BYTES_MAX}; remove names"
        ));
    }
    Ok(match entry.flag("replace")? {
        Some(true) => Replacement::Any,
        Some(false) | None => Replacement::Own { former_jobs },
    })
}

fn is_interpreted(header: &str) -> bool {
    header == FAIRNESS_HEADER || PUBLISH_HEADERS.iter().any(|it| it.0 == header)
}

fn rule(cron: Option<String>, zone: Option<String>, every_ms: Option<u64>) -> Result<Rule, String> {
    let problem = match (cron, zone, every_ms) {
        (Some(pattern), zone, None) => {
            let time_zone = zone.unwrap_or_else(|| "UTC".to_owned());
            return Ok(Rule::cron(pattern, time_zone));
        }
        (None, None, Some(ms)) => return Ok(Rule::Every(ms)),
        (None, Some(_), Some(_)) => {
            "an interval counts from the Unix epoch and has no time zone; remove \"time_zone\", or \
             use \"cron\""
        }
        (Some(_), _, Some(_)) => "a schedule takes \"cron\" or \"every_ms\", not both",
        (None, _, None) => "a schedule needs \"cron\" or \"every_ms\"",
    };
    Err(problem.to_owned())
}

fn read_message(mut entry: Entry) -> Result<ScheduledMessage, String> {
    let payload = entry.payload()?;
    let headers = entry.object("headers")?;
    if let Some((name, why)) = PUBLISH_HEADERS.iter().find(|it| headers.contains_key(it.0)) {
        return Err(format!(
            "a schedule cannot have the header {name:?}, because {why}; remove it"
        ));
    }
    let weight: Option<std::num::NonZeroU32> = typed(&mut entry, "weight", "a positive integer")?;
    // Responses have always had a number, and a schedule that is sent back must stay unchanged.
    let keeps_weight = entry.flag("keeps_weight")? == Some(true);
    let weight = weight.filter(|it| it.get() > 1 || !keeps_weight);
    let tenant = match (
        entry.optional_text("tenant")?,
        entry.optional_text("fairness_key")?,
    ) {
        (Some(_), Some(_)) => {
            return Err("tenant and fairness_key are the same field; remove one".to_owned());
        }
        (tenant, released) => tenant.or(released).unwrap_or_default(),
    };
    let message = ScheduledMessage {
        fairness_key: fairness_key(tenant, &headers)?,
        weight: weight.map_or(0, u32::from),
        priority: typed(&mut entry, "priority", "an integer from 0 to 255")?.unwrap_or(0),
        ttl_ms: typed(&mut entry, "ttl_ms", MILLISECONDS)?,
        content_type: entry.optional_text("content_type")?,
        headers: arguments::encode(&headers)?,
        payload: payload.into(),
    };
    entry.deny_unread(
        "payload, payload_encoding, tenant, headers, content_type, ttl_ms, weight and \
         priority",
    )?;
    Ok(message)
}

/// As in a publish, the header `x-fairness-key` can give the key.
fn fairness_key(field: String, headers: &Object) -> Result<String, String> {
    let header = match headers.get(FAIRNESS_HEADER) {
        Some(Value::String(text)) => text.clone(),
        Some(Value::Null) | None => return Ok(field),
        Some(other) => other.to_string(),
    };
    match field.is_empty() || field == header {
        true => Ok(header),
        false => Err(format!(
            "the tenant is {field:?}, but the header x-fairness-key is {header:?}; remove one"
        )),
    }
}

fn typed<T: DeserializeOwned>(
    entry: &mut Entry,
    key: &str,
    expected: &str,
) -> Result<Option<T>, String> {
    let read = |mut value: Value| {
        arguments::whole_floats_to_integers(&mut value);
        T::deserialize(&value).map_err(|_type| format!("{key:?} must be {expected}, not {value}"))
    };
    entry.take(key).map(read).transpose()
}

/// Like [`to_json`], with a pattern that has the same times after an import.
pub(super) fn export(report: &ScheduleReport) -> api::ScheduleSpec {
    let mut spec = to_json(report);
    spec.cron = report.spec.rule.equivalent_pattern().or(spec.cron);
    spec
}

pub(crate) fn to_json(report: &ScheduleReport) -> api::ScheduleSpec {
    let (spec, message) = (&report.spec, &report.spec.message);
    let (cron, time_zone, every_ms) = match spec.rule.clone() {
        Rule::Cron { pattern, time_zone } | Rule::CronBothDays { pattern, time_zone } => {
            (Some(pattern), Some(time_zone), None)
        }
        Rule::Every(ms) => (None, None, Some(ms)),
    };
    let (payload, encoding) = match str::from_utf8(&message.payload) {
        Ok(text) => (text.to_owned(), Encoding::String),
        Err(_) => (
            data_encoding::BASE64.encode(&message.payload),
            Encoding::Base64,
        ),
    };
    api::ScheduleSpec {
        cron,
        every_ms,
        time_zone,
        spread_ms: spec.spread_ms,
        catch_up_ms: Some(spec.catch_up_ms),
        id_header: spec.id_header.clone(),
        paused: report.progress.is_paused,
        replace: false,
        former_jobs: Vec::new(),
        message: api::ScheduleMessage {
            payload,
            payload_encoding: Some(encoding),
            fairness_key: message.fairness_key.clone(),
            headers: serde_json::from_value(arguments::decode(&message.headers))
                .unwrap_or_default(),
            content_type: message.content_type.clone(),
            ttl_ms: message.ttl_ms,
            weight: Some(message.weight.max(1)),
            keeps_weight: message.weight == 0,
            priority: message.priority,
        },
    }
}
