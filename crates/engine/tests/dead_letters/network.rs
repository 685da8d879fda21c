//! One engine, or the engines of three groups whose calls the test carries, loses and delays.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::SeedableRng;
use tanda_model::cluster::call::{CallKind, ReturnKind};
use tanda_model::dead_letter::relay::Obstacle;
use tanda_model::manage::browse::{Filter, OpenRedrive, Peeked, RedriveStep};
use tanda_model::{
    AdminCall, AdminReply, AdminRequest, CALLS, Call, DeclareQueue, EngineConfig, Event, GroupHint,
    GroupId, GroupReply, GroupRequest, NodeId, Output, PublishResult, QueueCounts, QueueEvent,
    QueueKey, QueueRequest, Reclassify, ReplyTo, Request, Return, VhostId,
};
use tanda_wire::amqp::Value;

use crate::browse::{payload, peek_request};
use crate::dead_letters::world::{binding, table};
use crate::harness::late_reads::ReadMode;
use crate::harness::random::Random;
use crate::harness::{CONN, Harness, Msg, batch, build};

#[derive(Clone, Copy)]
struct Caller {
    group: usize,
    ticket: u32,
}

pub(crate) struct Network {
    pub(crate) groups: Vec<Harness>,
    pub(crate) random: Random,
    /// The percentage of the calls with letters that time out.
    pub(crate) timeouts: u64,
    /// The meta group knows no leader of this group.
    leaderless: Option<u8>,
    /// What the results of all calls have told letters to wait for.
    pub(crate) obstacles: BTreeSet<Obstacle>,
    calls: VecDeque<(Option<Caller>, usize, Call)>,
    /// Calls that have timed out, and can still arrive.
    late: Vec<(usize, Call)>,
    /// By token: the callers, and the groups that they wait for.
    waiting: BTreeMap<u32, (Caller, usize)>,
    results: VecDeque<(Caller, Option<Return>)>,
    replies: BTreeMap<u32, Event>,
    last_token: u32,
}

impl Network {
    /// A single node and a cluster.
    pub(crate) fn both() -> [Self; 2] {
        [Self::new(1, 0), Self::new(3, 0)]
    }

    pub(crate) fn new(groups: u8, seed: u64) -> Self {
        let config = |group| EngineConfig {
            is_replicated: groups > 1,
            has_groups: groups > 1,
            group: GroupId(group),
            seed: [u64::from(group), 1, 2, 3],
            ..EngineConfig::default()
        };
        let mut net = Self {
            groups: (0..groups)
                .map(|it| Harness::with_config(config(it)))
                .collect(),
            random: Random(SplitMix64::seed_from_u64(seed)),
            timeouts: 0,
            leaderless: None,
            obstacles: BTreeSet::new(),
            calls: VecDeque::new(),
            late: Vec::new(),
            waiting: BTreeMap::new(),
            results: VecDeque::new(),
            replies: BTreeMap::new(),
            last_token: 1 << 20,
        };
        for h in &mut net.groups {
            h.journal.reads.mode = ReadMode::Late.for_seed(seed);
        }
        net.set_leaderless(None);
        net
    }

    pub(crate) fn set_leaderless(&mut self, group: Option<u8>) {
        self.leaderless = group;
        let hints = (1..3).take(self.groups.len() - 1).map(|it| GroupHint {
            group: GroupId(it),
            leader: (Some(it) != group).then_some(NodeId(it.into())),
            is_open: true,
        });
        let meta = &mut self.groups[0];
        meta.engine.set_groups(meta.now, hints.collect(), false);
    }

    /// Sends a request without carrying any call, and returns its token.
    pub(crate) fn request(
        &mut self,
        group: usize,
        request: impl FnOnce(ReplyTo) -> Request,
    ) -> u32 {
        self.last_token += 1;
        let mut out = self.groups[group].handle(request(build::reply_to(CONN, self.last_token)));
        out.extend(self.groups[group].run());
        self.take(group, out);
        self.last_token
    }

