//! A progress line on standard error, shown only on a terminal.

use std::{
    io::{self, IsTerminal, Write},
    time::{Duration, Instant},
};

use crate::text::counted;

/// Time between updates, and before the first one.
const INTERVAL: Duration = Duration::from_millis(250);

/// Erases its line when dropped.
#[derive(Debug)]
pub(crate) struct Progress {
    verb: &'static str,
    shown_at: Instant,
    is_shown: bool,
    is_terminal: bool,
}

impl Progress {
    /// `verb` labels the count, like "sent".
    pub(crate) fn new(verb: &'static str) -> Self {
        Self {
            verb,
            shown_at: Instant::now(),
            is_shown: false,
            is_terminal: io::stderr().is_terminal(),
        }
    }

    /// Updates the count, at most once per interval.
    pub(crate) fn at(&mut self, done: u64, total: Option<u64>) {
        if !self.is_terminal || self.shown_at.elapsed() < INTERVAL {
            return;
        }
        self.shown_at = Instant::now();
        self.is_shown = true;
        let of = total.map_or_else(String::new, |total| {
            format!(" of {}", counted(total, "job"))
        });
        let count = if total.is_some() {
            crate::text::grouped(done)
        } else {
            counted(done, "job")
        };
        write_over(&format!("{} {count}{of}", self.verb));
    }
}

/// Overwrites the line, using a carriage return and padding instead of terminal codes.
fn write_over(text: &str) {
    let mut err = io::stderr().lock();
    drop(write!(err, "\r{text:<60}").and_then(|()| err.flush()));
}

impl Drop for Progress {
    fn drop(&mut self) {
        if self.is_shown {
            write_over("");
            drop(write!(io::stderr(), "\r"));
        }
    }
}
