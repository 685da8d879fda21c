//! Holds streams back, and moves and restarts their queues.

use tanda_model::admin::admin_call::PurgeQueue;
use tanda_model::manage::controls::{ControlChange, SetControl};
use tanda_model::settings::{Changes, Setting};
use tanda_model::{GetSpec, GroupId, LeaseMode, QueueRequest, VhostId};
use tanda_wal::mem_disk::MemDisk;

use super::scenario::Scenario;
use super::stream::StreamSpec;
use super::workers::{Stall, Workers};
use crate::Canary;
use crate::failure::{Check, ensure};
use crate::faultless::Client;
use crate::invariants::recovers::{self, stuck};
use crate::random::Random;
use crate::settings::Operation;

const VHOST: VhostId = VhostId::DEFAULT;
const RESTART_MS_MAX: u64 = 120_000;

/// What keeps the jobs of a queue, or of one of its tenants, from being delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Hold {
    TenantPause,
    /// The tenant may have one job in flight, which never ends.
    TenantLimit,
    QueuePause,
    NoConsumer,
    /// The only client sends one get.
    SingleGet,
    NoCredit,
    /// The workers take three jobs, which never end.
    HungWorkers,
    /// The queue may have one job in flight, which never ends.
    QueueLimit,
    Purge,
}

impl Hold {
    pub(super) const ALL: [Self; 9] = [
        Self::TenantPause,
        Self::TenantLimit,
        Self::QueuePause,
        Self::NoConsumer,
        Self::SingleGet,
        Self::NoCredit,
        Self::HungWorkers,
        Self::QueueLimit,
        Self::Purge,
    ];

    /// Whether the queue may reserve a job's amount of its buckets for a while.
    pub(super) const fn reserves(self) -> bool {
        matches!(self, Self::NoCredit | Self::HungWorkers | Self::QueueLimit)
    }

    /// Whether holding back `target` also holds back `other`.
    pub(super) fn affects(self, target: &StreamSpec, other: &StreamSpec) -> bool {
        let is_of_tenant = matches!(self, Self::TenantPause | Self::TenantLimit);
        target.queue == other.queue && (!is_of_tenant || target.tenant == other.tenant)
    }
}

pub(super) struct Operator<'a, 'b> {
    pub(super) scenario: &'a Scenario,
    pub(super) client: &'a mut Client<'b>,
    pub(super) workers: &'a mut Workers,
    pub(super) random: &'a mut Random,
    pub(super) canary: Canary,
}

impl Operator<'_, '_> {
    pub(super) fn serve(&mut self, queue: &'static str) -> Check {
        if let Some(pool) = self.scenario.pool(queue) {
            return self.workers.start_pool(self.client, queue, pool);
        }
        let lease = match self.random.below(3) {
            0 => LeaseMode::NoAck,
            1 => LeaseMode::Timed,
            _ => LeaseMode::Connection,
        };
        self.workers.start(self.client, queue, lease, None)
    }

    pub(super) fn hold(&mut self, hold: Hold, target: &StreamSpec) -> Check {
        let StreamSpec { queue, tenant, .. } = *target;
        self.client.note(|| format!("{hold:?} of {target:?}"));
        match hold {
            Hold::TenantPause => {
                let key = (self.canary != Canary::BlockingPauses).then_some(tenant);
                self.control(queue, key, ControlChange::Pause(None))?;
            }
            Hold::TenantLimit => {
                self.stall(queue, Some(tenant), None)?;
                self.control(queue, Some(tenant), ControlChange::Limit(Some(1)))?;
            }
            Hold::HungWorkers => self.stall(queue, None, Some(3))?,
            Hold::QueueLimit => {
                self.stall(queue, None, None)?;
                self.set_max_in_flight(queue, Some(1))?;
            }
            Hold::QueuePause => self.control(queue, None, ControlChange::Pause(None))?,
            Hold::NoConsumer => self.workers.stop(self.client, queue),
            Hold::SingleGet => {
                self.workers.stop(self.client, queue);
                self.client.send(QueueRequest::Get(GetSpec {
                    queue: queue.to_owned(),
                    ..GetSpec::default()
                }))?;
            }
            Hold::NoCredit => self
                .workers
                .start(self.client, queue, LeaseMode::Timed, Some(1))?,
            Hold::Purge => {
                let name = queue.to_owned();
                let reply = self.client.call(PurgeQueue { vhost: VHOST, name })?;
                reply.map_err(|it| stuck(&format!("a purge is refused with {it:?}")))?;
            }
        }
        Ok(())
    }

