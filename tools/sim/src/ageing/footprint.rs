//! What each member of a broker uses, and how much more an aged one may use.

use tanda_model::GroupId;
use tanda_wal::mem_disk::MemDisk;

use super::NAME;
use crate::failure::{Check, Violation, ensure};
use crate::faultless::Broker;

/// Each resource, and what an aged member may use beyond twice the new member's amount.
const ALLOWANCES: [(&str, u64); 4] = [
    ("allocated bytes", 1 << 20),
    ("bytes on disk", 1 << 20),
    ("files", 8),
    ("bytes read at a restart", 256 << 10),
];

#[derive(Debug)]
pub(super) struct Footprints(Vec<Footprint>);

#[derive(Debug)]
struct Footprint {
    node: usize,
    group: GroupId,
    is_leader: bool,
    /// In the order of [`ALLOWANCES`].
    amounts: [u64; 4],
}

impl Footprints {
    /// Kills and restarts all nodes. A member's memory is what the allocator gets back from it.
    pub(super) fn take(broker: &mut Broker) -> Result<Self, Violation> {
        let mut all = Vec::new();
        for node in 0..broker.nodes() {
            // A power loss would bring back removed files, which the running node did not have.
            for (group, process, disk) in broker.crash(node, MemDisk::kill) {
                let is_leader = process.node().is_some();
                let freed = allocation_counter::measure(|| drop(process));
                let memory_bytes = freed.bytes_current.unsigned_abs();
                let files = disk.names().len() as u64;
                all.push(Footprint {
                    node,
                    group,
                    is_leader,
                    amounts: [memory_bytes, disk.used_bytes(), files, 0],
                });
            }
        }
        broker.restart()?;
        for it in &mut all {
            it.amounts[3] = broker.bytes_read_at_start(it.node, it.group);
        }
        Ok(Self(all))
    }

    /// Compares each member with one that has the same group and role in the `new` broker.
    pub(super) fn check(&self, new: &Self) -> Check {
        let mut excesses = Vec::new();
        for aged in &self.0 {
            let role = |it: &Footprint| (it.group, it.is_leader);
            let new = new.0.iter().find(|it| role(it) == role(aged));
            let amounts = aged
                .amounts
                .into_iter()
                .zip(new.map_or([0; 4], |it| it.amounts));
            for ((found, new), (resource, allowance)) in amounts.zip(ALLOWANCES) {
                if found > 2 * new + allowance {
                    let role = if aged.is_leader { "leader" } else { "follower" };
                    excesses.push(format!(
                        "the {role} of group {} on node {} has {found} {resource}, and a new one \
                         has {new}",
                        aged.group, aged.node
                    ));
                }
            }
        }
        ensure(excesses.is_empty(), NAME, || excesses.join("; "))
    }
}
