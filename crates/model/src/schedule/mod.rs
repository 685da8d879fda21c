//! Schedules, which store a message in their queue at set times
//! ([ADR 35](../../../../docs/development/adr/0035-schedules.md)). All their times are wall times.

mod calendar;
mod owner;
mod pattern;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use tanda_wire::amqp::Table;

pub use self::calendar::{Calendar, rfc_3339, zone_data_version};
pub(crate) use self::owner::JOB_HEADER;
pub use self::owner::{APPLICATION_HEADER, Owner};
use self::pattern::Pattern;
use crate::Millis;

/// The most schedules of one queue.
pub const SCHEDULES_MAX: usize = 100_000;
/// The longest name of a schedule, and the longest text of its other fields.
pub const NAME_BYTES_MAX: usize = 255;
/// The most bytes of a message's headers and payload.
pub const MESSAGE_BYTES_MAX: usize = 16 << 10;
/// The default of [`ScheduleSpec::catch_up_ms`].
pub const CATCH_UP_MS_DEFAULT: u64 = 24 * 3_600_000;
/// A schedule is reset if the clock is set back further than this behind its last occurrence.
pub const CLOCK_STEP_MS_MAX: u64 = 3 * 3_600_000;
/// The header with the name of the schedule that has stored a message.
pub const NAME_HEADER: &str = "x-schedule";
/// The header with the time of the occurrence, in Unix milliseconds.
pub const TIME_HEADER: &str = "x-scheduled-at";
/// The header from which every queue takes the fairness key of an AMQP publish.
pub const FAIRNESS_HEADER: &str = "x-fairness-key";

const PERIOD_MS_MIN: u64 = 1_000;
const PERIOD_MS_MAX: u64 = 10 * 366 * 24 * 3_600_000;

/// What a client sets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduleSpec {
    /// When the schedule is due.
    pub rule: Rule,
    /// Every occurrence has the same delay below this; 0 = none.
    pub spread_ms: u64,
    /// How late an occurrence may be stored.
    pub catch_up_ms: u64,
    /// A header that gets a new UUID in each message.
    pub id_header: Option<String>,
    /// What the schedule stores.
    pub message: ScheduledMessage,
}

/// The times of a schedule.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Rule {
    /// The times that match a pattern. Unless a day field is a plain `*`, either one matches.
    Cron {
        /// Five fields, or a name such as `@daily`.
        pattern: String,
        /// An IANA name.
        time_zone: String,
    },
    /// The multiples of this many milliseconds since the Unix epoch.
    Every(u64),
    /// Like `Cron`, but both day fields must match.
    CronBothDays {
        /// Five fields.
        pattern: String,
        /// An IANA name.
        time_zone: String,
    },
}

impl Rule {
    /// Reads a pattern as Debian's cron does.
    #[must_use]
    pub fn cron(pattern: String, time_zone: String) -> Self {
        match Pattern::new(&pattern).is_some_and(Pattern::needs_both_days) {
            true => Self::CronBothDays { pattern, time_zone },
            false => Self::Cron { pattern, time_zone },
        }
    }

    /// If [`Self::cron`] would give this rule's pattern other times, returns one that keeps them.
    #[must_use]
    pub fn equivalent_pattern(&self) -> Option<String> {
        match self {
            Self::Cron { pattern, .. } => Pattern::new(pattern)?.with_either_day(),
            Self::CronBothDays { .. } | Self::Every(_) => None,
        }
    }

    /// Says why the times may differ from those that the client expects.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        let (Self::Cron { pattern, .. } | Self::CronBothDays { pattern, .. }) = self else {
            return Vec::new();
        };
        let quartz = Pattern::new(pattern).and_then(Pattern::quartz_warning);
        [self.mistake(), quartz, self.downgrade_warning()]
            .into_iter()
            .flatten()
            .collect()
    }

    /// Why a new schedule cannot have this rule. A stored one continues, with this as its warning.
    fn mistake(&self) -> Option<String> {
        match self {
            Self::Cron { pattern, .. } | Self::CronBothDays { pattern, .. } => {
                Pattern::new(pattern)?.mistake()
            }
            Self::Every(_) => None,
        }
    }

    /// The warning of a pattern that was stored before format version 7.
    #[must_use]
    pub fn downgrade_warning(&self) -> Option<String> {
        Some(format!(
            "the schedule runs when either day field matches, as in release 0.1.3; both must match \
             once it is set again; to keep its times, write {:?}",
            self.equivalent_pattern()?
        ))
    }
}

/// The message of a schedule. It is stored as a persistent AMQP message to the default exchange.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduledMessage {
    /// Empty = none.
    pub fairness_key: String,
    /// The key's weight; 0 leaves it unchanged.
    pub weight: u32,
    /// 0 = none.
    pub priority: u8,
    /// Counted from the time at which the message is stored.
    pub ttl_ms: Option<u64>,
    /// The MIME type of the payload.
    pub content_type: Option<String>,
    /// The entries of an AMQP field table.
    pub headers: Bytes,
    /// The body.
    pub payload: Bytes,
}

