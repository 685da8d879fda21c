//! Moves a changing queue between the engines of three groups. The test carries their calls.

use std::collections::VecDeque;

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::SeedableRng;
use tanda_engine::{Engine, Journal, describe_snapshot, expand_state, record_kind};
use tanda_model::cluster::call::{Call, CallKind, Order, Return, ReturnKind};
use tanda_model::cluster::copy::CopyChunk;
use tanda_model::manage::controls::{ControlChange, SetControl};
use tanda_model::manage::monitor::ReadLedger;
use tanda_model::manage::quotas::{ChangeQuota, ListQuotas};
use tanda_model::manage::schedules::OnSchedule;
use tanda_model::manage::schedules::ScheduleAction::{Delete, Pause};
use tanda_model::{
    AdminCall, AdminReply, AdminRequest, CALLS, ClusterChangeError, EngineConfig, Event, GroupHint,
    GroupId, GroupReply, GroupRequest, KeyKind, LeaseMode, Ledger, MessageId, MissingOrderingKey,
    MissingThrottleKey, NodeId, Ordering, Output, QueueRequest, QueueSpec, Reclassify, Request,
    Resource, Settlement, SubId, SubRequest, Subject, ThrottleLimit, ThrottleSpec, ThrottleUnit,
    VhostId,
};

use crate::harness::late_reads::ReadMode;
use crate::harness::random::Random;
use crate::harness::replica::saving_memory;
use crate::harness::{CONN, Harness, Msg, batch, build, delivered_ids, settle_batch};

const TARGET: usize = 2;
/// The tokens from this one on are those of the meta group's calls.
const CALL_TOKENS: u32 = 1 << 20;
const GRANT_TOKEN: u32 = CALL_TOKENS - 1;

struct World {
    groups: [Harness; 3],
    source: usize,
    calls: VecDeque<(usize, u32, Call)>,
    returns: VecDeque<(u32, GroupRequest)>,
    grant: Option<Return>,
    /// The chunks that the target has received.
    chunks: Vec<CopyChunk>,
    answers: Vec<Result<(), ClusterChangeError>>,
    stamps: Vec<Option<u64>>,
    sub: Option<SubId>,
    leased: Vec<MessageId>,
    random: Random,
}

impl World {
    /// The queue `q` is in the meta group for one seed in three, and otherwise in group 1.
    fn new(seed: u64) -> Self {
        let config = |group| EngineConfig {
            is_replicated: true,
            has_groups: true,
            group: GroupId(group),
            ..saving_memory(seed, build::paging_config(3, 4))
        };
        let mut w = Self {
            groups: [0, 1, 2].map(|it| Harness::with_config(config(it))),
            source: usize::from(seed % 3 != 2),
            calls: VecDeque::new(),
            returns: VecDeque::new(),
            grant: None,
            chunks: Vec::new(),
            answers: Vec::new(),
            stamps: Vec::new(),
            sub: None,
            leased: Vec::new(),
            random: Random(SplitMix64::seed_from_u64(seed)),
        };
        if w.source == 1 {
            w.announce();
        }
        let key = vec![build::key_part(KeyKind::Header, "group")];
        let ordering = match seed % 5 {
            3 => build::ordered_by(key, MissingOrderingKey::Reject),
            _ => Ordering::None,
        };
        let spec = QueueSpec {
            name: "q".to_owned(),
            max_attempts: 2,
            dedup_window_ms: 300,
            ordering,
            ..QueueSpec::default()
        };
        w.ask(0, AdminRequest::CreateQueue(Box::new(spec)));
        w.announce();
        w.settle();
        w.sub = Some(w.groups[w.source].subscribe(CONN, "q", Some(1)));
        w.publish(200);
        w
    }

    fn announce(&mut self) {
        let meta = &mut self.groups[0];
        meta.engine.set_groups(meta.now, hints(), false);
    }

