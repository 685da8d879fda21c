//! The `Control` record: the pause and the overrides of a queue or of one fairness key.

use tanda_model::manage::controls::PauseReport;
use tanda_model::{Millis, QueueId, ReplayError};

use super::reader::Reader;
use crate::record::{Kind, begin, put_short};

const HAS_KEY: u8 = 1;
const IS_PAUSED: u8 = 2;

/// The default is no control.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Control {
    pub(crate) pause: Option<Pause>,
    pub(crate) limit: Option<u32>,
    pub(crate) weight: Option<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Pause {
    pub(crate) since: Millis,
    /// [`Millis::NEVER`] = until a resume.
    pub(crate) until: Millis,
}

/// Replaces the control of a key, or without one that of the queue.
#[derive(Clone, Debug)]
pub(crate) struct ControlRecord {
    pub(crate) queue: QueueId,
    pub(crate) key: Option<Box<str>>,
    pub(crate) control: Control,
}

impl Pause {
    /// The pause that lasts from the earlier start to the later end.
    pub(crate) fn joined(self, other: Option<Self>) -> Self {
        other.map_or(self, |it| Self {
            since: self.since.min(it.since),
            until: self.until.max(it.until),
        })
    }

    pub(crate) fn report(self, now: Millis) -> PauseReport {
        PauseReport {
            elapsed_ms: self.since.until(now),
            remaining_ms: (self.until != Millis::NEVER).then(|| now.until(self.until)),
        }
    }
}

impl ControlRecord {
    pub(crate) fn encode(&self, out: &mut Vec<u8>, now: Millis) {
        let Control {
            pause,
            limit,
            weight,
        } = self.control;
        begin(out, Kind::Control, self.queue, now);
        out.push(u8::from(self.key.is_some()) * HAS_KEY + u8::from(pause.is_some()) * IS_PAUSED);
        if let Some(key) = &self.key {
            put_short(out, key.as_bytes());
        }
        for time in pause.iter().flat_map(|it| [it.since, it.until]) {
            out.extend_from_slice(&time.0.to_be_bytes());
        }
        for number in [limit, weight] {
            out.extend_from_slice(&number.unwrap_or(0).to_be_bytes());
        }
    }

    pub(crate) fn decode(queue: QueueId, reader: &mut Reader<'_>) -> Result<Self, ReplayError> {
        let flags = reader.u8()?;
        if flags & !(HAS_KEY | IS_PAUSED) != 0 {
            return Err(reader.problem(&format!("flags {flags} of a control are unknown")));
        }
        let key = (flags & HAS_KEY != 0)
            .then(|| reader.short())
            .transpose()?
            .map(Box::from);
        let mut control = Control::default();
        if flags & IS_PAUSED != 0 {
            let (since, until) = (reader.millis()?, reader.millis()?);
            control.pause = Some(Pause { since, until });
        }
        for number in [&mut control.limit, &mut control.weight] {
            *number = Some(reader.u32()?).filter(|it| *it > 0);
        }
        Ok(Self {
            queue,
            key,
            control,
        })
    }
}
