//! Logs each change of the node's state, the leader and the members once.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use tanda_model::{ClusterView, Membership, NodeId, OwnState};
use tokio::sync::watch;

#[derive(Debug, PartialEq, Eq)]
enum Line {
    Info(String),
    Warning(String),
}

/// What the log has said so far.
#[derive(Debug, Default)]
struct Logged {
    own_state: Option<OwnState>,
    is_damaged: bool,
    leader: Option<(NodeId, u64)>,
    members: BTreeMap<NodeId, Membership>,
    /// A member counts as unreachable only once it has been heard, because none has at startup.
    heard: BTreeSet<NodeId>,
    unreachable: BTreeSet<NodeId>,
    slow_disks: BTreeSet<NodeId>,
}

/// Runs until the shard ends.
pub async fn log_changes(mut view: watch::Receiver<Arc<ClusterView>>) {
    let mut logged = Logged::default();
    view.mark_changed();
    while view.changed().await.is_ok() {
        let newest = Arc::clone(&view.borrow_and_update());
        for line in logged.update(&newest) {
            match line {
                Line::Info(text) => tracing::info!("{text}"),
                Line::Warning(text) => tracing::warn!("{text}"),
            }
        }
    }
}

impl Logged {
    fn update(&mut self, view: &ClusterView) -> Vec<Line> {
        let mut lines = self.update_members(view);
        lines.extend(self.update_disks(view));
        for node in view.nodes.iter().filter(|it| Some(it.id) != view.own_id) {
            let name = || format!("node {} ({})", node.id, node.info.address);
            if node.is_reachable {
                self.heard.insert(node.id);
                if self.unreachable.remove(&node.id) {
                    lines.push(Line::Info(format!("{} is reachable again", name())));
                }
            } else if self.heard.contains(&node.id) && self.unreachable.insert(node.id) {
                lines.push(Line::Warning(format!("{} is unreachable", name())));
            }
        }
        if let Some(id) = view.leader
            && self.leader.replace((id, view.term)) != Some((id, view.term))
        {
            let own = if view.is_leader() { " (this node)" } else { "" };
            let term = view.term;
            lines.push(Line::Info(format!(
                "node {id}{own} is the leader in term {term}"
            )));
        }
        if let Some(damage) = view.damage.as_ref().filter(|_| !self.is_damaged) {
            self.is_damaged = true;
            lines.push(Line::Warning(format!(
                "{damage}; this node is rebuilt once a majority of the voters is up without it"
            )));
        }
        if self.own_state.as_ref() != Some(&view.own_state) {
            lines.extend(describe(view, self.own_state.as_ref()));
            self.own_state = Some(view.own_state.clone());
        }
        lines
    }

    fn update_disks(&mut self, view: &ClusterView) -> Vec<Line> {
        let mut lines = Vec::new();
        for (id, it) in &view.timings {
            if it.is_disk_slow && self.slow_disks.insert(*id) {
                let ms = it.sync_ms.unwrap_or(0);
                lines.push(Line::Warning(format!(
                    "the disk of node {id} is slow: a sync takes {ms} ms, so that node hands over \
                     its groups; check the disk"
                )));
            } else if !it.is_disk_slow && self.slow_disks.remove(id) {
                lines.push(Line::Info(format!(
                    "the disk of node {id} no longer counts as slow"
                )));
            }
        }
        lines
    }

    fn update_members(&mut self, view: &ClusterView) -> Vec<Line> {
        let gone = self
            .members
            .extract_if(.., |id, _| view.node(*id).is_none());
        let gone = gone.map(|(id, _)| Line::Info(format!("node {id} is no longer a member")));
        let mut lines: Vec<_> = gone.collect();
        for node in &view.nodes {
            if self.members.insert(node.id, node.membership) != Some(node.membership) {
                let (id, address) = (node.id, &node.info.address);
                lines.push(Line::Info(match node.membership {
                    Membership::Voter => format!("node {id} ({address}) is a voter"),
                    Membership::Learner => format!("node {id} ({address}) is a learner"),
                }));
            }
        }
        lines
    }
}

fn describe(view: &ClusterView, before: Option<&OwnState>) -> Option<Line> {
    let id = view.own_id.unwrap_or_default();
    Some(match &view.own_state {
        OwnState::Joining(text) => Line::Info(format!("not in a cluster yet: {text}")),
        OwnState::CatchingUp => Line::Info(format!("this node ({id}) is catching up")),
        OwnState::Stale if before == Some(&OwnState::Current) => Line::Warning(format!(
            "this node ({id}) has lost contact with a leader, and refuses requests until it is \
             restored; `tanda cluster status` shows the faults and the missing nodes"
        )),
        OwnState::Stale => Line::Info(format!("this node ({id}) waits for a leader")),
        OwnState::Current => Line::Info(format!("this node ({id}) is current and serves requests")),
        // The process ends with this text.
        OwnState::Stopped(_) => return None,
    })
}

#[cfg(test)]
mod tests {
    use tanda_model::{NodeInfo, NodeRole, NodeTimings, NodeView};

    use super::*;

    #[test]
    fn each_change_is_logged_once() {
        let mut view = ClusterView {
            own_id: Some(NodeId(1)),
            own_state: OwnState::Stale,
            nodes: vec![NodeView {
                id: NodeId(2),
                info: NodeInfo::default(),
                membership: Membership::Voter,
                is_draining: false,
                is_reachable: false,
                is_disk_short: false,
                is_memory_short: false,
                is_caught_up: false,
                is_damaged: false,
                role: NodeRole::Follower,
                lag_entries: 0,
                clock_skew_ms: 0,
            }],
            ..ClusterView::default()
        };
        let mut logged = Logged::default();
        let first = format!("{:?}", logged.update(&view));
        assert!(
            first.contains("is a voter") && !first.contains("Warning"),
            "{first}"
        );
        let mut expect = |change: fn(&mut ClusterView), text: &str| {
            change(&mut view);
            let lines = logged.update(&view);
            assert!(
                lines.len() == 1 && format!("{lines:?}").contains(text),
                "{lines:?}"
            );
            assert_eq!(logged.update(&view), []);
        };
        let elect = |it: &mut ClusterView| {
            (it.leader, it.nodes[0].is_reachable) = (Some(NodeId(2)), true);
        };
        expect(elect, "node 2 is the leader in term 0");
        expect(|it| it.term = 1, "in term 1");
        expect(|it| it.own_state = OwnState::Current, "serves requests");
        expect(|it| it.nodes[0].is_reachable = false, "is unreachable");
        expect(|it| it.own_state = OwnState::Stale, "Warning");
        expect(|it| it.nodes[0].is_reachable = true, "reachable again");
        let slow_down = |it: &mut ClusterView| {
            let timings = it.timings.entry(NodeId(2)).or_default();
            (timings.sync_ms, timings.is_disk_slow) = (Some(300), true);
        };
        expect(slow_down, "node 2 is slow: a sync takes 300 ms");
        let recover =
            |it: &mut ClusterView| _ = it.timings.insert(NodeId(2), NodeTimings::default());
        expect(recover, "no longer counts as slow");
        expect(|it| it.nodes.clear(), "no longer a member");
    }
}