    fn handle(&mut self, group: usize, request: Request) {
        let mut out = self.groups[group].handle(request);
        out.extend(self.groups[group].run());
        self.take(group, out);
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "other replies do not matter"
    )]
    fn take(&mut self, group: usize, out: Vec<Output>) {
        self.leased.extend(delivered_ids(&out));
        for output in out {
            let Event::Admin { token, reply } = output.event else {
                continue;
            };
            match *reply {
                AdminReply::ClusterChanged(result) => self.answers.push(result),
                AdminReply::Group(reply) => match *reply {
                    GroupReply::Call(to, call) if group == 0 => {
                        self.calls.push_back((to.0.into(), token, call))
                    }
                    GroupReply::Call(_, call @ Call(CallKind::TenantGrants(..))) => {
                        self.ask_for_tokens(group, token, call)
                    }
                    GroupReply::Return(it) if token == GRANT_TOKEN => self.grant = Some(it),
                    GroupReply::Return(it) => self
                        .returns
                        .push_back((token - CALL_TOKENS, GroupRequest::Return(Some(it)))),
                    GroupReply::Held(stamp) => self.stamps.push(stamp),
                    _ => {}
                },
                _ => {}
            }
        }
    }

    fn ask(&mut self, group: usize, request: impl Into<AdminRequest>) {
        let (reply, request) = (build::reply_to(CONN, 0), request.into());
        self.handle(group, Request::Admin { reply, request });
    }

    /// A request for tokens takes no step.
    fn ask_for_tokens(&mut self, group: usize, ticket: u32, call: Call) {
        let reply = build::reply_to(CONN, GRANT_TOKEN);
        let request = GroupRequest::Call(call).into();
        self.handle(0, Request::Admin { reply, request });
        let reply = build::reply_to(CALLS, ticket);
        let request = GroupRequest::Return(self.grant.take()).into();
        self.handle(group, Request::Admin { reply, request });
    }

    fn begin_move(&mut self) {
        let (vhost, name, to) = (VhostId::DEFAULT, "q".to_owned(), NodeId(2));
        self.ask(0, GroupRequest::Move { vhost, name, to });
    }

    /// Carries one call or result, if there is any. A complete copy must equal its source.
    fn step(&mut self) -> bool {
        if let Some((group, token, call)) = self.calls.pop_front() {
            let mut is_complete = false;
            if let CallKind::Order {
                order: Order::StoreCopy(chunk),
                ..
            } = &call.0
            {
                is_complete = chunk.graces.is_some();
                self.chunks.push((**chunk).clone());
            }
            let (reply, request) = (
                build::reply_to(CONN, CALL_TOKENS + token),
                GroupRequest::Call(call).into(),
            );
            self.handle(group, Request::Admin { reply, request });
            if is_complete && self.sub.is_some() {
                self.assert_copied();
            }
        } else if let Some((token, result)) = self.returns.pop_front() {
            let (reply, request) = (build::reply_to(CALLS, token), result.into());
            self.handle(0, Request::Admin { reply, request });
        } else {
            return false;
        }
        true
    }

    fn assert_copied(&mut self) {
        let [source, target] = [self.source, TARGET].map(|it| self.state(it));
        let differing = source.iter().zip(&target).find(|it| it.0 != it.1);
        assert_eq!((differing, source.len()), (None, target.len()));
        let pages = |it: usize| self.groups[it].engine.status().page_slots().count();
        assert_eq!(pages(self.source), pages(TARGET));
        self.groups[TARGET].assert_replicated();
    }

    /// Runs until the target has received another chunk, or nothing is left to do.
    fn copy_chunk(&mut self) {
        let before = self.chunks.len();
        while self.chunks.len() == before && self.step() {}
    }

    /// Carries the chunks that the source has read, whose travel time would extend the queue's
    /// deduplication windows. The target's answers stay in flight.
    fn store_read_chunks(&mut self) {
        let mut later = VecDeque::new();
        loop {
            match self.returns.front() {
                _ if !self.calls.is_empty() => {}
                Some((_, GroupRequest::Return(Some(Return(ReturnKind::Copied(_)))))) => {}
                Some(_) => {
                    later.extend(self.returns.pop_front());
                    continue;
                }
                None => break,
            }
            self.step();
        }
        self.returns = later;
    }

    fn advance(&mut self, ms: u64) {
        for group in 0..3 {
            let out = self.groups[group].advance(ms);
            self.take(group, out);
        }
    }

    fn settle(&mut self) {
        let is_due = |it: &Harness| it.engine.next_deadline().is_some_and(|at| at <= it.now);
        while self.step() || self.groups.iter().any(is_due) {
            self.advance(0);
        }
    }

    /// The messages, keys, weights, controls and schedules in a group.
    fn state(&mut self, group: usize) -> Vec<String> {
        let (h, mut snapshot, mut records) = (&mut self.groups[group], Vec::new(), Vec::new());
        h.engine.begin_snapshot(h.now, &h.journal);
        while !h.engine.snapshot_slice(1 << 20, &mut snapshot) {}
        for record in snapshot {
            let read = &mut |slot, into: &mut Vec<u8>| h.journal.read_page(slot, into);
            expand_state(&record, read, &mut records).unwrap();
        }
        let mut lines = describe_snapshot(&records, h.now).unwrap();
        lines.retain(|it| {
            it.starts_with('q') || it.starts_with("Control") || it.starts_with("Schedule")
        });
        lines
    }

    fn messages(&mut self) -> [usize; 3] {
        [0, 1, 2].map(|it| {
            self.state(it)
                .iter()
                .filter(|it| it.contains(" Image "))
                .count()
        })
    }

    fn publish(&mut self, count: u64) {
        let random = &mut self.random;
        let messages = (0..count).map(|_| Msg {
            idempotency_key: random.chance(40).then(|| random.below(300).to_string()),
            ..Msg::to("q")
                .key(random.pick(&["a", "a", "b", "c"]))
                .weight(random.pick(&[1, 1, 1, 5]))
                .header("group", &random.below(9).to_string())
                .delay(random.pick(&[0, 0, 0, 0, 150, 90_000]))
                .payload(&"x".repeat(random.index(90)))
        });
        let request = QueueRequest::Publish(batch(&messages.collect::<Vec<_>>()));
        self.handle(
            self.source,
            Request::Queue(build::reply_to(CONN, 0), request),
        );
    }

    fn change(&mut self) {
        let source = self.source;
        match self.random.below(200) {
            0 => self.ask(source, build::purge_queue("q")),
            1..8 => self.ask(source, build::redrive("q.dlq", 2, Reclassify::default())),
            8..20 => {
                let changes = vec![ControlChange::Weight(self.random.pick(&[None, Some(3)]))];
                let control = SetControl {
                    vhost: VhostId::DEFAULT,
                    name: "q".to_owned(),
                    key: Some("b".to_owned()),
                    changes,
                };
                self.ask(source, control.into_request());
            }
            20..32 => {
                let (vhost, queue) = (VhostId::DEFAULT, "q".to_owned());
                let name = self.random.below(12).to_string();
                let request = match self.random.pick(&[None, None, Some(Pause), Some(Delete)]) {
                    Some(action) => OnSchedule {
                        vhost,
                        queue,
                        name,
                        action,
                    }
                    .into_request(),
                    None => {
                        build::set_schedule("q", &name, build::every(1_000 + self.random.below(3)))
                            .into_request()
                    }
                };
                self.ask(source, request);
            }
            32..70 => self.publish(4),
            70..130 => self.handle(
                source,
                Request::Sub(self.sub.unwrap(), SubRequest::Grant(5)),
            ),
            _ => {
                let all = [
                    Settlement::Ack,
                    build::failure(Some(0)),
                    build::failure(Some(40)),
                ];
                let items: Vec<_> = self
                    .leased
                    .drain(..)
                    .map(|id| (id, self.random.pick(&all)))
                    .collect();
                let request = QueueRequest::Settle(settle_batch("q", &items));
                self.handle(source, Request::Queue(build::reply_to(CONN, 0), request));
            }
        }
    }

    fn assert_refused(&self, expected: &str) {
        let [Err(ClusterChangeError::Refused(text))] = &self.answers[..] else {
            panic!("{:?}", self.answers)
        };
        assert!(text.contains(expected), "{text}");
    }
}