    pub(super) fn release(&mut self, hold: Hold, target: &StreamSpec) -> Check {
        let StreamSpec { queue, tenant, .. } = *target;
        self.workers.stalled = None;
        match hold {
            Hold::TenantPause => self.control(queue, Some(tenant), ControlChange::Resume),
            Hold::TenantLimit => {
                self.control(queue, Some(tenant), ControlChange::Limit(None))?;
                self.restore_pool(queue)
            }
            Hold::QueueLimit => {
                self.set_max_in_flight(queue, None)?;
                self.restore_pool(queue)
            }
            Hold::QueuePause => self.control(queue, None, ControlChange::Resume),
            Hold::NoConsumer | Hold::SingleGet | Hold::NoCredit | Hold::HungWorkers => {
                self.serve(queue)
            }
            Hold::Purge => Ok(()),
        }
    }

    pub(super) fn move_queue(&mut self, queue: &str) -> Check {
        let broker = &self.client.broker;
        if let Some(to) = broker.node_id(self.random.index(broker.nodes())) {
            self.client.move_queue(queue, to)?;
        }
        Ok(())
    }

    /// Makes the queue's group and the meta group lose their leaders at the same time.
    pub(super) fn restart_with_meta_leader(&mut self, queue: &str) -> Check {
        let broker = &self.client.broker;
        let node = (0..broker.nodes()).find(|it| broker.leads(*it, GroupId::META));
        let node = node.ok_or_else(|| stuck("the meta group has no leader"))?;
        if let Some(to) = broker.node_id(node) {
            self.client.move_queue(queue, to)?;
        }
        self.restart(node)
    }

    pub(super) fn restart_node(&mut self) -> Check {
        let node = self.random.index(self.client.broker.nodes());
        self.restart(node)
    }

    /// Cuts the power of a node. A cluster has time to elect other leaders.
    fn restart(&mut self, node: usize) -> Check {
        let nodes = self.client.broker.nodes();
        self.client.note(|| format!("node {node} loses its power"));
        self.client.broker.crash(node, MemDisk::crash);
        self.client
            .pass(self.random.below(if nodes > 1 { 6_000 } else { 100 }))?;
        self.client.broker.start_nodes()?;
        let deadline = self.client.broker.now.after_ms(RESTART_MS_MAX);
        while !self.client.broker.is_settled() {
            self.client.pass(10)?;
            ensure(self.client.broker.now < deadline, recovers::NAME, || {
                format!("node {node} does not return")
            })?;
        }
        if nodes == 1 {
            self.workers.credit.reset();
        }
        // Only the first node has a connection.
        if node == 0 {
            self.client.open_connection();
            for queue in self.scenario.queue_names() {
                self.serve(queue)?;
                self.workers.take_dead_letters(self.client, queue)?;
            }
        }
        Ok(())
    }

    fn stall(
        &mut self,
        queue: &'static str,
        tenant: Option<&'static str>,
        credit: Option<u32>,
    ) -> Check {
        self.workers.stalled = Some(Stall { queue, tenant });
        self.workers
            .start(self.client, queue, LeaseMode::Connection, credit)
    }

    fn set_max_in_flight(&mut self, queue: &str, limit: Option<u64>) -> Check {
        let changes = Changes(vec![(Setting::MaxInFlight, limit.map(Into::into))]);
        self.client.apply(queue, &Operation::Update(changes))
    }

    fn restore_pool(&mut self, queue: &'static str) -> Check {
        self.scenario
            .pool(queue)
            .map_or(Ok(()), |_| self.serve(queue))
    }

    fn control(&mut self, queue: &str, key: Option<&str>, change: ControlChange) -> Check {
        let reply = self.client.call(SetControl {
            vhost: VHOST,
            name: queue.to_owned(),
            key: key.map(str::to_owned),
            changes: vec![change],
        })?;
        reply.map_err(|it| stuck(&format!("a control is refused with {it:?}")))
    }
}
