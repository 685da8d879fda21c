//! Logging to standard error. A dedicated thread writes the lines, so that a stalled reader never
//! blocks the broker.

mod json;
mod queue;

use std::{
    backtrace::{Backtrace, BacktraceStatus},
    io,
    panic::PanicHookInfo,
    time::Duration,
};

use tracing::{Level, Subscriber};
use tracing_subscriber::{Layer, filter::Targets, layer::SubscriberExt};

use crate::config::{LogFormat, LogLevel};
use json::JsonLines;
use queue::LineQueue;

/// The tracing target of audit lines.
pub(crate) const AUDIT_TARGET: &str = "audit";

/// The tracing target of the warnings about settings, which are logged at every level.
pub const STARTUP_TARGET: &str = "tanda_server::run";

/// The longest wait for standard error in [`flush`].
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

static QUEUE: LineQueue = LineQueue::new(1 << 20);

/// Starts logging. Does nothing if a subscriber is already set.
///
/// # Errors
/// If the writer thread cannot be started.
pub fn init(level: LogLevel, format: LogFormat) -> io::Result<()> {
    let level = match level {
        LogLevel::Error => Level::ERROR,
        LogLevel::Warn => Level::WARN,
        LogLevel::Info => Level::INFO,
        LogLevel::Debug => Level::DEBUG,
        LogLevel::Trace => Level::TRACE,
    };
    if tracing::subscriber::set_global_default(subscriber(level, format, &QUEUE)).is_err() {
        return Ok(());
    }
    let thread = std::thread::Builder::new().name("tanda-log".to_owned());
    thread.spawn(|| {
        loop {
            QUEUE.write_next(&mut io::stderr(), report_dropped);
        }
    })?;
    // The default hook writes to standard error itself, and would block.
    std::panic::set_hook(Box::new(log_panic));
    Ok(())
}

/// Waits, for a bounded time, until all lines so far are written.
pub fn flush() {
    QUEUE.flush(FLUSH_TIMEOUT);
}

fn subscriber(level: Level, format: LogFormat, queue: &'static LineQueue) -> impl Subscriber {
    let lines = tracing_subscriber::fmt::layer()
        .with_writer(move || queue)
        .with_ansi(false)
        .log_internal_errors(false);
    let lines = match format {
        LogFormat::Text => lines.with_target(false).boxed(),
        LogFormat::Json => lines.event_format(JsonLines).boxed(),
    };
    let targets = Targets::new()
        .with_default(level)
        .with_target(STARTUP_TARGET, level.max(Level::WARN))
        .with_target(AUDIT_TARGET, Level::INFO);
    tracing_subscriber::registry().with(lines).with(targets)
}

/// Logged at every level, like the audit lines that may be among the dropped ones.
fn report_dropped(dropped: u64) {
    tracing::warn!(
        target: AUDIT_TARGET,
        "dropped {dropped} log lines: standard error was not read in time, or could not be written"
    );
}

fn log_panic(panic: &PanicHookInfo<'_>) {
    let thread = std::thread::current();
    tracing::error!(thread = thread.name(), "{panic}");
    let backtrace = Backtrace::capture();
    if backtrace.status() == BacktraceStatus::Captured {
        for frame in backtrace.to_string().lines() {
            tracing::error!("{frame}");
        }
    }
    flush();
}