fn hints() -> Vec<GroupHint> {
    let hint = |it| GroupHint {
        group: GroupId(it),
        leader: Some(NodeId(it.into())),
        is_open: true,
    };
    vec![hint(1), hint(2)]
}

#[test]
fn a_copy_equals_a_queue_that_changes_meanwhile() {
    for seed in 0..14 {
        println!("seed {seed}");
        let mut w = World::new(seed);
        (0..20).for_each(|_| w.change());
        w.begin_move();
        while w.answers.is_empty() {
            w.copy_chunk();
            w.store_read_chunks();
            w.advance(25);
            (0..=seed % 7).for_each(|_| w.change());
        }
        w.settle();
        assert_eq!(w.answers, [Ok(())]);
        let last = w.chunks.pop().unwrap();
        assert!(last.graces.is_some());
        assert_eq!(
            w.messages().map(|it| it as u64),
            [0, 0, last.progress.messages]
        );
        assert!(!w.state(0).iter().any(|it| it.starts_with("Schedule")));
        w.groups[TARGET].restart(0);
        let mut moved = Ledger::default();
        for name in ["q", "q.dlq"] {
            let request = ReadLedger {
                vhost: VhostId::DEFAULT,
                name: name.to_owned(),
            };
            let reply = w.groups[TARGET].admin(request.into_request());
            moved += &ReadLedger::from_reply(reply).flatten().unwrap().ledger;
        }
        let mut counted = w.groups[w.source].engine.status().ledger_totals().clone();
        counted.arrived = counted.departed_total() + last.progress.messages;
        assert_eq!(moved, counted);
    }
}

