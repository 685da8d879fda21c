//! Process statistics from the OS.

use std::fs;

use crate::cgroup;

/// `None` if the OS does not report it.
#[must_use]
pub(crate) fn resident_bytes() -> Option<u64> {
    kib_field("/proc/self/status", "VmRSS:")
}

/// The memory available to this process: the machine's, or its cgroup's limit if lower. `None` if
/// unknown.
#[must_use]
pub(crate) fn memory_bytes() -> Option<u64> {
    let machine = kib_field("/proc/meminfo", "MemTotal:");
    let group = cgroup::memory_limit(|path| fs::read_to_string(path).ok());
    machine.into_iter().chain(group).min()
}

/// Parses a line like `VmRSS: 1024 kB` into bytes.
fn kib_field(path: &str, name: &str) -> Option<u64> {
    let text = fs::read_to_string(path).ok()?;
    let value = text.lines().find_map(|line| line.strip_prefix(name))?;
    let kib: u64 = value.split_whitespace().next()?.parse().ok()?;
    kib.checked_mul(1024)
}
