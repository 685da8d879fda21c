//! Applies policies to queues and exchanges ([ADR 11](../../../../../docs/adr/0011-policies.md)).
//!
//! Only the policies are replicated. The leader derives from them the effective configuration of
//! each object: at startup, when the object is created, and in slices when a policy changes.

mod backlog;
mod overlay;
pub(crate) mod preview;
pub(crate) mod queue;
mod set;

use crate::state::topology::exchange::Exchange;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use tanda_wire::amqp::Table;

use self::set::{Compiled, Object, PolicySet};
use super::Cx;
use crate::manage::policy::{PolicyEntry, Reply};
use crate::state::parameters::Parameters;
use crate::state::topology::ALTERNATE;
use crate::{Engine, PolicyKind, QueueId, ReplyTo, TopologyError, VhostId};
use tanda_model::ids::{ExchangeId, QueueIndex};
use tanda_model::parameter::definition::Effect;

/// The work of one slice. Skipping an object costs 1, and so does a simple pattern.
const SLICE_WORK: usize = 4096;
/// The cost of an object of the virtual host, besides its patterns.
const OBJECT_WORK: usize = 16;
/// A walk pauses while this many queues still release the messages of a withdrawn throttle.
const DRAINING_MAX: usize = 256;
/// Approximate memory of a compiled policy.
const POLICY_BYTES: usize = 16 << 10;

/// The compiled policies, and the work that their changes have left.
#[derive(Debug, Default)]
pub(crate) struct Policies {
    by_vhost: BTreeMap<VhostId, PolicySet>,
    count: usize,
    walks: VecDeque<Walk>,
    /// Queues with a [`backlog::BacklogScan`].
    backlogs: VecDeque<QueueId>,
    /// Queues that became empty while a change of their ordering was pending.
    pub(super) emptied: BTreeSet<QueueId>,
    /// Virtual hosts with a throttle whose name is declared elsewhere with another key.
    conflicts: BTreeSet<VhostId>,
}

/// A visit of all exchanges and queues of a virtual host.
#[derive(Debug)]
struct Walk {
    vhost: VhostId,
    /// `None` once all exchanges are done.
    exchange: Option<ExchangeId>,
    queue: QueueIndex,
    reply: Option<(ReplyTo, Reply)>,
}

impl Policies {
    pub(super) fn compile(parameters: &Parameters) -> Self {
        let mut all = Self::default();
        for (vhost, entry) in parameters.policies() {
            // Only valid policies are stored.
            if let Ok(compiled) = Compiled::new(&entry) {
                all.change(vhost, |set| set.insert(compiled));
            }
        }
        all
    }

    pub(super) fn has_work(&self) -> bool {
        !self.walks.is_empty() || !self.backlogs.is_empty() || !self.emptied.is_empty()
    }

    pub(super) const fn memory_bytes(&self) -> usize {
        self.count * POLICY_BYTES
    }

    pub(super) fn on_vhost_deleted(&mut self, vhost: VhostId) {
        self.count -= self.by_vhost.remove(&vhost).map_or(0, |set| set.len());
        self.conflicts.remove(&vhost);
    }

    /// Compiles the policies of a virtual host again, and starts to apply them.
    pub(super) fn reload(&mut self, vhost: VhostId, parameters: &Parameters) {
        self.on_vhost_deleted(vhost);
        for entry in parameters.policies_of(vhost) {
            if let Ok(compiled) = Compiled::new(&entry) {
                self.change(vhost, |set| set.insert(compiled));
            }
        }
        self.start_walk(vhost, None);
    }

    pub(super) fn is_walking(&self) -> bool {
        !self.walks.is_empty()
    }

    /// Whether some objects of a virtual host may still have their former policies.
    pub(super) fn is_walking_in(&self, vhost: VhostId) -> bool {
        self.walks.iter().any(|it| it.vhost == vhost)
    }

    /// The same for its exchanges.
    pub(super) fn is_walking_exchanges(&self, vhost: VhostId) -> bool {
        self.walks
            .iter()
            .any(|it| it.vhost == vhost && it.exchange.is_some())
    }

    fn change(&mut self, vhost: VhostId, change: impl FnOnce(&mut PolicySet)) {
        let set = self.by_vhost.entry(vhost).or_default();
        self.count -= set.len();
        change(set);
        self.count += set.len();
    }

    fn start_walk(&mut self, vhost: VhostId, reply: Option<(ReplyTo, Reply)>) {
        self.walks.push_back(Walk {
            vhost,
            exchange: Some(ExchangeId(0)),
            queue: 0,
            reply,
        });
    }
}

impl Engine {
    /// Stores policies in one record and starts to apply them; the walk sends the reply.
    pub(super) fn store_policies(
        &mut self,
        cx: &mut Cx<'_>,
        to: ReplyTo,
        vhost: VhostId,
        entries: &[PolicyEntry],
        reply: fn(Result<bool, TopologyError>) -> Reply,
    ) {
        let empty = PolicySet::default();
        let set = self.policies.by_vhost.get(&vhost).unwrap_or(&empty);
        let checked = set.prepare(entries).and_then(|compiled| {
            Ok((
                compiled,
                self.parameter_admin().set_policies(vhost, entries)?,
            ))
        });
        let (compiled, decision) = match checked {
            Ok(it) => it,
            Err(error) => return self.answer(cx, to, reply(Err(error)).into()),
        };
        let is_new = self.atomically(cx, |engine, cx| engine.execute(cx, decision));
        for it in compiled {
            self.policies.change(vhost, |set| set.insert(it));
        }
        self.policies
            .start_walk(vhost, Some((to, reply(Ok(is_new)))));
        self.walk_slice(cx);
    }