#[test]
fn a_copy_reads_each_page_and_content_once() {
    // These seeds give lane pages, both ways to fill mixed pages, and ordering groups.
    for seed in [0, 1, 3, 6] {
        let mut w = World::new(seed);
        w.publish(400);
        w.settle();
        let pages = w.groups[w.source].engine.status().page_slots().count();
        let once = w.messages()[w.source] + pages;
        w.groups[w.source].journal.reads.count = 0;
        w.begin_move();
        w.ask(0, GroupRequest::Hold(true));
        w.settle();
        let [_, source, target] = w.groups.each_ref().map(|it| it.journal.reads.count);
        // A page can span two chunks.
        assert!(
            (once..=once + w.chunks.len()).contains(&source),
            "{source} for {once}"
        );
        assert!(pages > 50 && target == 0, "{target} for {pages}");
    }
}

#[test]
fn a_queue_keeps_changing_while_its_copy_waits_for_the_disk() {
    for seed in 0..6 {
        let mut w = World::new(seed);
        let reads = &mut w.groups[w.source].journal.reads;
        (reads.mode, reads.is_paused) = (ReadMode::LateOnly, true);
        w.begin_move();
        // The chunks of deduplication keys need no read.
        w.settle();
        assert_eq!((w.answers.len(), w.messages()[TARGET]), (0, 0));
        while w.answers.is_empty() {
            for _ in 0..8 {
                let source = &mut w.groups[w.source];
                source.journal.reads.is_paused = false;
                if source.journal.reads.is_busy() {
                    source.complete_read();
                }
                source.journal.reads.is_paused = true;
                // With the slower disks, chunks leave before they are full.
                w.advance(seed * 10);
                w.copy_chunk();
            }
            w.change();
        }
        assert_eq!(w.answers, [Ok(())], "seed {seed}");
    }
}

#[test]
fn a_deletion_ends_a_copy_that_waits_for_the_disk() {
    for seed in [1, 2] {
        let mut w = World::new(seed);
        let reads = &mut w.groups[w.source].journal.reads;
        (reads.mode, reads.is_paused) = (ReadMode::Late, true);
        w.begin_move();
        w.copy_chunk();
        w.ask(w.source, build::delete_queue("q"));
        w.copy_chunk();
        w.assert_refused("was deleted");
    }
}

