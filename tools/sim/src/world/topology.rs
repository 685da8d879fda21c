//! Checks the exchanges, queues and bindings on a copy of the disk.

use tanda_model::manage::settings::ShowSettings;
use tanda_model::{
    AdminCall, AdminReply, AdminRequest, ConnId, Event, Millis, ReplyTo, Request, VhostId,
};
use tanda_node::Node;
use tanda_wal::mem_disk::MemDisk;

use crate::disk::SimDisk;
use crate::failure::{Check, Violation};
use crate::invariants::amqp::topology::{self, Found};
use crate::invariants::recovers;

use super::World;

/// Pass limit for one request.
const PASSES_MAX: usize = 10_000;

impl World {
    /// Opens the disk and compares what it holds with what was declared.
    pub(super) fn compare_topology(&self, disk: &MemDisk) -> Check {
        if !self.history.amqp.exists() {
            return Ok(());
        }
        let opened = self.hosts.operated().open_copy(disk, self.now);
        let mut node = opened.map_err(|error| Violation {
            invariant: recovers::NAME,
            detail: format!("a copy of the disk does not open: {error}"),
        })?;
        let now = node.clock_floor().max(self.now).after_ms(1);
        let found = find(&mut node, now)?;
        topology::when_started(&self.history.amqp, &found)
    }

    /// Compares the topology of an idle cluster with what was declared.
    pub(super) fn compare_cluster_topology(&mut self) -> Check {
        let mut found = list(|request| self.admin_request(request))?;
        // `lives` checks the server-named queues that no client knows.
        let queues = &self.history.amqp.queues;
        (found.queues)
            .retain(|(name, ..)| !name.starts_with("amq.gen-") || queues.contains_key(name));
        topology::when_started(&self.history.amqp, &found)
    }
}

/// Lists all exchanges, queues and bindings.
pub(super) fn find(node: &mut Node<SimDisk>, now: Millis) -> Result<Found, Violation> {
    list(|request| ask(node, now, request))
}

fn list(
    mut ask: impl FnMut(AdminRequest) -> Result<AdminReply, Violation>,
) -> Result<Found, Violation> {
    let vhost = VhostId::DEFAULT;
    let mut found = Found::default();
    if let AdminReply::Exchanges(Ok(all)) = ask(AdminRequest::ListExchanges { vhost })? {
        found.exchanges = all;
    }
    if let AdminReply::Bindings(Ok(all)) = ask(AdminRequest::ListBindings { vhost })? {
        found.bindings = all;
    }
    let AdminReply::Queues(all) = ask(AdminRequest::ListQueues(VhostId::DEFAULT))? else {
        return Ok(found);
    };
    for name in all
        .into_iter()
        .map(|it| it.name)
        .filter(|it| is_amqp_queue(it))
    {
        let request = ShowSettings {
            vhost,
            name: name.clone(),
        };
        if let Some(Ok(it)) = ShowSettings::from_reply(ask(request.into_request())?) {
            found
                .queues
                .push((name, it.definition.durable, it.definition.args.to_vec()));
        }
    }
    Ok(found)
}

/// Any workload's queues can have any type, so only the name shows the workload.
pub(super) fn is_amqp_queue(name: &str) -> bool {
    name.starts_with("amq") && !name.ends_with(".dlq")
}

pub(super) fn ask(
    node: &mut Node<SimDisk>,
    now: Millis,
    request: AdminRequest,
) -> Result<AdminReply, Violation> {
    let reply = ReplyTo {
        conn: ConnId(0),
        token: 0,
    };
    node.handle(now, Request::Admin { reply, request });
    let mut events = Vec::new();
    for _ in 0..PASSES_MAX {
        let _more = node.run(now);
        if let Some(job) = node.take_flush() {
            node.on_flushed(now, job.run());
        }
        node.drain_released(&mut events);
        for (_, event) in events.drain(..) {
            if let Event::Admin { reply, .. } = event {
                return Ok(*reply);
            }
        }
    }
    Err(recovers::stuck("a copy of the disk does not answer"))
}
