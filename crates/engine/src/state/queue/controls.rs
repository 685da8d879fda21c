//! The pauses and overrides of a queue and its fairness keys.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::{Millis, QueueId};

use crate::record::control::{Control, ControlRecord, Pause};

/// Approximate memory of a key's control, with the longest key.
const KEY_BYTES: usize = 384;

#[derive(Debug, Default)]
pub(crate) struct Controls {
    pub(crate) pause: Option<Pause>,
    pub(crate) keys: BTreeMap<Box<str>, Control>,
    /// The pauses that end by themselves.
    pub(crate) ends: BTreeSet<(Millis, Option<Box<str>>)>,
}

impl Controls {
    pub(crate) fn get(&self, key: Option<&str>) -> Control {
        let own = Control {
            pause: self.pause,
            ..Control::default()
        };
        key.map_or(own, |key| self.keys.get(key).copied().unwrap_or_default())
    }

    pub(super) fn apply(&mut self, ControlRecord { key, control, .. }: ControlRecord) {
        if let Some(old) = self.get(key.as_deref()).pause {
            self.ends.remove(&(old.until, key.clone()));
        }
        let timed = control.pause.filter(|it| it.until != Millis::NEVER);
        self.ends.extend(timed.map(|it| (it.until, key.clone())));
        match key {
            None => self.pause = control.pause,
            Some(key) if control == Control::default() => _ = self.keys.remove(&key),
            Some(key) => _ = self.keys.insert(key, control),
        }
    }

    /// The records that restore these controls.
    pub(super) fn records(&self, queue: QueueId) -> impl Iterator<Item = ControlRecord> {
        let keys = self.keys.iter().map(|(key, it)| (Some(key.clone()), *it));
        let all = keys.chain(self.pause.map(|_| (None, self.get(None))));
        all.map(move |(key, control)| ControlRecord {
            queue,
            key,
            control,
        })
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        (self.keys.len() + self.ends.len()) * KEY_BYTES
    }
}
