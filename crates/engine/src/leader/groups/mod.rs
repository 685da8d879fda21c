//! The engine's part in a broker with several groups (docs/internals/groups.md).
//!
//! The meta group knows every queue, but holds the messages of temporary queues only. Engines call
//! each other through [`CALLS`].
//!
//! | meta group | data group | job |
//! |---|---|---|
//! | [`directory`], [`moves`] | [`orders`], [`frozen`] | create, find and move queues |
//! | [`sharing`] | [`orders`] | copy policies, virtual hosts and quotas |
//! | [`relay`] | [`departures`], [`orphans`], [`arrivals`] | carry dead letters and redrives |
//! | [`grantor`] | [`tokens`] | hold throttles across groups |

mod arrivals;
mod departures;
mod directory;
mod frozen;
mod grantor;
mod moves;
mod orders;
pub(crate) mod orphans;
mod relay;
mod sharing;
mod tokens;

use std::collections::BTreeMap;

use tanda_model::call::{Call, CallKind, Order, Return, ReturnKind};
use tanda_model::group::QueuePlacement;
use tanda_model::ids::QueueIndex;

use self::departures::Departure;
use self::directory::Directory;
use self::grantor::Grantor;
use self::moves::Moves;
use self::orphans::{OrphanSchedule, OrphanSender};
use self::relay::Relays;
use self::sharing::Sharing;
use crate::leader::context::Cx;
use crate::leader::dead_letter::departures::Departures;
use crate::leader::engine::Engine;
use crate::leader::jobs::Job;
use crate::record::orphan::Orphan;
use crate::{
    AdminReply, CALLS, Event, GroupHint, GroupId, GroupReply, GroupRequest, Millis, Outcome,
    QueueId, QueueKey, ReplyTo, Request,
};

/// How long a [`GroupRequest::Hold`] lasts.
const HOLD_MS: u64 = 60_000;

/// The state of the work across groups. None of it is logged.
#[derive(Debug, Default)]
pub(crate) struct Groups {
    /// The calls without a result, by ticket.
    calls: BTreeMap<u32, (GroupId, Purpose)>,
    next_ticket: u32,
    /// In the meta group, the epoch of its orders.
    epoch: u64,
    hints: Vec<GroupHint>,
    held_until: Millis,
    /// The number of holds that have begun.
    holds: u64,
    directory: Directory,
    moves: Moves,
    sharing: Sharing,
    relays: Relays,
    grantor: Grantor,
    departures: Departures,
    orphans: OrphanSchedule,
    /// In a data group, the `Share` orders that are answered once their policies apply.
    unapplied: Vec<ReplyTo>,
}

/// What a call is for.
#[derive(Debug)]
enum Purpose {
    /// The result does not matter.
    Notice,
    Create(QueueId),
    Check(QueueId),
    Activate(QueueId),
    Export(QueueId),
    Import(QueueId),
    Share(u64),
    Survey,
    /// The relay, and the letter of each arrival.
    Arrive(u64, Vec<usize>),
    Depart(Departure),
    Orphans(QueueId, Vec<Orphan>),
    Redrive(Box<Job>),
    Tokens,
}

impl Groups {
    /// The memory of the deleted queues' dead letters that are not logged.
    pub(crate) const fn memory_bytes(&self) -> usize {
        self.orphans.memory_bytes()
    }

    fn suspended_jobs(&self) -> impl Iterator<Item = &Job> {
        self.calls.values().filter_map(|(_, purpose)| {
            let Purpose::Redrive(job) = purpose else {
                return None;
            };
            Some(&**job)
        })
    }
}

impl Engine {
    /// Tells the meta group's engine about the data groups. Queues move between them by themselves
    /// only while `may_balance`.
    pub fn set_groups(&mut self, now: Millis, hints: Vec<GroupHint>, may_balance: bool) {
        let has_changed = self.groups.hints != hints;
        self.groups.moves.on_hints(now, may_balance, has_changed);
        if has_changed {
            self.groups.sharing.on_hints(&self.groups.hints, &hints);
            self.groups.hints = hints;
        }
    }

    /// In the meta group, the group that serves a queue; `None` while it is created or moved.
    #[must_use]
    pub fn group_of(&self, key: &QueueKey) -> Option<GroupId> {
        let home = self.placement(self.find_by_key(key)?);
        matches!(home, QueuePlacement::Here { .. } | QueuePlacement::In(_))
            .then(|| home.group(GroupId::META))
    }

    pub(crate) const fn is_data_group(&self) -> bool {
        !self.config.group.is_meta()
    }

