//! The engines of a meta group and three data groups, whose commits and calls take time.

use std::collections::BTreeMap;

use tanda_model::{
    AdminReply, AdminRequest, CALLS, Call, EngineConfig, Event, GroupHint, GroupId, GroupReply,
    GroupRequest, Millis, NodeId, Output, QueueEvent, QueueKey, QueueSpec, Request, VhostId,
};

use crate::harness::{CONN, Harness, build};

const GROUPS: u8 = 4;
const SYNC_MS: u64 = 3;

#[derive(Clone, Copy)]
struct Caller {
    group: usize,
    ticket: u32,
}

enum Step {
    /// The group has committed the records of this output.
    Committed(Event),
    Call(Caller, Call),
    Return(u32, GroupRequest),
}

/// One direction of the link between two groups.
#[derive(Default)]
struct Link {
    busy_until_us: u64,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Delivery {
    pub(super) group: usize,
    /// Identifies the subscription.
    pub(super) token: u32,
    /// The first letter of the fairness key.
    pub(super) tenant: Option<char>,
    pub(super) leased_at: Millis,
    pub(super) sent_at: Millis,
}

pub(super) struct Network {
    pub(super) groups: Vec<Harness>,
    pub(super) round_trip_ms: u64,
    /// What each group's commits take besides a round trip and a sync.
    pub(super) extra_commit_ms: [u64; GROUPS as usize],
    /// The time from a lease until its content has been read.
    pub(super) read_ms: u64,
    pub(super) bytes_per_s: u64,
    /// The longest time for which a call or result has waited for its link.
    pub(super) link_wait_ms: u64,
    /// The calls for this group fail.
    pub(super) unreachable: Option<usize>,
    pub(super) deliveries: Vec<Delivery>,
    /// Every call, with its destination.
    pub(super) calls: Vec<(usize, Call)>,
    /// By time and number, each with the group that takes it.
    steps: BTreeMap<(Millis, u32), (usize, Step)>,
    links: BTreeMap<(usize, usize), Link>,
    committed_at: [Millis; GROUPS as usize],
    /// By token: the callers, and the groups that they wait for.
    callers: BTreeMap<u32, (Caller, usize)>,
    replies: BTreeMap<u32, AdminReply>,
    last_number: u32,
}

impl Network {
    pub(super) fn new(round_trip_ms: u64, config: &EngineConfig) -> Self {
        let group = |group| {
            let mut h = Harness::with_config(EngineConfig {
                is_replicated: true,
                has_groups: true,
                group: GroupId(group),
                seed: [u64::from(group), 1, 2, 3],
                ..config.clone()
            });
            h.holds_deliveries = true;
            h
        };
        let mut net = Self {
            groups: (0..GROUPS).map(group).collect(),
            round_trip_ms,
            extra_commit_ms: Default::default(),
            read_ms: 0,
            bytes_per_s: u64::MAX,
            link_wait_ms: 0,
            unreachable: None,
            deliveries: Vec::new(),
            calls: Vec::new(),
            steps: BTreeMap::new(),
            links: BTreeMap::new(),
            committed_at: Default::default(),
            callers: BTreeMap::new(),
            replies: BTreeMap::new(),
            last_number: 1 << 20,
        };
        net.announce();
        net.advance(1_000);
        net
    }

    pub(super) fn now(&self) -> Millis {
        self.groups[0].now
    }

    pub(super) fn announce(&mut self) {
        self.set_hints(true);
    }

    fn set_hints(&mut self, is_open: bool) {
        let hints = (1..GROUPS).map(|it| GroupHint {
            group: GroupId(it),
            leader: Some(NodeId(it.into())),
            is_open,
        });
        let meta = &mut self.groups[0];
        meta.engine.set_groups(meta.now, hints.collect(), false);
    }

    /// Returns the group that has the new queue.
    pub(super) fn create(&mut self, name: &str) -> usize {
        let spec = QueueSpec {
            name: name.to_owned(),
            ..QueueSpec::default()
        };
        self.admin(0, AdminRequest::CreateQueue(Box::new(spec)));
        self.advance(500);
        self.home(name)
    }

