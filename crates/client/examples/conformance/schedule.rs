//! The schedule commands of the management client.

use data_encoding::BASE64;
use serde_json::{Value, json};
use tanda_client::management::{Management, Schedule, ScheduleSpec};

use crate::arguments::{Arguments, With};
use crate::failure::{Failure, Reply, done};

pub(crate) async fn execute(manager: &Management, op: &str, command: Arguments<'_>) -> Reply {
    let (queue, name) = (command.text("queue"), command.text("name"));
    match op {
        "set_schedule" => Ok(describe(
            manager.set_schedule(queue, name, spec(command)?).await?,
        )),
        "delete_schedule" => Ok(manager.delete_schedule(queue, name).await.map(done)?),
        _ => {
            let key = command.optional_text("fairness_key");
            let found = manager.schedules(queue, key).await?.into_iter();
            Ok(json!({ "schedules": found.map(describe).collect::<Value>() }))
        }
    }
}

pub(crate) fn times(command: Arguments<'_>) -> ScheduleSpec {
    let times = match command.duration("every_ms") {
        Some(interval) => ScheduleSpec::every(interval),
        None => ScheduleSpec::cron(command.text("cron")),
    };
    times.with(command.duration("spread_ms"), ScheduleSpec::spread)
}

fn spec(command: Arguments<'_>) -> Result<ScheduleSpec, Failure> {
    let message = command.get("message");
    let headers = message.get("headers").0.as_object().into_iter().flatten();
    Ok(headers
        .fold(times(command), |spec, (name, value)| {
            spec.header(name, value.clone())
        })
        .with(command.optional_text("time_zone"), ScheduleSpec::time_zone)
        .with(command.duration("catch_up_ms"), ScheduleSpec::catch_up)
        .with(command.optional_text("id_header"), ScheduleSpec::id_header)
        .when(command.flag("paused"), ScheduleSpec::paused)
        .when(command.flag("replace"), ScheduleSpec::replace)
        .payload(message.bytes("payload")?)
        .fairness_key(message.text("fairness_key"))
        .with(
            message.optional_text("content_type"),
            ScheduleSpec::content_type,
        )
        .with(message.duration("ttl_ms"), ScheduleSpec::ttl)
        .with(message.number("weight"), ScheduleSpec::weight)
        .with(message.number("priority"), ScheduleSpec::priority))
}

fn describe(schedule: Schedule) -> Value {
    let mut spec = schedule.spec;
    if spec.message.payload_encoding.as_deref() != Some("base64") {
        spec.message.payload = BASE64.encode(spec.message.payload.as_bytes());
    }
    let missed = schedule
        .missed
        .map(|it| json!({ "time": it.time, "cause": it.cause, "error": it.error }));
    let mut result = json!(spec);
    if let Some(fields) = result.as_object_mut() {
        fields.insert("name".to_owned(), schedule.name.into());
        fields.insert("next_times".to_owned(), schedule.next_times.into());
        fields.insert("last_time".to_owned(), schedule.last_time.into());
        fields.insert("missed".to_owned(), missed.into());
        fields.insert("warnings".to_owned(), schedule.warnings.into());
    }
    result
}
