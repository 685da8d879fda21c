//! Measures time, CPU and memory over an interval.

use std::time::{Duration, Instant};

use crate::process::Process;
use crate::report::CaseResult;

/// The start of a measurement.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Meter {
    server: Option<Process>,
    at: Instant,
    server_cpu: Option<Duration>,
    own_cpu: Option<Duration>,
}

/// The time and CPU used in an interval.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Lap {
    /// Wall time.
    pub(crate) elapsed: Duration,
    server_cpu: Option<Duration>,
    own_cpu: Option<Duration>,
}

impl Meter {
    /// Starts measuring and resets the server's peak memory.
    pub(crate) fn start(server: Option<Process>) -> Self {
        if let Some(process) = server {
            // If the reset is not permitted, the peak covers the whole process lifetime.
            let _ = process.reset_peak();
        }
        Self {
            server,
            at: Instant::now(),
            server_cpu: server.and_then(Process::cpu),
            own_cpu: Process::own().cpu(),
        }
    }

    /// Returns the usage since the start.
    pub(crate) fn lap(&self) -> Lap {
        let since = |now: Option<Duration>, then: Option<Duration>| now?.checked_sub(then?);
        Lap {
            elapsed: self.at.elapsed(),
            server_cpu: since(self.server.and_then(Process::cpu), self.server_cpu),
            own_cpu: since(Process::own().cpu(), self.own_cpu),
        }
    }
}

impl Lap {
    /// `count` per second.
    pub(crate) fn rate(&self, count: u64) -> f64 {
        as_f64(count) / self.elapsed.as_secs_f64().max(1e-9)
    }

    /// Server CPU seconds per million.
    pub(crate) fn server_cpu_per_million(&self, count: u64) -> Option<f64> {
        per_million(self.server_cpu, count)
    }

    /// Adds the rate, CPU costs and the server's peak memory to a result. A generator CPU share
    /// near 100 % means that this program was the bottleneck.
    pub(crate) fn describe(&self, count: u64, server: Option<Process>, result: &mut CaseResult) {
        result.push("messages_per_s", self.rate(count));
        result.push_some(
            "server_cpu_s_per_million",
            self.server_cpu_per_million(count),
        );
        let share = |cpu: Duration| cpu.as_secs_f64() / self.elapsed.as_secs_f64().max(1e-9);
        result.push_some(
            "server_cpu_percent",
            self.server_cpu.map(|c| share(c) * 100.0),
        );
        result.push_some(
            "generator_cpu_percent",
            self.own_cpu.map(|c| share(c) * 100.0),
        );
        let peak = server.and_then(Process::peak_rss_bytes);
        result.push_some("server_peak_rss_mib", peak.map(mib));
    }
}

/// CPU seconds per million operations.
pub(crate) fn per_million(cpu: Option<Duration>, count: u64) -> Option<f64> {
    (count > 0)
        .then_some(cpu?)
        .map(|cpu| cpu.as_secs_f64() * 1e6 / as_f64(count))
}

/// Bytes in MiB.
pub(crate) fn mib(bytes: u64) -> f64 {
    as_f64(bytes) / f64::from(1 << 20)
}

#[expect(
    clippy::cast_precision_loss,
    reason = "counts and bytes of a run are far below 2^53"
)]
pub(crate) const fn as_f64(count: u64) -> f64 {
    count as f64
}