    /// Whether another engine must answer for a queue; `None` is one that this engine lacks.
    pub(crate) fn is_elsewhere(&self, index: Option<QueueIndex>) -> bool {
        index.map_or_else(|| self.is_data_group(), |it| !self.placement(it).is_here())
    }

    pub(crate) fn placement(&self, index: QueueIndex) -> QueuePlacement {
        self.state.queues.at(index).placement()
    }

    /// Logs a queue's new home.
    fn set_home(&mut self, cx: &mut Cx<'_>, index: QueueIndex, home: QueuePlacement) {
        let mut record = self.state.queues.record(index);
        let mut clients = record.clients.as_deref().copied().unwrap_or_default();
        clients.home = home;
        record.clients = clients.boxed();
        self.groups.directory.uncount(self.placement(index));
        self.groups.directory.count(home);
        self.write_queue(cx, record);
    }

    pub(crate) fn find_by_key(&self, key: &QueueKey) -> Option<QueueIndex> {
        match key {
            QueueKey::Name(vhost, name) => self.state.queues.find_in(*vhost, name),
            QueueKey::Id(id) => self.state.queues.index_of(*id),
        }
    }

    /// Refuses a request about a queue of another group. Returns whether it did.
    pub(crate) fn refuse_misdirected(&self, cx: &mut Cx<'_>, request: &Request) -> bool {
        let Some((key, ReplyTo { conn, token })) = request.queue().zip(request.reply_to()) else {
            return false;
        };
        let is_elsewhere = self.is_elsewhere(self.find_by_key(&key));
        if is_elsewhere {
            let outcome = Outcome::Elsewhere;
            cx.emit(
                conn,
                cx.journal.end(),
                Event::Unavailable { token, outcome },
            );
        }
        is_elsewhere
    }

    pub(crate) fn on_group_request(&mut self, cx: &mut Cx<'_>, to: ReplyTo, request: GroupRequest) {
        let reply = match request {
            GroupRequest::Locate(keys) => return self.locate(cx, to, keys),
            GroupRequest::Move {
                vhost,
                name,
                to: node,
            } => return self.on_move(cx, to, (vhost, &name), node),
            GroupRequest::ListHomes(vhost) => GroupReply::Homes(self.homes(vhost)),
            GroupRequest::QueuesByGroup => GroupReply::QueuesByGroup(self.census()),
            GroupRequest::Hold(is_held) => {
                self.groups.holds += u64::from(self.groups.held_until <= cx.now);
                self.groups.held_until = cx.now.after_ms(HOLD_MS * u64::from(is_held));
                GroupReply::Held(self.move_stamp())
            }
            GroupRequest::Call(Call(call)) => match self.on_call(cx, to, call) {
                Some(result) => GroupReply::Return(Return(result)),
                None => return,
            },
            GroupRequest::Return(result) if to.conn == CALLS => {
                return self.on_return(cx, to.token, result.map(|it| it.0));
            }
            GroupRequest::Return(_) => return,
            GroupRequest::RenewGraces(consumers) => {
                let served = consumers
                    .iter()
                    .filter_map(|it| self.renew_grace(it, cx.now));
                GroupReply::Served(served.collect())
            }
            GroupRequest::ResumeGraces(graces) => {
                return self.resume_graces(graces, cx.now.after_ms(self.config.start_ms));
            }
        };
        self.answer(cx, to, reply.into());
    }

    /// `None` if the answer follows later.
    fn on_call(&mut self, cx: &mut Cx<'_>, to: ReplyTo, call: CallKind) -> Option<ReturnKind> {
        match call {
            CallKind::Order { epoch, order } => self.on_order(cx, to, epoch, order),
            CallKind::Arrive(arrivals) => {
                let fates = arrivals.iter().map(|it| self.arrive(cx, it));
                Some(ReturnKind::Relayed(fates.collect()))
            }
            CallKind::Deleted(id) => {
                self.forget_queue(cx, id);
                Some(ReturnKind::Done)
            }
            CallKind::Relay(letters) => {
                self.relay(cx, to, letters);
                None
            }
            CallKind::Tokens(request) => Some(self.grant_tokens(cx, request)),
        }
    }