    /// Afterwards, the data groups get no further queue.
    pub(super) fn create_in_meta_group(&mut self, name: &str) {
        self.set_hints(false);
        assert_eq!(self.create(name), 0);
    }

    pub(super) fn home(&self, queue: &str) -> usize {
        let key = QueueKey::Name(VhostId::DEFAULT, queue.into());
        let group = self.groups[0].engine.status().group_of(&key);
        group.map_or(0, |it| it.0.into())
    }

    /// Returns the token of the request.
    pub(super) fn begin(&mut self, group: usize, request: impl Into<AdminRequest>) -> u32 {
        self.last_number += 1;
        let (token, request) = (self.last_number, request.into());
        let reply = build::reply_to(CONN, token);
        self.handle(group, Request::Admin { reply, request });
        token
    }

    pub(super) fn reply(&mut self, token: u32) -> AdminReply {
        let end = self.now().after_ms(600_000);
        loop {
            if let Some(reply) = self.replies.remove(&token) {
                return reply;
            }
            assert!(self.step(end), "no reply");
        }
    }

    pub(super) fn admin(&mut self, group: usize, request: impl Into<AdminRequest>) -> AdminReply {
        let token = self.begin(group, request);
        self.reply(token)
    }

    pub(super) fn handle(&mut self, group: usize, request: Request) {
        let mut out = self.groups[group].handle(request);
        out.extend(self.groups[group].run());
        self.commit(group, out);
    }

    pub(super) fn advance(&mut self, ms: u64) {
        let end = self.now().after_ms(ms);
        while self.step(end) {}
    }

    /// Replaces the leader of a group. Its unsent outputs are lost, and its sent ones arrive.
    pub(super) fn restart(&mut self, group: usize) {
        let mut failed = Vec::new();
        self.callers.retain(|_, (caller, to)| {
            failed.extend((*to == group).then_some(*caller));
            caller.group != group && *to != group
        });
        for (_, (_, step)) in self.steps.extract_if(.., |_, it| it.0 == group) {
            if let Step::Call(caller, _) = step {
                failed.push(caller);
            }
        }
        for (_, step) in self.steps.values_mut() {
            if let Step::Call(caller, _) = step
                && caller.group == group
            {
                caller.ticket = u32::MAX;
            }
        }
        self.groups[group].restart_unchecked(0);
        self.announce();
        failed.into_iter().for_each(|it| self.fail(it));
    }

    /// Like [`Self::restart`], but the former leader sends its deliveries after `late_ms`.
    /// Returns how many those are.
    pub(super) fn depose(&mut self, group: usize, late_ms: u64) -> usize {
        let before = self.deliveries.len();
        for (_, step) in self.steps.values().filter(|it| it.0 == group) {
            if let Step::Committed(Event::Queue(token, QueueEvent::Delivery(batch))) = step {
                let sent_at = self.now().after_ms(late_ms);
                let delivery = |item| Delivery {
                    group,
                    token: *token,
                    tenant: batch.fairness_key(item).chars().next(),
                    leased_at: batch.leased_at,
                    sent_at,
                };
                self.deliveries.extend(batch.items.iter().map(delivery));
            }
        }
        self.restart(group);
        self.deliveries.len() - before
    }

