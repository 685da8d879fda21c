//! `tanda serve`: a broker from start to signal.

use std::{
    io::{self, Write},
    sync::Arc,
    time::Instant,
};

use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::{
    config::Loaded,
    logging, open_files,
    server::{Server, StartError},
};

/// Why `serve` ended badly.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// The broker did not start.
    #[error("{0}")]
    Start(#[source] StartError),
    /// The system refused something.
    #[error("cannot {action}: {source}")]
    Io {
        /// What was tried.
        action: &'static str,
        /// What the system said.
        source: io::Error,
    },
    /// It was told to stop and could not finish in time.
    #[error("stopped before everything was written; what was confirmed is safe")]
    Unfinished,
}

/// Runs a broker until SIGTERM or SIGINT. Says on standard output, a line per door, where it
/// listens, then `ready in N ms`.
///
/// # Errors
/// See [`RunError`].
pub fn run(loaded: Loaded) -> Result<(), RunError> {
    let began = Instant::now();
    logging::init(loaded.config.log_level).map_err(io_error("start the log's thread"))?;
    for warning in &loaded.warnings {
        tracing::warn!("{warning}");
    }
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(io_threads())
        .thread_name("tanda-io")
        .enable_all()
        .build()
        .map_err(io_error("start the runtime"))?;
    open_files::raise_limit();
    let outcome = runtime.block_on(serve(loaded, began));
    // Not waited for: a thread may hang in a disk call that never returns.
    runtime.shutdown_background();
    logging::flush();
    outcome
}

/// One thread for sockets per core, but for the core of the shard. On two cores one thread instead
/// of two took a lonely message from 1.6 to 1.5 times the commit it waits for, and 20 % off the CPU
/// of delivering to four consumers: nobody is woken to look for work (2026-11, `make bench`).
fn io_threads() -> usize {
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    cores.saturating_sub(1).max(1)
}

async fn serve(loaded: Loaded, began: Instant) -> Result<(), RunError> {
    // Before anything is announced: whoever reads the announcement may signal at once.
    let mut terminate = on_signal(SignalKind::terminate())?;
    let mut interrupt = on_signal(SignalKind::interrupt())?;
    let mut hangup = on_signal(SignalKind::hangup())?;
    let server = Server::start(Arc::new(loaded.config))
        .await
        .map_err(RunError::Start)?;
    tracing::info!(version = env!("CARGO_PKG_VERSION"), "ready");
    announce(&server, began);
    loop {
        tokio::select! {
            _ = terminate.recv() => tracing::info!("SIGTERM: stopping"),
            _ = interrupt.recv() => tracing::info!("SIGINT: stopping"),
            _ = hangup.recv() => {
                on_hangup(&server);
                continue;
            }
        }
        break;
    }
    let finished = tokio::select! {
        finished = server.stop() => finished,
        // Whoever asks twice means it.
        _ = terminate.recv() => false,
        _ = interrupt.recv() => false,
    };
    if !finished {
        return Err(RunError::Unfinished);
    }
    tracing::info!("stopped");
    Ok(())
}

fn on_hangup(server: &Server) {
    if server.uses_tls() {
        // First: what comes of it is logged by another thread.
        tracing::info!("SIGHUP: reading the files of TLS again");
        server.reload_certificates();
    } else {
        tracing::info!("SIGHUP: nothing to read again, since no door uses TLS");
    }
}

/// Writes on another thread, because standard output may be a pipe that nobody reads.
fn announce(server: &Server, began: Instant) {
    let addresses = server.addresses().iter();
    let listeners: String = addresses
        .map(|(name, addr)| format!("{name} listening on {addr}\n"))
        .collect();
    let text = format!("{listeners}ready in {} ms\n", began.elapsed().as_millis());
    tokio::task::spawn_blocking(move || {
        // A reader of both streams finds the warnings of the start before `ready`.
        logging::flush();
        let mut out = io::stdout().lock();
        if let Err(error) = out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
            tracing::warn!(%error, "cannot write the addresses to standard output");
        }
    });
}

fn on_signal(kind: SignalKind) -> Result<Signal, RunError> {
    signal(kind).map_err(io_error("listen for signals"))
}

fn io_error(action: &'static str) -> impl FnOnce(io::Error) -> RunError {
    move |source| RunError::Io { action, source }
}