    fn on_return(&mut self, cx: &mut Cx<'_>, ticket: u32, mut result: Option<ReturnKind>) {
        let Some((group, purpose)) = self.groups.calls.remove(&ticket) else {
            return;
        };
        // After a forced recovery, an earlier leader may have had a higher epoch. A deposed leader
        // gains nothing here, because its calls wait for a commit.
        if let Some(ReturnKind::Fenced(epoch)) = result {
            self.groups.epoch = self.groups.epoch.max(epoch + 1);
            result = None;
        }
        match purpose {
            Purpose::Notice => {}
            Purpose::Create(id) | Purpose::Activate(id) => self.on_placed(cx, id, result),
            Purpose::Check(id) => self.on_queue_checked(cx, id, group, result),
            Purpose::Export(id) => self.on_exported(cx, id, result),
            Purpose::Import(id) => self.on_imported(cx, id, result),
            Purpose::Share(version) => self.on_shared(cx, group, version, result),
            Purpose::Survey => self.on_surveyed(cx, group, result),
            Purpose::Arrive(relay, letters) => self.on_arrived(cx, relay, &letters, result),
            Purpose::Depart(departure) => self.on_departed(cx, &departure, result),
            Purpose::Orphans(id, batch) => {
                OrphanSender(self).on_sent(cx, id, batch, departures::fates(result));
            }
            Purpose::Redrive(job) => self.on_redrive_relayed(cx, *job, result),
            Purpose::Tokens => self.on_granted(cx.now, result),
        }
    }

    fn call(&mut self, cx: &mut Cx<'_>, to: GroupId, call: CallKind, purpose: Purpose) {
        let token = self.groups.next_ticket;
        self.groups.next_ticket = token.wrapping_add(1);
        self.groups.calls.insert(token, (to, purpose));
        let reply = Box::new(GroupReply::Call(to, Call(call)).into());
        cx.emit(CALLS, cx.journal.end(), Event::Admin { token, reply });
    }

    fn order(&mut self, cx: &mut Cx<'_>, to: GroupId, order: Order, purpose: Purpose) {
        let epoch = self.groups.epoch;
        self.call(cx, to, CallKind::Order { epoch, order }, purpose);
    }

    /// Call at startup, with the buckets and the numbers of the tokens that are still granted.
    pub(crate) fn start_groups(&mut self, cx: &mut Cx<'_>, granted: Vec<(u32, u64)>) {
        self.groups.epoch = cx.journal.order().0;
        self.groups.orphans = OrphanSchedule::resume(&self.state.orphans);
        for (bucket, count) in granted {
            self.open_grant(cx, bucket, u32::try_from(count).unwrap_or(u32::MAX));
            self.throttles
                .buckets
                .change(bucket, crate::throttle::history::History::refund);
        }
        if self.is_data_group() {
            self.throttles.tokens = Some(Box::default());
        }
    }

    /// Call at startup for each queue, and when one is created.
    pub(crate) fn on_queue_added(&mut self, index: QueueIndex) {
        let queue = self.state.queues.at(index);
        if self.config.has_groups && !self.is_data_group() && !queue.is_dead_letter() {
            (self.groups.directory).on_added(queue.identity().id, queue.placement());
        }
    }

    /// Call before a queue is deleted.
    pub(crate) fn on_queue_removed(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        let (id, home) = (
            self.state.queues.at(index).identity().id,
            self.placement(index),
        );
        if !self.is_data_group() {
            self.groups.directory.on_removed(id, home);
        } else if home.is_here() {
            self.call(cx, GroupId::META, CallKind::Deleted(id), Purpose::Notice);
        }
    }

    /// Sends a reply that may have to wait for other groups. Returns it if it need not.
    pub(crate) fn hold_reply(
        &mut self,
        now: Millis,
        to: ReplyTo,
        reply: AdminReply,
    ) -> Option<AdminReply> {
        if let AdminReply::Created(Ok(id)) = &reply {
            let id = id
                .strip_prefix('q')
                .and_then(|it| it.parse().ok())
                .map(QueueId);
            let index = id.and_then(|id| self.state.queues.index_of(id));
            return self.hold_until_created(now, (to, reply), index);
        }
        if self.groups.hints.is_empty() || !sharing::is_shared_change(&reply) {
            return Some(reply);
        }
        self.groups.sharing.hold(now, to, reply);
        None
    }

    /// Ends a pass: sends the calls that are due.
    pub(crate) fn run_groups(&mut self, cx: &mut Cx<'_>) {
        OrphanSender(self).run(cx);
        if !self.config.has_groups {
            return;
        }
        self.run_departures(cx);
        if self.is_data_group() {
            self.run_tokens(cx);
            self.answer_applied(cx);
        } else {
            self.run_sharing(cx);
            self.run_directory(cx);
            self.run_moves(cx);
            self.run_grantor(cx);
        }
    }

    pub(crate) fn next_group_deadline(&self) -> Option<Millis> {
        let it = &self.groups;
        let tokens = self.throttles.tokens.as_ref().and_then(|it| it.next_time());
        let times = [
            it.directory.next_time(),
            it.moves.next_time(),
            it.sharing.next_time(),
            it.grantor.next_time(),
            it.orphans.next_time(),
            tokens,
        ];
        times.into_iter().flatten().min()
    }
}
