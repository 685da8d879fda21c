use tanda_model::{
    Caller, DepartureReason, GroupId, NodeId, QueueId, VhostId,
    manage::monitor::{QueueSample, Readings},
};
use tanda_runtime::clock::Clock;

use super::*;
use crate::http::endpoints::queues::samples::SampleRequest;
use crate::http::principal::Principal;
use crate::http::protocol::{Pages, Query};
use crate::http::views::queue_rows::QueueRow;

/// Feeds a history with rounds; the first is at 5 seconds.
struct Rounds {
    history: QueueHistory,
    now: Millis,
    leader: NodeId,
}

impl Rounds {
    fn new(budget_bytes: usize) -> Self {
        Self {
            history: QueueHistory::new((budget_bytes * MEMORY_LIMIT_DIVISOR) as u64),
            now: Millis(0),
            leader: NodeId(1),
        }
    }

    /// `None` is a round in which no group answers.
    fn next(&mut self, queues: impl Into<Option<Vec<QueueSample>>>) {
        self.after(5000, queues.into());
    }

    fn after(&mut self, elapsed_ms: u64, queues: Option<Vec<QueueSample>>) {
        let mut round = Round {
            started_at: Millis(self.now.0 + elapsed_ms),
            previous_started_at: self.now,
            interval_ms: 5000,
            ..Round::default()
        };
        self.now = round.started_at;
        if let Some(queues) = queues {
            let (at, leader) = (self.now, Some(self.leader));
            self.history.on_slice(
                &round,
                &SampledSlice {
                    at,
                    leader,
                    queues,
                    unchanged: [].into(),
                },
            );
            round.complete_groups = [GroupId(1), GroupId(2)].into();
        }
        self.history.on_round_end(&round);
    }

    fn timeline(&self, id: u32) -> Timeline {
        self.history
            .timeline(QueueKey::of(&queue(id, 0, 0)), self.now)
    }

    fn length(&self, id: u32, seconds: u64) -> Option<u64> {
        Some(self.timeline(id).at(seconds * 1000)?.lengths[0])
    }

    fn bytes(&self) -> usize {
        self.history
            .table
            .lock()
            .series
            .values()
            .map(|it| it.bytes.len())
            .sum()
    }
}

fn queue(id: u32, length: u64, published: u64) -> QueueSample {
    let mut it = QueueSample::named(GroupId(1), VhostId::DEFAULT, "q".into());
    (it.id, it.depths.messages) = (QueueId(id), length);
    it.readings.insert(Box::new(Readings::ZERO)).counters[0].total = published;
    it
}

#[test]
fn extreme_values_survive_the_encoding() {
    let (mut rounds, lengths) = (Rounds::new(1 << 20), [u64::MAX, 0, 1 << 63, 1]);
    for length in lengths {
        rounds.next(vec![queue(1, length, 0)]);
    }
    assert_eq!(
        [5, 10, 15, 20].map(|it| rounds.length(1, it)),
        lengths.map(Some)
    );
}

#[test]
fn an_outage_a_stall_and_the_time_before_the_first_sample_are_unknown() {
    let mut rounds = Rounds::new(1 << 20);
    for is_up in [true, true, false, false, false, true, true, false, true] {
        rounds.next(is_up.then(|| vec![queue(1, 7, 7)]));
    }
    rounds.after(60_000, Some(vec![queue(1, 7, 7)]));
    let known: Vec<_> = (0..120)
        .filter(|it| rounds.length(1, *it).is_some())
        .collect();
    assert_eq!(
        known,
        Vec::from_iter((5..=10).chain(30..=35).chain([45, 105]))
    );
    assert_eq!(rounds.timeline(1).since(8000).covered_ms(), 7000);
}

#[test]
fn only_a_queue_that_is_known_to_be_new_starts_at_zero() {
    let first = |was_complete: bool, arrived: u64| {
        let mut rounds = Rounds::new(1 << 20);
        rounds.next(vec![]);
        rounds.history.table.lock().last_round.is_complete = was_complete;
        let mut sample = queue(1, 7, 7);
        sample.outcomes.get_or_insert_default().ledger.arrived = arrived;
        let present = Point::of(&sample, Some(rounds.leader), Millis(6000));
        let ledger = &sample.outcomes().ledger;
        let early = (rounds.history).of_new_queue(QueueKey::of(&sample), &present, ledger);
        let early = early.and_then(|it| it.ending_with(present).at(5500));
        rounds.next(vec![sample]);
        (early.map(|it| it.lengths[0]), rounds.length(1, 7))
    };
    assert_eq!(first(true, 7), (Some(0), Some(0)));
    // The node has started, or a group has had no leader.
    assert_eq!(first(false, 7), (None, None));
    // Another leader has counted two of the jobs.
    assert_eq!(first(true, 9), (None, None));
}

