//! Reads the CPU time, memory and I/O of a process from `/proc`. Linux only.

use std::fs;
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process};

use crate::error::BenchError;

/// A process that is measured: the server, or this program itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Process {
    pid: u32,
}

impl Process {
    pub(crate) const fn new(pid: u32) -> Self {
        Self { pid }
    }

    /// This program.
    pub(crate) fn own() -> Self {
        Self::new(std::process::id())
    }

    /// Sends a signal, and returns the process's ID.
    pub(crate) fn signal(self, signal: Signal) -> Result<u32, BenchError> {
        let pid = Pid::from_raw(self.pid.cast_signed()).ok_or(Errno::SRCH);
        pid.and_then(|it| kill_process(it, signal))
            .map(|()| self.pid)
            .map_err(BenchError::os("sending a signal to the server"))
    }

    /// User and system time of all its threads so far, in steps of a clock tick (10 ms); `None`
    /// when the process is gone.
    pub(crate) fn cpu(self) -> Option<Duration> {
        let stat = fs::read_to_string(format!("/proc/{}/stat", self.pid)).ok()?;
        let ticks = cpu_ticks(&stat)?;
        let per_second = rustix::param::clock_ticks_per_second().max(1);
        Some(Duration::from_micros(ticks * 1_000_000 / per_second))
    }

    /// The bytes that it has sent to disks so far.
    pub(crate) fn written_bytes(self) -> Option<u64> {
        self.io_count("write_bytes: ")
    }

    /// The bytes that disks have read for it so far, including the kernel's readahead.
    pub(crate) fn disk_read_bytes(self) -> Option<u64> {
        self.io_count("read_bytes: ")
    }

    /// The bytes that its `read` and `pread` calls have returned so far.
    pub(crate) fn read_bytes(self) -> Option<u64> {
        self.io_count("rchar: ")
    }

    fn io_count(self, name: &str) -> Option<u64> {
        let io = fs::read_to_string(format!("/proc/{}/io", self.pid)).ok()?;
        let count = io.lines().find_map(|it| it.strip_prefix(name));
        count?.parse().ok()
    }

    /// The current resident set size.
    pub(crate) fn rss_bytes(self) -> Option<u64> {
        status_bytes(&self.status()?, "VmRSS:")
    }

    /// The part of the resident set that no file backs.
    pub(crate) fn anonymous_bytes(self) -> Option<u64> {
        status_bytes(&self.status()?, "RssAnon:")
    }

    /// The peak resident set size since the start or [`Self::reset_peak`].
    pub(crate) fn peak_rss_bytes(self) -> Option<u64> {
        status_bytes(&self.status()?, "VmHWM:")
    }

    /// Resets the peak. Returns whether that was permitted.
    pub(crate) fn reset_peak(self) -> bool {
        fs::write(format!("/proc/{}/clear_refs", self.pid), "5").is_ok()
    }

    fn status(self) -> Option<String> {
        fs::read_to_string(format!("/proc/{}/status", self.pid)).ok()
    }
}

/// Fields 14 and 15 (`utime`, `stime`) of a `stat` line. The second field is the name in
/// parentheses, which may hold anything.
fn cpu_ticks(stat: &str) -> Option<u64> {
    let (_, rest) = stat.rsplit_once(')')?;
    let mut fields = rest.split_ascii_whitespace().skip(11);
    let user: u64 = fields.next()?.parse().ok()?;
    let system: u64 = fields.next()?.parse().ok()?;
    user.checked_add(system)
}

/// The value of a `name: 123 kB` line.
fn status_bytes(status: &str, name: &str) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix(name))?;
    let kib: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    kib.checked_mul(1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_process_may_hold_spaces_and_parentheses() {
        let stat = "12 (a) b (c) S 1 12 12 0 -1 4194560 100 0 0 0 250 50 7 7 20 0 1 0 100 200 300";
        assert_eq!(cpu_ticks(stat), Some(300));
    }

    #[test]
    fn memory_is_read_in_bytes() {
        let status = "Name:\tx\nVmHWM:\t   2048 kB\nVmRSS:\t    100 kB\n";
        assert_eq!(status_bytes(status, "VmRSS:"), Some(102_400));
        assert_eq!(status_bytes(status, "VmHWM:"), Some(2_097_152));
        assert_eq!(status_bytes(status, "VmSwap:"), None);
    }

    #[test]
    fn this_process_can_be_read() {
        assert!(Process::own().rss_bytes().unwrap() > 0);
        assert!(Process::own().cpu().is_some());
    }
}