#[test]
fn a_restart_of_any_group_at_any_step_leaves_one_queue() {
    for (seed, group) in [(1, 0), (1, 1), (1, 2), (2, 0), (2, 2)] {
        for steps in 0.. {
            let mut w = World::new(seed);
            w.ask(w.source, build::purge_queue("q"));
            w.publish(40);
            w.sub = None;
            let count = w.messages()[w.source];
            assert!(count > 30);
            w.begin_move();
            if !(0..steps).all(|_| w.step()) {
                break;
            }
            w.groups[group].restart_unchecked(0);
            if group == 0 {
                w.calls.clear();
                w.returns.clear();
                w.announce();
            }
            w.settle();
            w.advance(10_000);
            w.settle();
            let mut counts = w.messages();
            counts.sort_unstable();
            assert_eq!(counts, [0, 0, count], "group {group} after {steps} steps");
            w.begin_move();
            w.settle();
            assert_eq!(
                (w.answers.pop(), w.messages()),
                (Some(Ok(())), [0, 0, count])
            );
        }
    }
}

#[test]
fn a_failed_copy_is_explained_and_deleted() {
    type Fault = fn(&mut World);
    let faults: [(Fault, &str); 7] = [
        (
            |w| w.groups[TARGET].journal.room_bytes = Some(10_000),
            "short of space",
        ),
        (|w| w.groups[TARGET].restart(0), "changed its leader"),
        (
            |w| w.groups[TARGET].journal.room_bytes = Some(0),
            "short of space",
        ),
        (
            |w| w.groups[TARGET].journal.pages_full = true,
            "short of space",
        ),
        (
            |w| w.groups[w.source].journal.contents_unreadable = true,
            "cannot read",
        ),
        (
            |w| w.groups[w.source].journal.pages_unreadable = true,
            "cannot read",
        ),
        (|w| w.ask(w.source, build::delete_queue("q")), "was deleted"),
    ];
    for (seed, (fault, expected)) in [1, 2]
        .into_iter()
        .flat_map(|seed| faults.map(|it| (seed, it)))
    {
        let mut w = World::new(seed);
        w.begin_move();
        (0..3).for_each(|_| w.copy_chunk());
        assert!(w.messages()[TARGET] > 0);
        fault(&mut w);
        w.settle();
        w.assert_refused(expected);
        assert_eq!(w.state(TARGET), [""; 0]);
    }
}

#[test]
fn a_backup_delays_only_the_pause_and_a_repeated_request_joins() {
    let mut w = World::new(0);
    w.begin_move();
    w.copy_chunk();
    w.begin_move();
    for _ in 0..2 {
        w.ask(0, GroupRequest::Hold(true));
        w.settle();
        // The meta group compares the target's queues with its own.
        w.advance(10_000);
        w.settle();
    }
    assert!(w.answers.is_empty() && w.stamps[0].is_some() && w.stamps[0] == w.stamps[1]);
    let [_, count, copied] = w.messages();
    assert_eq!(count, copied);
    let list = w.groups[TARGET].admin(AdminRequest::ListQueues(VhostId::DEFAULT));
    assert!(!format!("{list:?}").contains("\"q\""), "{list:?}");
    w.ask(0, GroupRequest::Hold(false));
    w.advance(100);
    w.settle();
    assert_eq!(w.answers, [Ok(()), Ok(())]);
    let records = w.chunks.last().unwrap().records.iter();
    let kinds: Vec<_> = records.map(|it| record_kind(it)).collect();
    assert_eq!(kinds, ["Queue", "Ledger"], "the pause copies no message");
}

