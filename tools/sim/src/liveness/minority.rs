//! The nodes that are not healed, and their further faults.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::{GroupId, Millis};

use crate::cluster::{LastingFault, Links};
use crate::host::Hosts;
use crate::random::Random;

#[derive(Debug)]
pub(crate) struct Minority {
    hosts: usize,
    /// The new fault of each host's process or disk.
    members: BTreeMap<usize, Option<HostFault>>,
    links: BTreeMap<(usize, usize), LastingFault>,
}

#[derive(Clone, Copy, Debug)]
enum HostFault {
    Paused,
    SlowDisk { sync_ms: u64 },
}

impl Minority {
    /// Half of the minorities include the meta group's leader.
    pub(crate) fn draw(random: &mut Random, hosts: usize, leader: Option<usize>) -> Self {
        let mut minority = Self {
            hosts,
            members: BTreeMap::new(),
            links: BTreeMap::new(),
        };
        let mut leader = leader.filter(|_| random.one_in(2));
        for _ in 0..=random.index((hosts - 1) / 2) {
            let host = leader.take().unwrap_or_else(|| random.index(hosts));
            let fault = match random.below(16) {
                0 => Some(HostFault::Paused),
                1 => Some(HostFault::SlowDisk { sync_ms: 3_600_000 }),
                2..=4 => Some(HostFault::SlowDisk {
                    sync_ms: random.between(100, 8_000),
                }),
                _ => None,
            };
            minority.members.insert(host, fault);
            if fault.is_none() || random.one_in(3) {
                minority.draw_links(random, host);
            }
        }
        minority
    }

    /// Either all links of the host have the same fault, or each direction has its own or none.
    fn draw_links(&mut self, random: &mut Random, host: usize) {
        let common = LastingFault::draw(random);
        let pattern = random.below(6);
        for other in (0..self.hosts).filter(|it| *it != host) {
            for path in [(host, other), (other, host)] {
                let fault = match pattern {
                    0 => (path.0 == host).then_some(common),
                    1 => (path.1 == host).then_some(common),
                    2 => random.one_in(2).then_some(common),
                    3 => random.one_in(2).then(|| LastingFault::draw(random)),
                    _ => Some(common),
                };
                self.links.extend(fault.map(|it| (path, it)));
            }
        }
    }

    pub(crate) fn healthy(&self) -> impl Iterator<Item = usize> {
        (0..self.hosts).filter(|it| !self.members.contains_key(it))
    }

    /// Heals the links of the majority. All other faults stay, and the drawn ones begin.
    pub(crate) fn apply(&self, hosts: &mut Hosts, links: &mut Links, now_ms: u64) {
        links.heal_between(now_ms, &self.healthy().collect::<Vec<_>>());
        for (path, fault) in &self.links {
            links.impair(*path, *fault);
        }
        for (index, fault) in &self.members {
            let host = &mut hosts[*index];
            host.down_until = Millis::NEVER;
            match *fault {
                Some(HostFault::Paused) => host.paused_until = Some(Millis::NEVER),
                Some(HostFault::SlowDisk { sync_ms }) => host.pace.lasting_flush_ms = sync_ms,
                None => {}
            }
        }
    }

    /// The groups in which, by any member's configuration, the healthy voters are no majority.
    pub(super) fn groups_without_majority(&self, hosts: &mut Hosts) -> BTreeSet<GroupId> {
        let groups: BTreeSet<_> = hosts.iter().flat_map(|it| it.groups()).collect();
        let lacks_majority = |group: &GroupId| {
            // A node starts its replicas a moment after its process.
            let is_starting = |it: usize| {
                hosts[it].groups().contains(group) && hosts[it].member_of(*group).is_none()
            };
            if self.healthy().any(is_starting) {
                return false;
            }
            let id = |it: usize| hosts[it].member_of(*group)?.view().own_id;
            let healthy: Vec<_> = self.healthy().filter_map(id).collect();
            let mut members = hosts.iter_mut().filter_map(|it| it.member_of_mut(*group));
            members.any(|it| {
                let voters: Vec<_> = it.probe().voters().collect();
                let count = voters.iter().filter(|it| healthy.contains(it)).count();
                !voters.is_empty() && 2 * count <= voters.len()
            })
        };
        groups.into_iter().filter(lacks_majority).collect()
    }
}