impl ScheduleSpec {
    /// Checks everything that needs no search. See also [`Calendar::check`].
    ///
    /// # Errors
    /// The text for the client.
    pub fn check(&self, name: &str) -> Result<(), String> {
        if name.is_empty() || name.chars().any(char::is_control) || matches!(name, "." | "..") {
            return Err(format!(
                "{name:?} cannot name a schedule; use a text without control characters"
            ));
        }
        let message = &self.message;
        check_length("the schedule's name", name)?;
        check_length("the fairness key", &message.fairness_key)?;
        check_length(
            "the content type",
            message.content_type.as_deref().unwrap_or_default(),
        )?;
        check_period("catch-up", self.catch_up_ms, PERIOD_MS_MIN)?;
        check_period("spread", self.spread_ms, 0)?;
        check_period("the TTL", message.ttl_ms.unwrap_or(0), 0)?;
        let bytes = message.headers.len() + message.payload.len();
        if bytes > MESSAGE_BYTES_MAX {
            return Err(format!(
                "the payload and headers have {bytes} bytes, and a schedule allows \
                 {MESSAGE_BYTES_MAX}; send a reference to the data"
            ));
        }
        self.check_headers()
    }

    fn check_headers(&self) -> Result<(), String> {
        let id = self.id_header.as_deref();
        check_length("the ID header", id.unwrap_or_default())?;
        if let Some(name @ ("" | NAME_HEADER | TIME_HEADER)) = id {
            return Err(format!("{name:?} cannot be the ID header; name another"));
        }
        let headers = Table::new(&self.message.headers).unwrap_or_default();
        (headers.validate()).map_err(|error| format!("the headers are invalid: {error}"))?;
        let mut own = [NAME_HEADER, TIME_HEADER].into_iter().chain(id);
        match own.find(|it| headers.find(it.as_bytes()).is_ok_and(|it| it.is_some())) {
            Some(name) => Err(format!(
                "the schedule sets the header {name:?} in each message; remove it from the headers"
            )),
            None => Ok(()),
        }
    }

    /// The constant delay of the schedule with this name. It must be the same in every release.
    #[must_use]
    pub fn delay_ms(&self, name: &str) -> u64 {
        if self.spread_ms == 0 {
            return 0;
        }
        let hash = Sha256::digest(name);
        u64::from_be_bytes(hash.first_chunk().copied().unwrap_or_default()) % self.spread_ms
    }

    /// The occurrences after `time`.
    pub fn times_after(&self, name: &str, time: Millis) -> impl Iterator<Item = Millis> {
        let (mut calendar, delay_ms) = (Calendar::new(&self.rule).ok(), self.delay_ms(name));
        let mut next = move |time| Some(calendar.as_mut()?.around(time, delay_ms).end);
        let all = core::iter::successors(next(time), move |time| next(*time));
        all.take_while(|it| *it != Millis::NEVER)
    }

    /// The bytes outside of the struct.
    #[must_use]
    pub fn heap_bytes(&self) -> usize {
        let (message, len) = (&self.message, |it: &String| it.len());
        let rule = match &self.rule {
            Rule::Cron { pattern, time_zone } | Rule::CronBothDays { pattern, time_zone } => {
                pattern.len() + time_zone.len()
            }
            Rule::Every(_) => 0,
        };
        let optional = self.id_header.iter().chain(&message.content_type);
        rule + optional.map(len).sum::<usize>()
            + message.fairness_key.len()
            + message.headers.len()
            + message.payload.len()
    }
}

fn check_length(subject: &str, text: &str) -> Result<(), String> {
    match text.len() {
        ..=NAME_BYTES_MAX => Ok(()),
        len => Err(format!(
            "{subject} has {len} bytes, and {NAME_BYTES_MAX} are allowed"
        )),
    }
}

fn check_period(subject: &str, ms: u64, min_ms: u64) -> Result<(), String> {
    match (min_ms..=PERIOD_MS_MAX).contains(&ms) {
        true => Ok(()),
        false => Err(format!(
            "{subject} must be between {} s and 10 years, not {ms} ms",
            min_ms / 1_000
        )),
    }
}

/// How far a schedule has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// No occurrence up to this time will be stored.
    pub cursor: Millis,
    /// The pending occurrence; [`Millis::NEVER`] if there is none. Any others after `cursor` and
    /// before this one have passed with a shorter delay.
    pub next: Millis,
    /// The last occurrence that was stored.
    pub last: Option<Millis>,
    /// Set until a message is stored, or the schedule is paused.
    pub miss: Option<Miss>,
    /// A paused schedule stores nothing, and does not catch up afterwards.
    pub is_paused: bool,
}

/// An occurrence that was not stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Miss {
    /// The occurrence, or the time of the reset.
    pub at: Millis,
    /// Why.
    pub cause: MissCause,
}

/// The cause of a [`Miss`]. The numbers are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[repr(u8)]
pub enum MissCause {
    /// The queue had no leader within `catch-up`, or a new spread moved the occurrence before it.
    Late = 1,
    /// The queue refused the message.
    Refused = 2,
    /// The clock was set back by more than [`CLOCK_STEP_MS_MAX`].
    ClockReset = 3,
    /// The queue knew the message's deduplication key.
    Duplicate = 4,
}