    /// Takes the next step or timer. Returns false once the clock has reached `end`.
    fn step(&mut self, end: Millis) -> bool {
        let timers = self.groups.iter().map(|it| it.engine.next_deadline());
        let timer = timers.zip(0..).filter_map(|(at, group)| Some((at?, group)));
        let (timer_at, group) = timer.min().unwrap_or((Millis::NEVER, 0));
        let step_at = self.steps.keys().next().map_or(Millis::NEVER, |it| it.0);
        let next = timer_at.min(step_at);
        let now = next.min(end).max(self.now());
        self.groups.iter_mut().for_each(|it| it.now = now);
        if next > end {
            return false;
        }
        if timer_at <= step_at {
            let out = self.groups[group].run();
            self.commit(group, out);
            return true;
        }
        match self.steps.pop_first().unwrap().1 {
            (group, Step::Committed(event)) => self.release(group, event),
            (group, Step::Call(caller, _)) if self.unreachable == Some(group) => self.fail(caller),
            (group, Step::Call(caller, call)) => {
                self.callers.insert(self.last_number + 1, (caller, group));
                self.begin(group, GroupRequest::Call(call));
            }
            (group, Step::Return(ticket, result)) => {
                let (reply, request) = (build::reply_to(CALLS, ticket), result.into());
                self.handle(group, Request::Admin { reply, request });
            }
        }
        true
    }

    fn schedule(&mut self, at: Millis, group: usize, step: Step) {
        self.last_number += 1;
        self.steps.insert((at, self.last_number), (group, step));
    }

    fn fail(&mut self, caller: Caller) {
        let step = Step::Return(caller.ticket, GroupRequest::Return(None));
        self.schedule(self.now(), caller.group, step);
    }

    /// Every output waits for a commit, also if its step has logged nothing.
    fn commit(&mut self, group: usize, out: Vec<Output>) {
        let ms = self.round_trip_ms + SYNC_MS + self.extra_commit_ms[group];
        for output in out {
            self.committed_at[group] = self.committed_at[group].max(self.now().after_ms(ms));
            self.schedule(
                self.committed_at[group],
                group,
                Step::Committed(output.event),
            );
        }
    }

    fn release(&mut self, group: usize, event: Event) {
        if let Event::Queue(token, QueueEvent::Delivery(mut batch)) = event {
            let h = &mut self.groups[group];
            let wait_ms = h.engine.conditions().on_delivery_committed(h.now, &batch);
            let wait_ms = wait_ms.max(h.now.until(batch.leased_at.after_ms(self.read_ms)));
            if wait_ms > 0 {
                let step = Step::Committed(Event::Queue(token, QueueEvent::Delivery(batch)));
                return self.schedule(self.now().after_ms(wait_ms), group, step);
            }
            if !h.engine.conditions().on_delivery_ready(h.now, &batch) {
                h.engine.undelivered(h.now, &mut h.journal, CONN, &batch);
                let out = h.run();
                return self.commit(group, out);
            }
            let delivery = |item| Delivery {
                group,
                token,
                tenant: batch.fairness_key(item).chars().next(),
                leased_at: batch.leased_at,
                sent_at: h.now,
            };
            self.deliveries.extend(batch.items.iter().map(delivery));
            h.engine.released(h.now, &mut batch);
            let out = h.run();
            return self.commit(group, out);
        }
        let Event::Admin { token, reply } = event else {
            return;
        };
        if let AdminReply::Group(reply) = &*reply {
            if let GroupReply::Call(to, call) = &**reply {
                let (to, ticket) = (to.0.into(), token);
                self.calls.push((to, call.clone()));
                let step = Step::Call(Caller { group, ticket }, call.clone());
                return self.send((group, to), call.weight_bytes(), step);
            }
            if let GroupReply::Return(result) = &**reply
                && let Some((caller, _)) = self.callers.remove(&token)
            {
                let step = Step::Return(caller.ticket, GroupRequest::Return(Some(result.clone())));
                return self.send((group, caller.group), result.weight_bytes(), step);
            }
        }
        self.replies.insert(token, *reply);
    }

    fn send(&mut self, (from, to): (usize, usize), bytes: usize, step: Step) {
        let now_us = self.now().0 * 1_000;
        let link = self.links.entry((from, to)).or_default();
        let start_us = link.busy_until_us.max(now_us);
        link.busy_until_us = start_us + bytes as u64 * 1_000_000 / self.bytes_per_s;
        self.link_wait_ms = self.link_wait_ms.max((start_us - now_us) / 1_000);
        let at = Millis(link.busy_until_us / 1_000 + self.round_trip_ms / 2);
        self.schedule(at, to, step);
    }
}
