//! Reports the failures that no call can return.

use std::collections::BTreeMap;
use std::fmt;
use std::io::{Write, stderr};
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::panic;

const BURST: u64 = 10;
const WINDOW: Duration = Duration::from_mins(1);
const DETAIL_CHARS_MAX: usize = 4096;

/// Writes each event at most [`BURST`] times in [`WINDOW`]. Clones share that limit.
#[derive(Clone)]
pub(crate) struct Log(Arc<LimitedSink>);

type Sink = Box<dyn Fn(&str) + Send + Sync>;

struct LimitedSink {
    /// It runs outside the lock, so its panic leaves the log intact.
    sink: AssertUnwindSafe<Sink>,
    /// The end of each event's window, and its count.
    windows: Mutex<BTreeMap<&'static str, (Instant, u64)>>,
}

impl Log {
    pub(crate) fn new(sink: impl Fn(&str) + Send + Sync + 'static) -> Self {
        Self(Arc::new(LimitedSink {
            sink: AssertUnwindSafe(Box::new(sink)),
            windows: Mutex::default(),
        }))
    }

    pub(crate) fn write(&self, event: &'static str, detail: impl fmt::Display) {
        let Some(note) = self.admit(event) else {
            return;
        };
        let mut line = format!("{event}: ");
        // An error may quote a payload, which must not control a terminal or forge a line.
        for it in detail.to_string().chars().take(DETAIL_CHARS_MAX) {
            match it {
                '"' | '\'' | '\\' => line.push(it),
                _ => line.extend(it.escape_debug()),
            }
        }
        // The panic hook has reported a panic of the sink.
        drop(panic::catch(|| (*self.0.sink)(&(line + &note))));
    }

    /// Returns a note on omitted lines, or `None` if this line is one of them.
    fn admit(&self, event: &'static str) -> Option<String> {
        let now = Instant::now();
        let mut windows = self
            .0
            .windows
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let (ends_at, count) = windows.entry(event).or_insert((now, 0));
        let mut omitted = 0;
        if now >= *ends_at {
            omitted = count.saturating_sub(BURST);
            (*ends_at, *count) = (now + WINDOW, 0);
        }
        *count += 1;
        match *count {
            _ if omitted > 0 => Some(format!(" ({omitted} similar lines were omitted)")),
            ..BURST => Some(String::new()),
            BURST => Some(" (similar lines are omitted for up to a minute)".to_owned()),
            _ => None,
        }
    }
}

impl Default for Log {
    fn default() -> Self {
        // `eprintln!` would panic if standard error is a closed pipe.
        Self::new(|line| drop(writeln!(stderr(), "tanda: {line}")))
    }
}

impl fmt::Debug for Log {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Log").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_log_counts_what_it_omits() {
        let (sender, lines) = std::sync::mpsc::channel();
        let log = Log::new(move |line| sender.send(line.to_owned()).unwrap());
        (0..25).for_each(|number| log.write("failed", number));
        assert_eq!(lines.try_iter().count(), 10);
        tokio::time::advance(WINDOW).await;
        log.write("failed", "a\nb");
        assert_eq!(
            lines.recv().unwrap(),
            r"failed: a\nb (15 similar lines were omitted)"
        );
    }
}
