//! SIGTERM and SIGINT, which stop workers.

use std::io;
use std::time::Duration;

use tokio::signal;
use tokio::time::Instant;

use super::WorkerError;

/// npm and `timeout` deliver one stop both directly and through the process group.
const REPEAT_WINDOW: Duration = Duration::from_millis(500);

/// The signals of the process. Those within [`REPEAT_WINDOW`] count once.
pub(crate) struct Signals<S = Process> {
    source: S,
    counted_at: Option<Instant>,
}

impl Signals {
    pub(crate) fn install() -> Result<Self, WorkerError> {
        Ok(Self {
            source: Process::new().map_err(|error| WorkerError::Signals(error.to_string()))?,
            counted_at: None,
        })
    }
}

impl<S: Source> Signals<S> {
    /// Waits for a signal that is no repeat. This is cancel safe.
    pub(crate) async fn next(&mut self) {
        loop {
            self.source.receive().await;
            let is_past = |it: Instant| it.elapsed() >= REPEAT_WINDOW;
            if self.counted_at.is_none_or(is_past) {
                self.counted_at = Some(Instant::now());
                return;
            }
        }
    }
}

/// A test cannot signal its process, because the workers of other tests would stop.
pub(crate) trait Source {
    async fn receive(&mut self);
}

#[cfg(unix)]
pub(crate) struct Process([signal::unix::Signal; 2]);

#[cfg(unix)]
impl Process {
    fn new() -> io::Result<Self> {
        use signal::unix::{SignalKind, signal};
        let terminate = signal(SignalKind::terminate())?;
        Ok(Self([terminate, signal(SignalKind::interrupt())?]))
    }
}

#[cfg(unix)]
impl Source for Process {
    async fn receive(&mut self) {
        let [terminate, interrupt] = &mut self.0;
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    }
}

#[cfg(not(unix))]
pub(crate) struct Process;

#[cfg(not(unix))]
impl Process {
    fn new() -> io::Result<Self> {
        Ok(Self)
    }
}

#[cfg(not(unix))]
impl Source for Process {
    async fn receive(&mut self) {
        if signal::ctrl_c().await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    /// A signal arrives after each of these pauses.
    struct Pauses(std::vec::IntoIter<u64>);

    impl Source for Pauses {
        async fn receive(&mut self) {
            sleep(Duration::from_millis(self.0.next().unwrap())).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn signals_within_half_a_second_count_once() {
        let mut signals = Signals {
            source: Pauses(vec![0, 0, 20, 479, 1, 20, 980].into_iter()),
            counted_at: None,
        };
        let start = Instant::now();
        for expected_ms in [0, 500, 1500] {
            signals.next().await;
            assert_eq!(start.elapsed().as_millis(), expected_ms);
        }
    }
}