#[test]
fn counters_rise_evenly_and_continue_after_a_change_of_leader() {
    let mut rounds = Rounds::new(1 << 20);
    for (leader, published) in [(1, 0), (1, 0), (1, 50), (2, 60), (2, 70), (2, 5)] {
        rounds.leader = NodeId(leader);
        rounds.next(vec![queue(1, 0, published)]);
    }
    let present = Point::of(&queue(1, 0, 9), Some(NodeId(2)), Millis(32_000));
    let timeline = rounds.timeline(1).ending_with(present);
    let total = |seconds: u64| timeline.at(seconds * 1000).map(|it| it.counters[0]);
    assert_eq!(
        [9, 12, 20, 25, 31].map(total),
        [0, 20, 110, 120, 127].map(Some)
    );
    assert_eq!([17, 27].map(total), [None; 2]);
}

#[test]
fn outcomes_rise_evenly_and_are_not_counted_twice_after_a_change_of_leader() {
    let mut rounds = Rounds::new(1 << 20);
    for (leader, expired) in [(1, 0), (1, 10), (1, 60), (2, 70)] {
        rounds.leader = NodeId(leader);
        let mut sample = queue(1, 0, 0);
        let ledger = &mut sample.outcomes.get_or_insert_default().ledger;
        ledger.add_departures(DepartureReason::DroppedExpired, expired);
        rounds.next(vec![sample]);
    }
    let present = Point::of(&queue(1, 0, 0), Some(NodeId(2)), Millis(22_000));
    let timeline = rounds.timeline(1).ending_with(present);
    let dropped = |seconds: u64| Some(timeline.at(seconds * 1000)?.outcomes()?.dropped);
    assert_eq!([10, 12, 15, 20].map(dropped), [10, 30, 60, 70].map(Some));
    assert_eq!(dropped(17), None);
    let is_unbroken = |start_ms| rounds.timeline(1).is_unbroken_since(start_ms);
    assert_eq!([0, 10_000, 20_000].map(is_unbroken), [false, false, true]);
}

#[test]
fn failures_and_waits_continue_after_a_change_of_leader() {
    let mut rounds = Rounds::new(1 << 20);
    for (leader, failed, waits_ms) in [
        (1, 0, &[][..]),
        (1, 10, &[900]),
        (1, 10, &[900]),
        (2, 5, &[100]),
        (2, 15, &[100, 200, 400]),
    ] {
        rounds.leader = NodeId(leader);
        let mut sample = queue(1, 0, 0);
        let jobs = &mut sample.outcomes.get_or_insert_default().jobs;
        jobs.failed = failed;
        waits_ms.iter().for_each(|it| jobs.wait.add(*it));
        rounds.next(vec![sample]);
    }
    let present = Point::of(&queue(1, 0, 0), Some(NodeId(2)), Millis(27_000));
    let timeline = rounds.timeline(1).ending_with(present);
    let failed = |seconds: u64| Some(timeline.at(seconds * 1000)?.jobs()?.failed);
    assert_eq!([7, 15, 20, 26].map(failed), [4, 10, 15, 25].map(Some));
    let wait = |seconds: u64| timeline.mean_wait_ms(seconds * 1000, seconds * 1000 + 2000);
    assert_eq!([6, 11, 21].map(wait), [Some(900), None, Some(300)]);
}

#[test]
fn a_sample_without_outcomes_has_the_retries_of_the_newest_point() {
    let (mut rounds, mut sample) = (Rounds::new(1 << 20), queue(1, 9, 0));
    sample.depths.delayed = 9;
    assert_eq!(rounds.history.retrying(&sample), None);
    let mut sampled = sample.clone();
    sampled.outcomes.get_or_insert_default().retrying = 5;
    rounds.next(vec![sampled]);
    assert_eq!(rounds.history.retrying(&sample), Some(5));
    sample.depths.delayed = 2;
    assert_eq!(rounds.history.retrying(&sample), Some(2));
}

