//! A queue whose samples and reports a test writes, and a monitor that watches it.

use std::{collections::BTreeMap, time::Duration};

use tanda_model::{
    DepartureReason, GroupId, Ledger, Millis, VhostId,
    manage::{
        controls::ControlReport,
        monitor::{Counter, Depths, QueueSample},
        outcomes::{JobReport, KeyJobs, Outcomes},
    },
};

use crate::http::monitor::{
    attention::{
        AttentionMonitor, Snapshot,
        condition::Cause,
        inspection::Inspection,
        job_findings::JobFindings,
        trend::{Trend, backlog},
        updater::{due_inspections, fill},
    },
    sampler::{Round, SampledSlice},
};

const THRESHOLD_MS: u64 = 60_000;
const INTERVAL_S: u64 = 5;
/// The node's clock at second 0.
const START_MS: u64 = 100_000_000;

pub(super) struct FakeQueue {
    sample: QueueSample,
    pub(super) report: JobReport,
    pub(super) paused_for_a_time: u64,
    pub(super) is_absent: bool,
    /// The updater is still busy with the round of this second, while the samples continue.
    pub(super) late_round: Option<u64>,
}

/// Like [`FakeQueue::watch`], for a new queue.
pub(super) fn watch(minutes: u64, step: impl Fn(&mut FakeQueue, u64)) -> String {
    FakeQueue::new().watch(minutes, step)
}

impl FakeQueue {
    /// An empty queue with one consumer.
    pub(super) fn new() -> Self {
        Self::named("jobs")
    }

    pub(super) fn named(name: &str) -> Self {
        let mut sample = QueueSample::named(GroupId::META, VhostId::DEFAULT, name.into());
        sample.depths.consumers = 1;
        Self {
            sample,
            report: JobReport::default(),
            paused_for_a_time: 0,
            is_absent: false,
            late_round: None,
        }
    }

    /// Calls `step` before each sample but the first. Returns each second at which the list has
    /// changed, with its new codes.
    pub(super) fn watch(mut self, minutes: u64, step: impl Fn(&mut Self, u64)) -> String {
        let monitor = AttentionMonitor::new(Duration::from_millis(THRESHOLD_MS), Millis(START_MS));
        let (mut changes, mut last) = (Vec::new(), "ok".to_owned());
        for second in (0..=60 * minutes / INTERVAL_S).map(|it| it * INTERVAL_S) {
            if second > 0 {
                self.age_streaks();
                step(&mut self, second);
            }
            let codes = codes(&self.run_round(&monitor, Millis(START_MS + 1000 * second)));
            if codes != last {
                changes.push(format!("{second} {codes}"));
                last = codes;
            }
        }
        changes.join(", ")
    }

    pub(super) const fn depths(&mut self) -> &mut Depths {
        &mut self.sample.depths
    }

    pub(super) const fn outcomes(&mut self) -> &mut Outcomes {
        &mut self.report.outcomes
    }

    pub(super) const fn ledger(&mut self) -> &mut Ledger {
        &mut self.report.outcomes.ledger
    }

    /// Delivers messages until this many are in flight.
    pub(super) fn hold(&mut self, messages: u64) {
        self.count(Counter::Deliver, messages - self.sample.depths.unacked);
        self.depths().unacked = messages;
    }

    pub(super) fn complete(&mut self, key: &str, count: u64, run_ms: u64) {
        self.count(Counter::Deliver, count);
        self.count(Counter::Ack, count);
        self.ledger()
            .add_departures(DepartureReason::Acknowledged, count);
        let own = self.key(key);
        (own.streak, own.jobs.usual_ms) = (None, Some(run_ms));
        own.jobs.completed += count;
        let outcomes = self.outcomes();
        (outcomes.failures_in_row, outcomes.jobs.usual_ms) = (0, Some(run_ms));
        outcomes.jobs.completed += count;
        outcomes.jobs.run.count += count;
    }

    pub(super) fn fail(&mut self, key: &str, count: u64) {
        self.count(Counter::Deliver, count);
        self.outcomes().jobs.failed += count;
        self.outcomes().failures_in_row += count;
        let streak = self.key(key).streak.get_or_insert_default();
        (streak.failures, streak.last_ago_ms) = (streak.failures + count, 0);
    }

