//! A bounded queue of log lines between the threads that log and the one that writes.

use std::{
    io::{self, Write},
    sync::{Condvar, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tanda_text::escape_controls;

/// Pause before another write to a non-blocking output that was full.
const RETRY_AFTER: Duration = Duration::from_millis(10);

/// Lines waiting to be written. Adding a line never blocks on the output.
#[derive(Debug)]
pub(super) struct LineQueue {
    bytes_max: usize,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug)]
struct State {
    lines: Vec<String>,
    bytes: usize,
    /// Lines that were lost and not yet reported.
    dropped: u64,
    is_writing: bool,
    /// A flush has timed out during the current write; later ones do not wait for it again.
    is_stuck: bool,
}

impl LineQueue {
    pub(super) const fn new(bytes_max: usize) -> Self {
        Self {
            bytes_max,
            state: Mutex::new(State {
                lines: Vec::new(),
                bytes: 0,
                dropped: 0,
                is_writing: false,
                is_stuck: false,
            }),
            changed: Condvar::new(),
        }
    }

    /// Adds one event as one line, with its control characters escaped; drops it when full.
    pub(super) fn push(&self, event: &str) {
        let text = escape_controls(event.strip_suffix('\n').unwrap_or(event));
        let line = format!("{text}\n");
        let mut state = self.lock();
        if state.bytes + line.len() > self.bytes_max {
            state.dropped += 1;
            return;
        }
        state.bytes += line.len();
        state.lines.push(line);
        self.changed.notify_all();
    }

    /// Waits for lines and writes them. If lines were dropped and the output works again, calls
    /// `report` with their number; it may push a line.
    pub(super) fn write_next(&self, out: &mut impl Write, report: impl FnOnce(u64)) {
        let waiting = self
            .changed
            .wait_while(self.lock(), |it| it.lines.is_empty());
        let mut state = waiting.unwrap_or_else(PoisonError::into_inner);
        let lines = std::mem::take(&mut state.lines);
        (state.bytes, state.is_writing) = (0, true);
        drop(state);
        // One write per line keeps lines whole on a pipe that other processes share.
        let failed = lines
            .iter()
            .filter(|line| write(out, line).is_err())
            .count();
        let mut state = self.lock();
        state.dropped += failed as u64;
        if failed == 0 && state.dropped > 0 {
            let dropped = std::mem::take(&mut state.dropped);
            // The report must not be dropped itself.
            state.bytes = state.bytes.min(self.bytes_max / 2);
            drop(state);
            report(dropped);
            state = self.lock();
        }
        (state.is_writing, state.is_stuck) = (false, false);
        self.changed.notify_all();
    }

    /// Waits until all lines are written, for at most `timeout`. False when some are not.
    pub(super) fn flush(&self, timeout: Duration) -> bool {
        let is_pending = |state: &State| state.is_writing || !state.lines.is_empty();
        let waits = |state: &mut State| is_pending(state) && !state.is_stuck;
        let waited = self.changed.wait_timeout_while(self.lock(), timeout, waits);
        let (mut state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        state.is_stuck = is_pending(&state);
        !state.is_stuck
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The formatter writes each event with one call.
impl Write for &LineQueue {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        self.push(&String::from_utf8_lossy(event));
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Like `write_all`, but waits for an output that the parent process made non-blocking.
fn write(out: &mut impl Write, line: &str) -> io::Result<()> {
    let mut rest = line.as_bytes();
    while !rest.is_empty() {
        match out.write(rest) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(count) => rest = rest.get(count..).unwrap_or_default(),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                std::thread::sleep(RETRY_AFTER);
            }
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::LogFormat;

    /// The output of the next write, and the number of dropped lines that it reports.
    fn written(queue: &LineQueue) -> (String, Option<u64>) {
        let (mut out, mut reported) = (Vec::new(), None);
        queue.write_next(&mut out, |dropped| reported = Some(dropped));
        (String::from_utf8(out).unwrap(), reported)
    }

    #[test]
    fn lines_beyond_the_limit_are_dropped_and_counted_once() {
        let queue = LineQueue::new(8);
        for line in ["one\n", "two\n", "three\n", "four\n"] {
            queue.push(line);
        }
        assert!(!queue.flush(Duration::ZERO));
        assert_eq!(written(&queue), ("one\ntwo\n".to_owned(), Some(2)));
        queue.push("five\n");
        assert_eq!(written(&queue), ("five\n".to_owned(), None));
        assert!(queue.flush(Duration::ZERO));
    }

    #[test]
    fn lines_that_the_output_refuses_are_reported_when_it_works_again() {
        let queue = LineQueue::new(100);
        queue.push("lost\n");
        let mut full: &mut [u8] = &mut [];
        queue.write_next(&mut full, |_| panic!("the report would fail too"));
        queue.push("next\n");
        assert_eq!(written(&queue), ("next\n".to_owned(), Some(1)));
    }

    #[test]
    fn a_json_line_keeps_any_text() {
        static QUEUE: LineQueue = LineQueue::new(1000);
        let subscriber = crate::logging::subscriber(tracing::Level::INFO, LogFormat::Json, &QUEUE);
        let name = "\"}\\\x1b\x7f\r\n{\u{9b}\u{202e}é\u{1f600}";
        let log = || tracing::warn!(name, count = 3, "queue {name}");
        tracing::subscriber::with_default(subscriber, log);
        let (text, _) = written(&QUEUE);
        assert!(text.is_ascii() && text.lines().count() == 1, "{text}");
        let line: serde_json::Value = serde_json::from_str(&text).unwrap();
        assert_eq!(line["name"], name);
        assert_eq!(line["message"], format!("queue {name}"));
        assert_eq!(line["level"], "WARN");
        assert_eq!(line["count"], 3);
    }

    #[test]
    fn an_event_is_one_line_without_control_characters() {
        static QUEUE: LineQueue = LineQueue::new(1000);
        let subscriber = crate::logging::subscriber(tracing::Level::INFO, LogFormat::Text, &QUEUE);
        let name = "a\x1b[31m\r\nINFO forged\u{9b}\u{202e}\n";
        tracing::subscriber::with_default(subscriber, || tracing::info!(%name, "queue {name}"));
        let (text, _) = written(&QUEUE);
        let line = text.strip_suffix('\n').unwrap();
        assert_eq!(line.matches("\\r\\nINFO forged").count(), 2, "{line}");
        assert!(line.chars().all(|it| matches!(it, ' '..='~')), "{line:?}");
    }
}