#[test]
fn a_quota_counts_the_bytes_and_refusals_of_a_moving_queue_once() {
    for seed in [1, 2] {
        let mut w = World::new(seed);
        let (subject, changes) = (
            Subject::Vhost("/".into()),
            vec![(Resource::StoredBytes, Some(1))],
        );
        w.ask(0, ChangeQuota { subject, changes }.into_request());
        let usage = |w: &mut World| {
            for _ in 0..2 {
                w.advance(250);
                w.settle();
            }
            let reply = w.groups[0].admin(ListQuotas { subject: None }.into_request());
            let bytes = ListQuotas::from_reply(reply)
                .unwrap()
                .remove(0)
                .stored_bytes;
            (bytes.used, bytes.refusals)
        };
        let (used, _) = usage(&mut w);
        assert!(used > 0);
        w.begin_move();
        w.ask(0, GroupRequest::Hold(true));
        let request = QueueRequest::Publish(batch(&[Msg::to("q")]));
        w.handle(w.source, Request::Queue(build::reply_to(CONN, 0), request));
        assert_eq!(usage(&mut w), (used, 1));
        assert!(w.messages()[TARGET] > 0);
    }
}

#[test]
fn a_copy_begins_again_after_too_many_changes() {
    let mut w = World::new(0);
    w.publish(7_000);
    w.begin_move();
    w.ask(0, GroupRequest::Hold(true));
    while w.step() {}
    w.ask(1, build::purge_queue("q"));
    w.advance(100);
    w.settle();
    w.ask(0, GroupRequest::Hold(false));
    w.advance(100);
    w.settle();
    assert_eq!(w.answers, [Ok(())]);
    assert_eq!(w.chunks.iter().filter(|it| it.id.sequence == 0).count(), 2);
}

#[test]
fn a_copy_begins_again_while_requests_are_in_flight() {
    let mut w = World::new(0);
    w.publish(7_000);
    w.begin_move();
    while w.chunks.last().is_none_or(|it| it.progress.copied < 4_000) {
        w.copy_chunk();
    }
    w.ask(1, build::purge_queue("q"));
    w.settle();
    assert_eq!(w.answers, [Ok(())]);
    assert_eq!(w.chunks.iter().filter(|it| it.id.sequence == 0).count(), 2);
}

#[test]
fn a_copy_that_cannot_catch_up_ends() {
    for (payload_bytes, moves) in [(50_000, true), (700_000, false)] {
        let mut w = World::new(0);
        let messages = [(); 3].map(|()| Msg::to("q").payload(&"x".repeat(payload_bytes)));
        w.begin_move();
        while w.answers.is_empty() {
            let request = QueueRequest::Publish(batch(&messages));
            w.handle(1, Request::Queue(build::reply_to(CONN, 0), request));
            w.copy_chunk();
            // The slower publisher sends once in each round trip, and the faster for each chunk.
            if moves {
                w.store_read_chunks();
            }
        }
        match moves {
            true => assert_eq!(w.answers, [Ok(())]),
            false => w.assert_refused("changes faster"),
        }
    }
}

#[test]
fn a_copy_recovers_from_a_burst_and_its_chunks_shrink_again() {
    let mut w = World::new(0);
    w.begin_move();
    for _ in 0..8 {
        w.copy_chunk();
        let messages = [(); 30].map(|()| Msg::to("q").payload(&"x".repeat(5_000)));
        let request = QueueRequest::Publish(batch(&messages));
        w.handle(1, Request::Queue(build::reply_to(CONN, 0), request));
    }
    w.settle();
    assert_eq!(w.answers, [Ok(())]);
    assert!(w.chunks[20..].iter().all(|it| it.bytes() < 20_000));
    let paused = w.chunks.iter().filter(|it| it.dedup_window_ms.is_none());
    assert_eq!(paused.count(), 1);
}

#[test]
fn a_copy_waits_for_a_busy_source_and_can_be_cancelled() {
    let mut w = World::new(0);
    w.begin_move();
    for _ in 0..200 {
        if let Some((_, GroupRequest::Return(Some(Return(ReturnKind::Copied(chunk)))))) =
            w.returns.front_mut()
        {
            chunk.is_busy = true;
        }
        if !w.step() {
            w.advance(200);
        }
    }
    assert_eq!(
        (w.answers.len(), w.chunks.pop().unwrap().progress.backlog),
        (0, 0)
    );
    let (vhost, name, to) = (VhostId::DEFAULT, "q".to_owned(), NodeId(1));
    w.ask(0, GroupRequest::Move { vhost, name, to });
    assert_eq!(w.answers.pop(), Some(Ok(())));
    w.settle();
    w.advance(200);
    w.settle();
    w.assert_refused("cancelled");
    assert_eq!(w.state(TARGET), [""; 0]);
}

