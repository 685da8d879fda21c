//! The records `Schedule` and `ScheduleFired`. They hold computed times, so replay needs no zone
//! data.

use bytes::Bytes;
use tanda_model::schedule::{Miss, MissCause, Progress, Rule, ScheduleSpec, ScheduledMessage};
use tanda_model::{Millis, QueueId, ReplayError};

use super::reader::Reader;
use super::{Kind, begin, put_long, put_short};

const DELETED: u8 = 0;
const CRON: u8 = 1;
const EVERY: u8 = 2;
const CRON_BOTH_DAYS: u8 = 3;
/// Stands for no TTL.
const NO_TTL: u64 = u64::MAX;

/// Encodes a `Schedule` record, which sets a schedule or with `None` deletes it.
pub(crate) fn encode(
    queue: QueueId,
    now: Millis,
    name: &str,
    schedule: Option<(&ScheduleSpec, Progress)>,
) -> Vec<u8> {
    let mut record = Vec::new();
    let out = &mut record;
    begin(out, Kind::Schedule, queue, now);
    put_short(out, name.as_bytes());
    let Some((spec, progress)) = schedule else {
        out.push(DELETED);
        return record;
    };
    match &spec.rule {
        Rule::Cron { pattern, time_zone } | Rule::CronBothDays { pattern, time_zone } => {
            let needs_both = matches!(spec.rule, Rule::CronBothDays { .. });
            out.push(if needs_both { CRON_BOTH_DAYS } else { CRON });
            put_short(out, pattern.as_bytes());
            put_short(out, time_zone.as_bytes());
        }
        Rule::Every(ms) => {
            out.push(EVERY);
            out.extend_from_slice(&ms.to_be_bytes());
        }
    }
    let message = &spec.message;
    for number in [
        spec.spread_ms,
        spec.catch_up_ms,
        message.ttl_ms.unwrap_or(NO_TTL),
    ] {
        out.extend_from_slice(&number.to_be_bytes());
    }
    for text in [&spec.id_header, &message.content_type] {
        put_short(out, text.as_deref().unwrap_or_default().as_bytes());
    }
    put_short(out, message.fairness_key.as_bytes());
    out.extend_from_slice(&message.weight.to_be_bytes());
    out.push(message.priority);
    put_long(out, &message.headers);
    put_long(out, &message.payload);
    put_progress(out, progress);
    record
}

/// The schedule that follows the name in a `Schedule` record.
pub(crate) fn decode(
    reader: &mut Reader<'_>,
) -> Result<Option<(ScheduleSpec, Progress)>, ReplayError> {
    let rule = match reader.u8()? {
        DELETED => return Ok(None),
        CRON => Rule::Cron {
            pattern: reader.short()?.into(),
            time_zone: reader.short()?.into(),
        },
        CRON_BOTH_DAYS => Rule::CronBothDays {
            pattern: reader.short()?.into(),
            time_zone: reader.short()?.into(),
        },
        EVERY => Rule::Every(reader.u64()?),
        other => return Err(reader.problem(&format!("the schedule's rule {other} is unknown"))),
    };
    let (spread_ms, catch_up_ms, ttl_ms) = (reader.u64()?, reader.u64()?, reader.u64()?);
    let optional = |text: &str| (!text.is_empty()).then(|| text.to_owned());
    let spec = ScheduleSpec {
        rule,
        spread_ms,
        catch_up_ms,
        id_header: optional(reader.short()?),
        message: ScheduledMessage {
            content_type: optional(reader.short()?),
            fairness_key: reader.short()?.into(),
            weight: reader.u32()?,
            priority: reader.u8()?,
            ttl_ms: (ttl_ms != NO_TTL).then_some(ttl_ms),
            headers: Bytes::copy_from_slice(reader.long_bytes()?),
            payload: Bytes::copy_from_slice(reader.long_bytes()?),
        },
    };
    Ok(Some((spec, decode_progress(reader)?)))
}

/// Appends one schedule to a `ScheduleFired` record.
pub(crate) fn put_fired(out: &mut Vec<u8>, name: &str, progress: Progress) {
    put_short(out, name.as_bytes());
    put_progress(out, progress);
}

fn put_progress(out: &mut Vec<u8>, it: Progress) {
    for time in [it.cursor, it.next, it.last.unwrap_or_default()] {
        out.extend_from_slice(&time.0.to_be_bytes());
    }
    out.push(it.is_paused.into());
    out.push(it.miss.map_or(0, |it| it.cause as u8));
    if let Some(miss) = it.miss {
        out.extend_from_slice(&miss.at.0.to_be_bytes());
    }
}

pub(crate) fn decode_progress(reader: &mut Reader<'_>) -> Result<Progress, ReplayError> {
    let mut progress = Progress {
        cursor: reader.millis()?,
        next: reader.millis()?,
        last: Some(reader.millis()?).filter(|it| it.0 > 0),
        is_paused: reader.u8()? != 0,
        miss: None,
    };
    let cause = match reader.u8()? {
        0 => return Ok(progress),
        1 => MissCause::Late,
        2 => MissCause::Refused,
        3 => MissCause::ClockReset,
        4 => MissCause::Duplicate,
        other => return Err(reader.problem(&format!("the cause {other} of a miss is unknown"))),
    };
    let at = reader.millis()?;
    progress.miss = Some(Miss { at, cause });
    Ok(progress)
}
