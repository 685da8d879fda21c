//! Records the events that no request causes: alarms, changes of leader, and findings.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use tanda_api::event::{Event, EventKind};
use tanda_model::{GroupId, NodeId};
use tokio::time::sleep;

use super::{Monitor, attention::Snapshot};
use crate::collections::CollectTree;
use crate::http::cluster;

const INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct Observer {
    monitor: Arc<Monitor>,
    alarms: Vec<&'static str>,
    leaders: BTreeMap<GroupId, NodeId>,
}

impl Observer {
    pub(super) const fn new(monitor: Arc<Monitor>) -> Self {
        Self {
            monitor,
            alarms: Vec::new(),
            leaders: BTreeMap::new(),
        }
    }

    /// Never returns.
    pub(super) async fn run(mut self) {
        loop {
            self.observe_alarms();
            self.observe_leaders();
            sleep(INTERVAL).await;
        }
    }

    fn observe_alarms(&mut self) {
        let deps = &self.monitor.deps;
        let before = std::mem::replace(&mut self.alarms, deps.node.alarms().names());
        for (kind, verb, present, absent) in [
            (EventKind::AlarmStart, "started", &self.alarms, &before),
            (EventKind::AlarmEnd, "ended", &before, &self.alarms),
        ] {
            for name in present.iter().filter(|it| !absent.contains(it)) {
                let (name, node) = (name.replace('_', " "), cluster::own_name(deps));
                let summary = format!("the {name} alarm {verb} on {node}");
                deps.audit.record(Event::new(kind.clone(), summary));
            }
        }
    }

    fn observe_leaders(&mut self) {
        let deps = &self.monitor.deps;
        let Some(view) = cluster::view(deps) else {
            return;
        };
        let groups = view.groups.iter().map(|it| (it.id, it.leader));
        for (group, leader) in groups.chain([(GroupId::META, view.leader)]) {
            if let Some(leader) = leader
                && let Some(before) = self.leaders.insert(group, leader)
                && before != leader
            {
                let [before, leader] = [before, leader].map(|it| cluster::name(Some(it)));
                let summary = format!("{leader} replaced {before} as the leader of group {group}");
                deps.audit.record(Event::new(EventKind::Leader, summary));
            }
        }
    }
}

/// Records the findings that only one of two successive snapshots has.
pub(super) fn observe_findings(monitor: &Monitor, before: &Snapshot, after: &Snapshot) {
    let findings = |snapshot: &'_ Snapshot| -> BTreeSet<_> {
        let all = snapshot.entries.iter().flat_map(|entry| {
            let conditions = entry.others.iter().chain([&entry.condition]);
            conditions.map(|it| (entry.queue.clone(), it.cause.code()))
        });
        all.collect_tree()
    };
    let (old, new) = (findings(before), findings(after));
    let audit = &monitor.deps.audit;
    for (kind, verb, changed) in [
        (EventKind::FindingEnd, "ended", old.difference(&new)),
        (EventKind::FindingStart, "started", new.difference(&old)),
    ] {
        for (queue, code) in changed {
            if let Some(vhost) = after.vhosts.get(&queue.vhost) {
                let event = Event::new(kind.clone(), format!("the finding {code} {verb}"));
                audit.record(event.of_queue(vhost, &queue.name));
            }
        }
    }
    if let Some(at) = after.sampled_at {
        let names: BTreeSet<_> = after.vhosts.values().map(String::as_str).collect_tree();
        (audit.events).forget_deleted(after.wall_offset.to_wall(at).0, |it| names.contains(it));
    }
}