/// The placements of a paused move are the same in every cluster version.
#[test]
fn a_move_ends_after_all_groups_have_stopped() {
    for seed in [1, 2] {
        for steps in 0.. {
            let mut w = World::new(seed);
            w.ask(w.source, build::purge_queue("q"));
            w.publish(10);
            w.sub = None;
            let count = w.messages()[w.source];
            w.begin_move();
            if !(0..steps).all(|_| w.step()) {
                break;
            }
            w.groups.iter_mut().for_each(|it| it.restart_unchecked(0));
            w.calls.clear();
            w.returns.clear();
            w.announce();
            w.settle();
            w.advance(10_000);
            w.settle();
            let counts = w.messages();
            let home = counts.iter().position(|it| *it == count).unwrap();
            assert_eq!(counts.iter().sum::<usize>(), count, "after {steps} steps");
            w.groups[home].subscribe(CONN, "q", Some(1));
            assert_eq!(delivered_ids(&w.groups[home].run()).len(), 1);
        }
    }
}

#[test]
fn a_group_stops_if_the_pages_of_a_moved_queue_contradict_its_keys() {
    let activates = |call: &Call| {
        matches!(
            call.0,
            CallKind::Order {
                order: Order::Activate { .. },
                ..
            }
        )
    };
    for (seed, is_damaged) in [(1, false), (1, true), (3, true)] {
        let mut w = World::new(seed);
        w.begin_move();
        while !w.calls.front().is_some_and(|it| activates(&it.2)) {
            assert!(w.step());
        }
        let h = &mut w.groups[TARGET];
        h.take_snapshot();
        let (from, mut snapshot) = h.snapshot.clone().unwrap();
        if is_damaged {
            let pages = snapshot
                .iter()
                .rposition(|it| record_kind(it) == "MixedPages");
            snapshot.remove(pages.unwrap());
        }
        // The harness would notice the damage before the engine does.
        let replica = h.replica(from, &snapshot, true);
        let mut engine = Engine::start(replica, h.now, &mut h.journal).unwrap();
        let request = Request::Admin {
            reply: build::reply_to(CONN, CALL_TOKENS),
            request: GroupRequest::Call(w.calls.pop_front().unwrap().2).into(),
        };
        engine.handle(h.now, &mut h.journal, request, &mut Vec::new());
        assert_eq!(h.journal.failure.is_some(), is_damaged, "seed {seed}");
    }
}

/// A paused queue has dropped its wait lists, while the buckets still have the tickets of its jobs.
#[test]
fn a_queue_moves_while_its_jobs_have_tickets() {
    let throttle = |name: &str, window_ms, max_deliveries| ThrottleSpec {
        name: name.to_owned(),
        key: vec![build::key_part(KeyKind::Header, name)],
        limits: vec![ThrottleLimit {
            max_deliveries,
            window_ms,
        }],
        missing: MissingThrottleKey::SharedBucket,
        counts: ThrottleUnit::Deliveries,
    };
    for rounds in 5..40 {
        let mut w = World::new(2);
        let throttles = vec![throttle("group", 100, 1), throttle("absent", 70, 3)];
        let spec = build::subscribe_spec("q", None, LeaseMode::Timed, throttles);
        w.groups[w.source].subscribe_with(CONN, spec);
        w.sub = None;
        (0..rounds).for_each(|_| w.advance(40));
        w.begin_move();
        w.settle();
        assert_eq!(w.answers, [Ok(())], "after {rounds} rounds");
        assert_eq!(w.messages()[w.source], 0);
    }
}
