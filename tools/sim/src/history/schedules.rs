//! The requests about one schedule, the states that it may have had, and its messages.

use core::ops::RangeInclusive;
use std::collections::{BTreeMap, BTreeSet};

use tanda_model::manage::schedules::{ScheduleAction, ScheduleReport};
use tanda_model::schedule::ScheduleSpec;
use tanda_model::{MessageId, Millis};

#[derive(Debug, Default)]
pub(crate) struct ScheduleHistory {
    /// The payload of each is its index, which is called its version.
    pub(crate) specs: Vec<ScheduleSpec>,
    /// The possible states from each tick and time on. The schedule does not exist before.
    timeline: Vec<(u64, Millis, States)>,
    /// Changes that may take effect at any later time.
    lost: Vec<Change>,
    pub(crate) stored: BTreeMap<MessageId, Occurrence>,
    /// The messages of confirmed manual runs.
    pub(crate) runs: BTreeSet<MessageId>,
    pub(crate) unanswered_runs: usize,
    /// Each of these needs a manual run that has stored one of its two messages.
    pub(crate) unexplained: Vec<([MessageId; 2], &'static str)>,
}

/// `None` stands for a schedule that does not exist.
pub(crate) type States = BTreeSet<Option<State>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct State {
    pub(crate) version: usize,
    pub(crate) is_paused: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// `is_paused` applies only to a new schedule.
    Set(State),
    Act(ScheduleAction),
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Occurrence {
    pub(crate) version: usize,
    /// A wall time.
    pub(crate) at: Millis,
}

impl Change {
    pub(crate) fn apply(self, old: Option<State>) -> Option<State> {
        let with_pause = |is_paused| old.map(|it| State { is_paused, ..it });
        match self {
            Self::Set(new) => Some(State {
                is_paused: old.unwrap_or(new).is_paused,
                ..new
            }),
            Self::Act(ScheduleAction::Show) => old,
            Self::Act(ScheduleAction::Pause) => with_pause(true),
            Self::Act(ScheduleAction::Resume) => with_pause(false),
            Self::Act(ScheduleAction::Delete) => None,
        }
    }
}

impl ScheduleHistory {
    pub(crate) fn on_sent(&mut self, tick: u64, now: Millis, change: Change) {
        let mut states = self.since(u64::MAX);
        states.extend(states.clone().into_iter().map(|it| change.apply(it)));
        self.push(tick, now, states);
    }

    /// The change may still be on its way from the client's node to the leader.
    pub(crate) fn on_lost(&mut self, tick: u64, now: Millis, change: Change) {
        self.lost.push(change);
        self.on_sent(tick, now, change);
    }

    /// Records that the schedule has one of these states, unless a lost change follows.
    pub(crate) fn push(&mut self, tick: u64, now: Millis, mut states: States) {
        for change in self.lost.iter().flat_map(|_| &self.lost) {
            states.extend(states.clone().into_iter().map(|it| change.apply(it)));
        }
        self.timeline.push((tick, now, states));
    }

    /// A spec that was never sent gets a version that is never possible.
    pub(crate) fn state_in(&self, report: &ScheduleReport) -> State {
        let version = self.specs.iter().position(|it| *it == report.spec);
        State {
            version: version.unwrap_or(usize::MAX),
            is_paused: report.progress.is_paused,
        }
    }

    /// The possible states from a tick on.
    pub(crate) fn since(&self, tick: u64) -> States {
        self.union(
            self.timeline.partition_point(|it| it.0 <= tick),
            Millis::NEVER,
        )
    }

    pub(crate) fn within(&self, span: &RangeInclusive<Millis>) -> States {
        self.union(
            self.timeline.partition_point(|it| it.1 < *span.start()),
            *span.end(),
        )
    }

    /// No request has taken effect after this time, which is `now` if one was lost.
    pub(crate) fn settled_at(&self, now: Millis) -> Millis {
        let last = self
            .timeline
            .last()
            .filter(|it| it.2.len() == 1 && self.lost.is_empty());
        last.map_or(now, |it| it.1)
    }

    /// The states of the entry before `index`, and of the later ones up to `end`.
    fn union(&self, index: usize, end: Millis) -> States {
        let entries = self.timeline.iter().skip(index.saturating_sub(1));
        let states = entries.take_while(|it| it.1 <= end).flat_map(|it| &it.2);
        states
            .copied()
            .chain((index == 0).then_some(None))
            .collect()
    }
}