    /// Moves the first failure of a key's series to a time between two samples.
    pub(super) fn began_to_fail(&mut self, key: &str, seconds_ago: u64) {
        self.key(key).streak.get_or_insert_default().first_ago_ms = 1000 * seconds_ago;
    }

    /// Makes the first sample show messages that have not changed for this long.
    pub(super) const fn idle_for(&mut self, seconds: u64) {
        (self.sample.at, self.sample.oldest_at) = (Millis(1000 * seconds), Some(Millis(0)));
    }

    pub(super) fn defer(&mut self, count: u64) {
        self.count(Counter::Deliver, count);
        self.outcomes().jobs.deferred += count;
    }

    pub(super) fn set_retrying(&mut self, key: &str, messages: u64) {
        self.key(key).messages = messages;
        (self.depths().delayed, self.outcomes().retrying) = (messages, messages);
    }

    /// Only the ledger outlasts a leader.
    pub(super) fn fail_over(&mut self) {
        let ledger = self.ledger().clone();
        (self.report, self.sample.readings) = (JobReport::default(), None);
        (*self.ledger(), self.depths().unacked) = (ledger, 0);
    }

    pub(super) fn count(&mut self, counter: Counter, count: u64) {
        self.sample.readings.get_or_insert_default().counters[counter as usize].total += count;
    }

    fn key(&mut self, key: &str) -> &mut KeyJobs {
        let keys = &mut self.report.keys;
        let index = keys.partition_point(|it| it.key.as_str() < key);
        if keys.get(index).is_none_or(|it| it.key != key) {
            let key = key.to_owned();
            keys.insert(
                index,
                KeyJobs {
                    key,
                    ..KeyJobs::default()
                },
            );
        }
        &mut keys[index]
    }

    fn age_streaks(&mut self) {
        for streak in self.report.keys.iter_mut().flat_map(|it| &mut it.streak) {
            streak.first_ago_ms += 1000 * INTERVAL_S;
            streak.last_ago_ms += 1000 * INTERVAL_S;
        }
    }

    fn run_round(&self, monitor: &AttentionMonitor, now: Millis) -> Snapshot {
        let (mut sample, depths) = (self.sample.clone(), &self.sample.depths);
        sample.depths.messages = backlog(depths) + depths.unacked + depths.delayed;
        sample.outcomes = Some(Box::new(self.report.outcomes.clone()));
        let round = Round {
            started_at: now,
            complete_groups: [GroupId::META].into(),
            ..Round::default()
        };
        let slice = SampledSlice {
            at: now,
            leader: None,
            queues: Vec::from_iter((!self.is_absent).then_some(sample)),
            unchanged: [].into(),
        };
        monitor.on_slice(&round, &slice);
        monitor.on_round_end(&round);
        let due = due_inspections(monitor, now).into_iter();
        let found = (due.filter(|_| self.late_round.is_none()))
            .map(|(key, it)| (key, Some(self.inspect(&it))))
            .collect();
        let mut snapshot = Snapshot {
            sampled_at: Some(
                self.late_round
                    .map_or(now, |it| Millis(START_MS + 1000 * it)),
            ),
            ..Snapshot::default()
        };
        fill(&mut snapshot, monitor, found, Vec::new(), BTreeMap::new());
        snapshot
    }

    fn inspect(&self, trend: &Trend) -> Inspection {
        let findings = JobFindings {
            report: &self.report,
            trend: &trend.jobs,
            threshold_ms: THRESHOLD_MS,
            now: trend.seen_at,
        };
        let previous = trend.inspection.clone().unwrap_or_default();
        let mut found = Inspection::of_jobs(&findings, &previous, &ControlReport::default());
        let delivered_at = findings
            .blocking()
            .map(|it| Millis(trend.seen_at.0 - it.age_ms));
        found.overdue = delivered_at.map(|it| Cause::ConsumerNotAcking.since(it));
        found.paused_for_a_time = self.paused_for_a_time;
        found
    }
}

fn codes(snapshot: &Snapshot) -> String {
    let Some(entry) = snapshot.entries.first() else {
        let is_known = snapshot.first_jobs.is_empty() && snapshot.undecided.is_empty();
        return if is_known { "ok" } else { "unknown" }.to_owned();
    };
    let all = [&entry.condition].into_iter().chain(&entry.others);
    all.map(|it| it.cause.code()).collect::<Vec<_>>().join("+")
}
