//! Samples the memory, descriptors and disk space of nodes, and decides whether they stay level.

use std::{fs, ops::Range, os::unix::fs::MetadataExt, path::Path};

/// The parts of a run that are compared, in percent. Caches and spare segments fill before the
/// first. Each spans many faults and snapshots, so that its median does not depend on their timing.
const EARLY: Range<u64> = 20..45;
const LATE: Range<u64> = 75..100;

pub(super) struct Resource {
    pub(super) name: &'static str,
    growth_max: u64,
}

pub(super) const RESOURCES: [Resource; 3] = [
    // In a run of 30 minutes, this is a leak of 4 bytes per message.
    Resource {
        name: "memory_mib",
        growth_max: 40,
    },
    // A node has one for each client, link and segment, and Fila consumers follow their leaders.
    Resource {
        name: "descriptors",
        growth_max: 25,
    },
    // A long fault can leave each data group with three more spare segments of 16 MiB, and the meta
    // group may start a segment of 64 MiB.
    Resource {
        name: "disk_mib",
        growth_max: 3 * 3 * 16 + 64,
    },
];

/// A value for each of [`RESOURCES`].
pub(super) type Usage = [u64; 3];

/// One node's samples, each with its second of the run.
#[derive(Default)]
pub(super) struct History(pub(super) Vec<(u64, Usage)>);

pub(super) struct Trend {
    pub(super) early: u64,
    pub(super) late: u64,
    pub(super) limit: u64,
    pub(super) peak: u64,
}

/// `None` if the process has exited.
pub(super) fn measure(pid: u32, data_dir: &Path) -> Option<Usage> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let kib = |name: &str| {
        let value = status.lines().find_map(|it| it.strip_prefix(name))?;
        value.trim_end_matches("kB").trim().parse::<u64>().ok()
    };
    let descriptors = fs::read_dir(format!("/proc/{pid}/fd")).ok()?.count() as u64;
    let memory_kib = kib("RssAnon:")? + kib("VmSwap:")?;
    Some([memory_kib >> 10, descriptors, disk_bytes(data_dir) >> 20])
}

/// The node deletes files meanwhile, so errors count as 0.
fn disk_bytes(path: &Path) -> u64 {
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    let below: u64 = entries.map(|it| disk_bytes(&it.path())).sum();
    below + fs::metadata(path).map_or(0, |it| it.blocks() * 512)
}

impl History {
    /// The trend of one of [`RESOURCES`]; `None` if a part of the run has no sample.
    pub(super) fn trend(&self, resource: usize, run_seconds: u64) -> Option<Trend> {
        let median = |part: Range<u64>| {
            let samples = self
                .0
                .iter()
                .filter(|it| part.contains(&(it.0 * 100 / run_seconds)));
            let mut values: Vec<_> = samples.map(|it| it.1[resource]).collect();
            values.sort_unstable();
            values.get(values.len() / 2).copied()
        };
        let early = median(EARLY)?;
        Some(Trend {
            early,
            late: median(LATE)?,
            limit: early + RESOURCES[resource].growth_max,
            peak: self.0.iter().map(|it| it.1[resource]).max()?,
        })
    }
}

impl Trend {
    pub(super) fn is_level(&self) -> bool {
        self.late <= self.limit
    }
}

#[test]
fn a_slow_leak_is_growth_but_warming_up_and_a_sawtooth_are_not() {
    let is_level = |leak_per_minute: u64| {
        let memory = |at: u64| at.min(300) + at % 45 * 4 + at * leak_per_minute / 60;
        let history = History((0..1800).map(|at| (at, [memory(at), 0, 0])).collect());
        history.trend(0, 1800).unwrap().is_level()
    };
    assert!(is_level(0) && !is_level(4));
}