    pub(crate) fn begin(&mut self, group: usize, request: impl Into<AdminRequest>) -> u32 {
        let request = request.into();
        self.request(group, |reply| Request::Admin { reply, request })
    }

    pub(crate) fn reply(&mut self, token: u32) -> Event {
        for _ in 0..10_000 {
            if let Some(event) = self.replies.remove(&token) {
                return event;
            }
            if !self.step() {
                self.tick(10);
            }
        }
        panic!("no reply");
    }

    pub(crate) fn admin(&mut self, group: usize, request: impl Into<AdminRequest>) -> AdminReply {
        let token = self.begin(group, request);
        match self.reply(token) {
            Event::Admin { reply, .. } => *reply,
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn ask<C: AdminCall>(&mut self, queue: &str, call: C) -> Option<C::Reply> {
        let token = self.begin(self.home(queue), call.into_request());
        match self.reply(token) {
            Event::Admin { reply, .. } => C::from_reply(*reply),
            _ => None,
        }
    }

    fn take(&mut self, group: usize, out: Vec<Output>) {
        for Output { event, .. } in out {
            let (Event::Admin { token, .. }
            | Event::Queue(token, _)
            | Event::Unavailable { token, .. }) = event
            else {
                continue;
            };
            if let Event::Admin { reply, .. } = &event
                && let AdminReply::Group(reply) = &**reply
            {
                if let GroupReply::Call(to, call) = &**reply {
                    let caller = Caller {
                        group,
                        ticket: token,
                    };
                    self.calls
                        .push_back((Some(caller), to.0.into(), call.clone()));
                    continue;
                }
                if let GroupReply::Return(result) = &**reply {
                    if let ReturnKind::Outcomes(all) = &result.0 {
                        let waits = all.iter().flat_map(|it| &it.waits);
                        self.obstacles.extend(waits.map(|it| it.obstacle));
                    }
                    let caller = self.waiting.remove(&token);
                    self.results
                        .extend(caller.map(|(caller, _)| (caller, Some(result.clone()))));
                    continue;
                }
            }
            self.replies.insert(token, event);
        }
    }

    /// Carries one result or call, if there is any.
    pub(crate) fn step(&mut self) -> bool {
        if let Some((caller, result)) = self.results.pop_front() {
            let (reply, request) = (
                build::reply_to(CALLS, caller.ticket),
                GroupRequest::Return(result).into(),
            );
            self.request(caller.group, |_| Request::Admin { reply, request });
            return true;
        }
        let Some((mut caller, to, call)) = self.calls.pop_front() else {
            return false;
        };
        let has_letters = matches!(
            call.0,
            CallKind::RelayBatch(_)
                | CallKind::RelayIfUnchanged(..)
                | CallKind::ArriveBatch(_)
                | CallKind::CheckReceipts(..)
        );
        if has_letters && self.random.chance(self.timeouts) {
            self.results.extend(caller.take().map(|it| (it, None)));
            if self.random.chance(50) {
                self.late.push((to, call));
                return true;
            }
        }
        self.waiting
            .extend(caller.map(|it| (self.last_token + 1, (it, to))));
        self.begin(to, GroupRequest::Call(call));
        true
    }

    pub(crate) fn deliver_late_calls(&mut self) {
        self.calls
            .extend(self.late.drain(..).map(|(to, call)| (None, to, call)));
    }

    pub(crate) fn tick(&mut self, ms: u64) {
        for group in 0..self.groups.len() {
            let out = self.groups[group].advance(ms);
            self.take(group, out);
        }
    }

    /// Carries all calls for this long.
    pub(crate) fn advance(&mut self, ms: u64) {
        for _ in 0..ms / 50 {
            self.tick(50);
            while self.step() {}
        }
    }

    /// Replaces the leader of a group. The calls of the old one still arrive.
    pub(crate) fn restart(&mut self, group: usize) {
        for (caller, ..) in &mut self.calls {
            caller.take_if(|it| it.group == group);
        }
        let ended = self
            .waiting
            .extract_if(.., |_, (caller, to)| caller.group == group || *to == group);
        self.results
            .extend(ended.map(|(_, (caller, _))| (caller, None)));
        self.results.retain(|(caller, _)| caller.group != group);
        self.groups[group].restart(0);
        self.set_leaderless(self.leaderless);
        self.tick(1);
    }

    pub(crate) fn home(&self, queue: &str) -> usize {
        let key = QueueKey::Name(VhostId::DEFAULT, queue.into());
        self.groups[0]
            .engine
            .status()
            .group_of(&key)
            .map_or(0, |it| it.0.into())
    }

    /// A cluster puts the queues into its two data groups in turn.
    pub(crate) fn queue(&mut self, name: &str, args: &[(&str, Value<'_>)]) {
        let queue = DeclareQueue {
            name: name.to_owned(),
            durable: true,
            args: table(args),
            ..DeclareQueue::default()
        };
        let reply = self.admin(0, AdminRequest::DeclareQueue(Box::new(queue)));
        assert!(
            matches!(reply, AdminReply::QueueDeclared(Ok(_))),
            "{reply:?}"
        );
        self.advance(50);
    }

    pub(crate) fn bind(&mut self, exchange: &str, queue: &str, headers: &[(&str, Value<'_>)]) {
        let mut spec = binding(exchange, queue, "");
        spec.args = table(headers);
        assert_eq!(
            self.admin(0, AdminRequest::Bind(Box::new(spec))),
            AdminReply::Bound(Ok(()))
        );
    }

    pub(crate) fn begin_move(&mut self, queue: &str) {
        let to = NodeId(if self.home(queue) == 1 { 2 } else { 1 });
        self.begin(
            0,
            GroupRequest::Move {
                vhost: VhostId::DEFAULT,
                name: queue.to_owned(),
                to,
            },
        );
    }

    /// Returns how many of the messages the queue has stored.
    pub(crate) fn publish(&mut self, queue: &str, messages: &[Msg]) -> usize {
        let request = QueueRequest::Publish(batch(messages));
        let token = self.request(self.home(queue), |reply| Request::Queue(reply, request));
        let Event::Queue(_, QueueEvent::Published(results)) = self.reply(token) else {
            panic!("no results");
        };
        results
            .iter()
            .filter(|it| matches!(it, PublishResult::Stored(_)))
            .count()
    }

    /// `None` while the queue moves.
    pub(crate) fn redrive_step(&mut self, from: &str, to: &str) -> Option<RedriveStep> {
        let source = self
            .ask(
                from,
                OpenRedrive {
                    vhost: VhostId::DEFAULT,
                    name: from.to_owned(),
                },
            )?
            .ok()?;
        Some(RedriveStep {
            queue: source.queue,
            positions: 0..source.end,
            filter: Filter::default(),
            to: Some(to.to_owned()),
            count: u64::MAX,
            permitted: [(to.to_owned(), true)].into(),
            reclassify: Reclassify::All,
            dry_run: None,
        })
    }

    pub(crate) fn redrive(&mut self, from: &str, to: &str) {
        let step = self.redrive_step(from, to).unwrap();
        assert_eq!(self.ask(from, step).unwrap().unwrap().failure, None);
    }

    pub(crate) fn purge(&mut self, queue: &str) -> u64 {
        match self.admin(self.home(queue), build::purge_queue(queue)) {
            AdminReply::Purged(Ok(count)) => count,
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn peek(&mut self, queue: &str) -> Vec<Peeked> {
        let request = peek_request(queue, 0, 500, &Filter::default());
        self.ask(queue, request).unwrap().unwrap().messages
    }

    pub(crate) fn payloads(&mut self, queue: &str) -> Vec<String> {
        self.peek(queue).iter().map(payload).collect()
    }

    pub(crate) fn counts(&mut self, queue: &str) -> QueueCounts {
        match self.admin(self.home(queue), build::inspect_queue(queue)) {
            AdminReply::Inspected(Ok(details)) => details.counts,
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn receipts(&self) -> usize {
        self.groups
            .iter()
            .map(|it| it.engine.status().receipts())
            .sum()
    }
}