#[test]
fn a_round_during_a_request_neither_hides_a_gap_nor_ends_a_quiet_time_early() {
    for is_up in [true, false] {
        let mut rounds = Rounds::new(1 << 20);
        for is_up in [true, is_up, true] {
            rounds.next(is_up.then(|| vec![queue(1, 0, 0)]));
        }
        let present = Point::of(&queue(1, 0, 90), Some(rounds.leader), Millis(14_000));
        let point = rounds.timeline(1).ending_with(present).at(10_000);
        assert_eq!(point.map(|it| it.counters[0]), is_up.then_some(0));
    }
}

#[test]
fn a_moved_queue_keeps_its_history_without_the_partial_copy() {
    let mut rounds = Rounds::new(1 << 20);
    let copy = |length| QueueSample {
        group: GroupId(2),
        ..queue(1, length, 0)
    };
    rounds.next(vec![queue(1, 9, 0)]);
    rounds.next(vec![copy(0), queue(1, 9, 0)]);
    rounds.next(vec![queue(1, 9, 0), copy(4)]);
    (0..2).for_each(|_| rounds.next(vec![copy(9)]));
    assert!(
        rounds
            .timeline(1)
            .points
            .iter()
            .all(|it| it.lengths[0] == 9)
    );
    assert_eq!([5, 25].map(|it| rounds.length(1, it)), [Some(9); 2]);
}

#[test]
fn quiet_and_deleted_queues_release_their_memory() {
    let mut rounds = Rounds::new(1 << 20);
    (0..100).for_each(|it| rounds.next(vec![queue(1, it, it)]));
    (0..17_400).for_each(|_| rounds.next(vec![queue(1, 3, 100)]));
    assert!(rounds.bytes() <= 16, "{}", rounds.bytes());
    assert_eq!(rounds.length(1, 1200), Some(3));
    (0..2).for_each(|_| rounds.next(vec![]));
    assert_eq!(rounds.bytes(), 0);
}

#[test]
fn busy_queues_share_the_budget_and_still_cover_the_hour() {
    let mut rounds = Rounds::new(4000);
    for round in 1..=1440 {
        let queues = (0..10).map(|id| queue(id, round, round * 500)).collect();
        rounds.next((round != 1000).then_some(queues));
        assert!(rounds.bytes() <= 4000);
    }
    let timeline = rounds.timeline(3);
    assert_eq!(timeline.at(5_000_000), None);
    for seconds in (3600..4600).chain(5400..=7200) {
        let point = timeline.at(seconds * 1000).unwrap();
        assert_eq!(point.counters[0], seconds * 100);
        assert!(seconds - point.lengths[0] * 5 <= 360, "{point:?}");
    }
}

#[test]
fn a_busy_queue_has_a_day_of_history_and_every_sample_of_the_hour() {
    let mut rounds = Rounds::new(1 << 20);
    (1..=18_000).for_each(|it| rounds.next(vec![queue(1, it, it * 500)]));
    assert!(rounds.bytes() <= 12 << 10, "{}", rounds.bytes());
    let timeline = rounds.timeline(1);
    assert_eq!(timeline.at(2_000_000), None);
    for seconds in (3600..=90_000).step_by(35) {
        let point = timeline.at(seconds * 1000).unwrap();
        let lag_s = seconds - point.lengths[0] * 5;
        assert_eq!(point.counters[0], seconds * 100);
        assert!(lag_s <= if seconds > 86_400 { 0 } else { 300 }, "{point:?}");
    }
}

#[test]
fn only_the_samples_of_a_page_count_against_the_limit_of_a_list() {
    let (mut rounds, sample) = (Rounds::new(1 << 20), queue(1, 1, 1));
    (0..720).for_each(|_| rounds.next(vec![sample.clone()]));
    let row = QueueRow {
        ledger: None,
        work: None,
        retrying: None,
        vhost: "/",
        cluster: None,
        sample: &sample,
        controls: Default::default(),
        viewer: &Principal::Caller(Caller::Anyone, "/".into()),
        attention: &Default::default(),
        dead_letter_queue: None,
        is_unavailable: false,
    };
    let is_listed = |more: &str| {
        let text = format!("msg_rates_age=3500&msg_rates_incr=7&sort=exclusive{more}");
        let (query, pages) = (
            Query::read(Some(&text)).unwrap(),
            Pages::read(Some(&text)).unwrap(),
        );
        let request = SampleRequest::read(&query, &Clock::start(rounds.now))
            .unwrap()
            .unwrap();
        request
            .list(&rounds.history, &pages, &vec![row; 300])
            .is_ok()
    };
    assert_eq!(["", "&page=1&page_size=5"].map(is_listed), [false, true]);
}
