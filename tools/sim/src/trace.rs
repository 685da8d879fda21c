//! The event trace of a run: a digest, and optionally text.

use std::collections::BTreeMap;
use tanda_model::GroupId;

use sha2::{Digest, Sha256};
use tanda_cluster::TrafficClass;
use tanda_model::{ClusterView, Millis};

/// Hashes every event so that two runs can be compared. Also keeps readable lines if requested.
pub(crate) struct Trace {
    hasher: Sha256,
    lines: Option<Vec<String>>,
    events: u64,
    /// The line that last described each member.
    views: BTreeMap<(usize, GroupId), String>,
}

impl Trace {
    pub(crate) fn new(keeps_lines: bool) -> Self {
        Self {
            hasher: Sha256::new(),
            lines: keeps_lines.then(Vec::new),
            events: 0,
            views: BTreeMap::new(),
        }
    }

    /// Records an event with its name, subject and bytes.
    pub(crate) fn event(&mut self, now: Millis, name: &str, subject: u64, bytes: &[u8]) {
        self.events += 1;
        self.hasher.update(name.as_bytes());
        self.hasher.update(now.0.to_be_bytes());
        self.hasher.update(subject.to_be_bytes());
        self.hasher.update((bytes.len() as u64).to_be_bytes());
        self.hasher.update(bytes);
        if let Some(lines) = &mut self.lines {
            lines.push(line(now, name, subject, bytes));
        }
    }

    /// Records a packet between members. Its length is enough to tell two runs apart.
    pub(crate) fn packet(&mut self, now: Millis, to: usize, class: TrafficClass, bytes: &[u8]) {
        self.hasher.update(bytes.len().to_be_bytes());
        self.note(now, || {
            format!("  h{to} receives {} bytes of class {class:?}", bytes.len())
        });
    }

    /// Adds a line if a member's term, state or members have changed.
    pub(crate) fn view(
        &mut self,
        now: Millis,
        (host, group): (usize, GroupId),
        view: &ClusterView,
    ) {
        if self.lines.is_none() {
            return;
        }
        let (id, term, state, leader) = (view.own_id, view.term, &view.own_state, view.leader);
        let nodes = view.nodes.iter();
        let nodes: Vec<_> = nodes.map(|it| (it.id.0, it.membership)).collect();
        let groups = view.groups.iter();
        let groups: Vec<_> = groups
            .map(|it| {
                (
                    it.leader.map(|id| id.0),
                    it.planned_leader.0,
                    it.planned.iter().map(|id| id.0).collect::<Vec<_>>(),
                )
            })
            .collect();
        let text = format!(
            "  h{host}.{group} is {id:?}, {state:?}, term {term} of {leader:?}: \
             {nodes:?} {groups:?} {:?} {:?} {:?}",
            view.unfit, view.faulty_links, view.relays
        );
        if self.views.insert((host, group), text.clone()).as_ref() != Some(&text) {
            self.note(now, || text);
        }
    }

    /// Adds a line that is not part of the digest.
    pub(crate) fn note(&mut self, now: Millis, text: impl FnOnce() -> String) {
        if let Some(lines) = &mut self.lines {
            lines.push(format!("{} {}", now.0, text()));
        }
    }

    pub(crate) const fn events(&self) -> u64 {
        self.events
    }

    /// Hexadecimal, 64 characters.
    pub(crate) fn digest(&self) -> String {
        data_encoding::HEXLOWER.encode(&self.hasher.clone().finalize())
    }

    pub(crate) fn into_lines(self) -> Vec<String> {
        self.lines.unwrap_or_default()
    }
}

/// Formats an event. Exactly eight bytes are shown as a count.
fn line(now: Millis, name: &str, subject: u64, bytes: &[u8]) -> String {
    match bytes.try_into().map(u64::from_be_bytes) {
        Ok(count) => format!("{} {name} {subject}: {count}", now.0),
        Err(_not_a_count) if bytes.is_empty() => format!("{} {name} {subject}", now.0),
        Err(_not_a_count) => format!("{} {name} {subject} ({} bytes)", now.0, bytes.len()),
    }
}
