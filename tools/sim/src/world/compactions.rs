//! Starts compactions during the faults and after them, and checks each one that completes.

use std::collections::BTreeMap;

use tanda_model::{GroupId, Millis};
use tanda_node::{CompactionStage, CompactionStatus};

use super::World;
use crate::Canary;
use crate::failure::{Check, ensure};
use crate::history::History;
use crate::host::{Host, Hosts};
use crate::invariants::erased::{self, Gone};
use crate::random::Random;

/// One step in this many begins a compaction on a host.
const BEGIN_OF: u64 = 500;
/// Simulated time limit for a compaction without faults.
const DONE_MS_MAX: u64 = 120_000;

pub(super) struct Compactions {
    random: Random,
    is_enabled: bool,
    /// The first stage that counts as complete.
    last_stage: CompactionStage,
    /// By host and group.
    running: BTreeMap<(usize, GroupId), Gone>,
    last_error: Option<String>,
}

impl Compactions {
    pub(super) fn draw(seed: u64, canary: Canary) -> Self {
        let ends_early = canary == Canary::UnfinishedCompactions;
        Self {
            is_enabled: seed % 4 == 2 && canary == Canary::None || ends_early,
            last_stage: match ends_early {
                true => CompactionStage::Copying,
                false => CompactionStage::Done,
            },
            random: Random::stream(seed, "compactions"),
            running: BTreeMap::new(),
            last_error: None,
        }
    }

    pub(super) fn step(&mut self, now: Millis, hosts: &mut Hosts, history: &History) -> Check {
        if self.is_enabled && self.random.one_in(BEGIN_OF) {
            let index = self.random.index(hosts.len());
            self.begin(now, index, &mut hosts[index], history);
        }
        self.check(hosts, history)
    }

    fn begin(&mut self, now: Millis, index: usize, host: &mut Host, history: &History) {
        for group in host.groups() {
            let now = host.clock_of(group).local(now);
            if let Some(member) = host.member_of_mut(group) {
                member.maintenance().begin_compaction(now);
            } else if let Some(node) = host.node_mut().filter(|_| group.is_meta()) {
                node.store_mut().compactor().begin();
            }
            self.running.insert((index, group), Gone::of(history));
        }
    }

    fn check(&mut self, hosts: &mut Hosts, history: &History) -> Check {
        for ((index, group), gone) in core::mem::take(&mut self.running) {
            let host = &mut hosts[index];
            match status(host, group) {
                // The process has ended.
                None => {}
                Some(Err(error)) => self.last_error = Some(error),
                Some(Ok(it)) if it.stage >= self.last_stage => {
                    let disk = host.replicas.get(&group).map_or(&host.disk, |it| &it.disk);
                    gone.when_compacted(history, disk)?;
                }
                Some(Ok(_)) => drop(self.running.insert((index, group), gone)),
            }
        }
        Ok(())
    }
}

fn status(host: &mut Host, group: GroupId) -> Option<CompactionStatus> {
    if let Some(member) = host.member_of_mut(group) {
        return member.maintenance().compaction();
    }
    let node = host.node_mut().filter(|_| group.is_meta())?;
    node.store_mut().compactor().status()
}

impl World {
    /// Without faults, the compaction of every host must complete.
    pub(super) fn compact_when_idle(&mut self) -> Check {
        if !self.compactions.is_enabled {
            return Ok(());
        }
        self.compactions.check(&mut self.hosts, &self.history)?;
        self.compactions.last_error = None;
        for (index, host) in self.hosts.iter_mut().enumerate() {
            self.compactions.begin(self.now, index, host, &self.history);
        }
        let until = self.now.after_ms(DONE_MS_MAX);
        self.run_until_idle()?;
        while let Some(&(index, group)) = self.compactions.running.keys().next() {
            let status = status(&mut self.hosts[index], group);
            ensure(self.now < until, erased::NAME, || {
                format!("group {group} on host {index} stays at {status:?}")
            })?;
            self.wait()?;
            self.run_until_idle()?;
            self.compactions.check(&mut self.hosts, &self.history)?;
        }
        let error = self.compactions.last_error.take();
        ensure(error.is_none(), erased::NAME, || {
            format!("a compaction without faults has failed: {error:?}")
        })
    }
}
