//! One connection for watches, which carries lines of JSON (docs/reference/reports.md).

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fmt::Display;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tanda_api::report::{JobReport, WatchEvent, WatchRequest};
use tanda_http::Stream;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

use super::JobError;
use crate::management::ManagementError;

/// The broker sends an empty line after 5 s of silence.
const SILENCE_MAX: Duration = Duration::from_secs(15);
const LINE_BYTES_MAX: u64 = 1 << 20;
const WRITE_LINES_MAX: usize = 1_024;

/// The latest report or error of a watch; `None` before the first.
type Update = Option<Result<Arc<JobReport>, JobError>>;

#[derive(Clone)]
pub(super) struct WatchConnection(mpsc::UnboundedSender<Command>);

/// The reports of one watch. Dropping it ends the watch.
pub(super) struct Updates {
    id: u64,
    latest: watch::Receiver<Update>,
    connection: WatchConnection,
}

enum Command {
    Start(u64, String, watch::Sender<Update>),
    End(u64),
}

/// The watches that the broker has not ended, by their numbers.
#[derive(Default)]
struct Open(Mutex<BTreeMap<u64, watch::Sender<Update>>>);

impl WatchConnection {
    /// Serves the stream until it fails or the client is closed.
    pub(super) fn spawn(
        stream: impl Stream + 'static,
        mut is_closed: watch::Receiver<bool>,
    ) -> Self {
        let (sender, commands) = mpsc::unbounded_channel();
        tokio::spawn(async move {
            let (input, output) = tokio::io::split(stream);
            let open = Open::default();
            let error = tokio::select! {
                _ = is_closed.wait_for(|it| *it) => JobError::Closed,
                Err(error) = open.read(input) => lost(error).into(),
                Err(error) = open.write(output, commands) => lost(error).into(),
            };
            for watch in open.lock().values() {
                watch.send_replace(Some(Err(error.clone())));
            }
        });
        Self(sender)
    }

    pub(super) fn is_open(&self) -> bool {
        !self.0.is_closed()
    }

    pub(super) fn start(self, handle: String) -> Updates {
        static NEXT_ID: AtomicU64 = AtomicU64::new(1);
        let id = NEXT_ID.fetch_add(1, Ordering::Relaxed);
        let (sender, latest) = watch::channel(None);
        // If the connection has ended, this drops the sender, which `Updates::next` reports.
        drop(self.0.send(Command::Start(id, handle, sender)));
        Updates {
            id,
            latest,
            connection: self,
        }
    }
}

impl Updates {
    /// Waits for a newer report, and returns the latest. No report follows an error.
    pub(super) async fn next(&mut self) -> Result<Arc<JobReport>, JobError> {
        let changed = self.latest.changed().await.ok();
        let update = changed.and_then(|()| self.latest.borrow_and_update().clone());
        update.unwrap_or_else(|| Err(lost("it has ended").into()))
    }
}

impl Drop for Updates {
    fn drop(&mut self) {
        // The sender is gone once the broker has ended the watch.
        if self.latest.has_changed().is_ok() {
            drop(self.connection.0.send(Command::End(self.id)));
        }
    }
}

impl Open {
    async fn read(&self, input: impl AsyncRead + Unpin) -> io::Result<Infallible> {
        let mut input = BufReader::new(input);
        let mut line = Vec::new();
        loop {
            line.clear();
            let mut limited = (&mut input).take(LINE_BYTES_MAX);
            timeout(SILENCE_MAX, limited.read_until(b'\n', &mut line)).await??;
            if !line.ends_with(b"\n") {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            if !line.trim_ascii().is_empty() {
                self.on_event(serde_json::from_slice(&line)?);
            }
        }
    }

    fn on_event(&self, event: WatchEvent) {
        let update = event.report.map(Arc::new).ok_or_else(|| {
            let error = event.error.unwrap_or_default();
            let status = event.status.unwrap_or_default();
            ManagementError::rejected(status, &error.code, &error.message, &error.hint).into()
        });
        let continues = update.as_ref().is_ok_and(|it| !it.state.is_final());
        let mut watches = self.lock();
        if let Some(watch) = watches.get(&event.id) {
            watch.send_replace(Some(update));
        }
        if !continues {
            watches.remove(&event.id);
        }
    }

    /// Writes the commands that have gathered with one call.
    async fn write(
        &self,
        mut output: impl AsyncWrite + Unpin,
        mut commands: mpsc::UnboundedReceiver<Command>,
    ) -> io::Result<Infallible> {
        let mut gathered = Vec::new();
        let mut lines = Vec::new();
        while commands.recv_many(&mut gathered, WRITE_LINES_MAX).await > 0 {
            for command in gathered.drain(..) {
                serde_json::to_writer(&mut lines, &self.on_command(command))?;
                lines.push(b'\n');
            }
            output.write_all(&lines).await?;
            output.flush().await?;
            lines.clear();
        }
        Err(io::Error::other("the client was dropped"))
    }

    fn on_command(&self, command: Command) -> WatchRequest {
        match command {
            Command::Start(id, handle, watch) => {
                self.lock().insert(id, watch);
                let handle = Some(handle);
                WatchRequest { id, handle }
            }
            Command::End(id) => {
                self.lock().remove(&id);
                WatchRequest { id, handle: None }
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, watch::Sender<Update>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The error of a connection that has failed, or cannot be opened.
pub(super) fn lost(cause: impl Display) -> ManagementError {
    ManagementError::Connection {
        outcome_unknown: false,
        reason: format!("no connection for watches: {cause}"),
    }
}