    /// Deletes a policy. If it existed, this returns true and the walk sends the reply.
    pub(super) fn clear_policy(
        &mut self,
        cx: &mut Cx<'_>,
        to: ReplyTo,
        vhost: VhostId,
        kind: PolicyKind,
        name: &str,
    ) -> bool {
        let existed = self.execute(cx, self.parameter_admin().clear(kind.key(vhost, name)));
        if existed {
            self.policies.change(vhost, |set| set.remove(kind, name));
            let reply = Some((to, Reply::ClearPolicy(true)));
            self.policies.start_walk(vhost, reply);
            self.walk_slice(cx);
        }
        existed
    }

    /// Runs one slice of each kind of work.
    pub(super) fn run_policies(&mut self, cx: &mut Cx<'_>) {
        self.retry_conflicts();
        self.walk_slice(cx);
        self.scan_backlog(cx);
    }

    /// Ends a step. Pending orderings apply here, before the next request can add a message.
    pub(super) fn apply_pending_policies(&mut self, cx: &mut Cx<'_>) {
        while let Some(id) = self.policies.emptied.pop_first() {
            if let Some(index) = self.state.queues.index_of(id) {
                self.match_queue(cx, index);
                self.touch(index);
            }
        }
        self.retry_conflicts();
    }

    /// Gives a queue the policies that match it, and returns the work. The caller touches it.
    pub(super) fn match_queue(&mut self, cx: &mut Cx<'_>, index: QueueIndex) -> usize {
        let (queue, mut work) = (self.state.queues.at(index), OBJECT_WORK);
        if queue.is_dead_letter() || queue.placement().is_frozen() {
            return 1;
        }
        let (identity, declared) = (queue.identity(), queue.config().amqp.as_ref());
        let object = Object::Queue(declared.map(|it| it.kind).unwrap_or_default());
        let set = self.policies.by_vhost.get_mut(&identity.vhost);
        let vhost = self.state.topology.vhost_name(identity.vhost);
        let matched = set.and_then(|set| set.find(vhost?, object, &identity.name, &mut work));
        self.set_policies(cx, index, matched);
        work
    }

    /// Gives an exchange the policy that matches it, and returns the work.
    pub(super) fn match_exchange(&mut self, id: ExchangeId) -> usize {
        let mut work = OBJECT_WORK;
        let topology = &mut self.state.topology;
        let matched = topology.at(id).and_then(
            |Exchange {
                 declaration: it, ..
             }| {
                let set = self.policies.by_vhost.get_mut(&it.vhost)?;
                set.find(
                    topology.vhost_name(it.vhost)?,
                    Object::Exchange,
                    &it.name,
                    &mut work,
                )
            },
        );
        let Some(exchange) = topology.at_mut(id) else {
            return work;
        };
        let it = &exchange.declaration;
        let args = Table::new(&it.args).unwrap_or_default();
        let mut effects: &[Effect] = &[];
        if !matches!(args.find(ALTERNATE.as_bytes()), Ok(Some(_))) {
            let name = matched.as_ref().map(|it| &it.definition.alternate_exchange);
            exchange.alternate = name.and_then(Option::as_deref).map(Into::into);
            effects = &[Effect::Exchanges];
        }
        let applied = matched.map(|it| it.describe(&it.definition.keys_except(effects)));
        exchange.policy = applied.map(Box::new);
        work
    }

    /// At startup, matches all exchanges.
    pub(super) fn match_exchanges(&mut self) {
        let mut from = ExchangeId(0);
        while let Some((id, _)) = self.state.topology.exchange_from(from) {
            self.match_exchange(id);
            from = ExchangeId(id.0.saturating_add(1));
            if from == id {
                break;
            }
        }
    }

    /// Tries conflicting throttles again after a throttle lost its last subscriber.
    fn retry_conflicts(&mut self) {
        if self.policies.walks.is_empty() && core::mem::take(&mut self.throttles.has_freed_name) {
            for vhost in core::mem::take(&mut self.policies.conflicts) {
                self.policies.start_walk(vhost, None);
            }
        }
    }

    fn walk_slice(&mut self, cx: &mut Cx<'_>) {
        if self.throttles.draining.len() > DRAINING_MAX {
            return;
        }
        let Some(mut walk) = self.policies.walks.pop_front() else {
            return;
        };
        let mut work = 0;
        while work < SLICE_WORK {
            let Some(done) = self.walk_step(cx, &mut walk) else {
                if let Some((to, reply)) = walk.reply {
                    self.answer(cx, to, reply.into());
                }
                return;
            };
            work += done;
        }
        self.policies.walks.push_back(walk);
    }

    /// Visits the next object and returns the work; `None` at the end.
    fn walk_step(&mut self, cx: &mut Cx<'_>, walk: &mut Walk) -> Option<usize> {
        if let Some(from) = walk.exchange {
            let next = self.state.topology.exchange_from(from);
            walk.exchange = next.and_then(|(id, _)| id.0.checked_add(1)).map(ExchangeId);
            let own = next.filter(|(_, vhost)| *vhost == walk.vhost);
            return Some(own.map_or(1, |(id, _)| self.match_exchange(id)));
        }
        let index = walk.queue;
        if index >= self.state.queues.end() {
            return None;
        }
        walk.queue += 1;
        let queue = self.state.queues.get(index);
        if queue.is_none_or(|it| it.identity().vhost != walk.vhost) {
            return Some(1);
        }
        let work = self.match_queue(cx, index);
        self.touch(index);
        Some(work)
    }
}
