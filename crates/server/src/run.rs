//! `tanda serve`: runs a broker until a signal stops it.

use std::{
    io::{self, Write},
    sync::Arc,
    time::Instant,
};

use tanda_runtime::{
    cluster::rebuild,
    config::{Loaded, LogFormat},
    host::{open_files, platform},
    logging,
};
use tokio::{
    signal::unix::{Signal, SignalKind, signal},
    task::JoinSet,
};

use crate::{
    huge_pages,
    notify::Notifier,
    server::{Server, StartError},
};

/// Why `serve` failed.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// The broker did not start.
    #[error("{0}")]
    Start(#[source] StartError),
    /// An I/O operation failed, or the node can no longer take part in its cluster.
    #[error("cannot {action}: {source}")]
    Io {
        /// The operation that failed.
        action: &'static str,
        /// The underlying error.
        source: io::Error,
    },
    /// Shutdown did not finish in time.
    #[error("stopped before everything was written; all confirmed data is safe")]
    Unfinished,
}

/// Logs `notes`, and runs a broker until SIGTERM or SIGINT. Prints one line per listener on
/// standard output, then `ready in N ms`. Before that line, either signal ends the process with the
/// exit code 0.
///
/// # Errors
/// See [`RunError`]. If the log format is JSON, the error has also been logged.
pub fn run(loaded: Loaded, notes: &[String]) -> Result<(), RunError> {
    let began = Instant::now();
    huge_pages::defer_huge_pages();
    let (level, format) = (loaded.config.log_level, loaded.config.log_format);
    logging::init(level, format).map_err(io_error("start the logging thread"))?;
    for note in notes {
        tracing::info!("{note}");
    }
    for warning in &loaded.warnings {
        tracing::warn!(target: logging::STARTUP_TARGET, "{warning}");
    }
    let outcome = serve_on_runtime(loaded, began);
    if let (Err(error), LogFormat::Json) = (&outcome, format) {
        tracing::error!("{error}");
    }
    logging::flush();
    outcome
}

fn serve_on_runtime(loaded: Loaded, began: Instant) -> Result<(), RunError> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(io_threads())
        .thread_name("tanda-io")
        .enable_all()
        .build()
        .map_err(io_error("start the runtime"))?;
    open_files::raise_limit();
    runtime.spawn(huge_pages::allow_for_large_heap(
        loaded.config.memory_limit.0,
    ));
    let outcome = runtime.block_on(serve(loaded, began));
    // Do not wait: a thread may be stuck in a disk call that never returns.
    runtime.shutdown_background();
    outcome
}

/// One I/O thread per core, minus one core for the shard. On two cores, a second thread would
/// add latency and CPU time, because the runtime would wake it whenever it is idle.
fn io_threads() -> usize {
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    cores.saturating_sub(1).max(1)
}

async fn serve(loaded: Loaded, mut began: Instant) -> Result<(), RunError> {
    // Install the handlers first: a supervisor may send a signal as soon as it reads the
    // announcement.
    let mut signals = Signals::new()?;
    let (notifier, config) = (Notifier::from_env(), Arc::new(loaded.config));
    loop {
        // Recovery blocks this thread. An ephemeral broker has none, and must remove its directory.
        let mut watcher = JoinSet::new();
        if !config.ephemeral {
            watcher.spawn(Signals::new()?.exit_on_stop());
        }
        let started = Server::start_with_notifier(Arc::clone(&config), &notifier).await;
        watcher.shutdown().await;
        let mut server = started.map_err(RunError::Start)?;
        tracing::info!(version = env!("CARGO_PKG_VERSION"), "ready");
        // Testcontainers waits for this text, which RabbitMQ logs.
        tracing::info!("Server startup complete");
        notifier.ready();
        announce(&server, began);
        let failure = signals.wait(&mut server).await;
        let damage = failure.as_ref().and_then(|_| server.fatal_damage());
        if damage.is_none() {
            notifier.stopping();
        }
        let finished = tokio::select! {
            finished = server.stop() => finished,
            // A second signal forces the exit.
            _ = signals.terminate.recv() => false,
            _ = signals.interrupt.recv() => false,
        };
        let begin = |damage: String| rebuild::begin(&config, &damage);
        let rebuilds = damage.filter(|_| finished).map_or(Ok(false), begin);
        match failure {
            Some(_) if rebuilds.map_err(|it| RunError::Start(StartError::DataDir(it)))? => {}
            Some(error) => return Err(error),
            None if finished => break,
            None => return Err(RunError::Unfinished),
        }
        began = Instant::now();
    }
    tracing::info!("stopped");
    Ok(())
}

struct Signals {
    terminate: Signal,
    interrupt: Signal,
    hangup: Signal,
}

impl Signals {
    fn new() -> Result<Self, RunError> {
        Ok(Self {
            terminate: on_signal(SignalKind::terminate())?,
            interrupt: on_signal(SignalKind::interrupt())?,
            hangup: on_signal(SignalKind::hangup())?,
        })
    }

    /// Ends the process on SIGTERM or SIGINT. Every step of startup is safe to interrupt, as by a
    /// crash.
    async fn exit_on_stop(mut self) {
        tokio::select! {
            _ = self.terminate.recv() => tracing::info!("SIGTERM: stopped during startup"),
            _ = self.interrupt.recv() => tracing::info!("SIGINT: stopped during startup"),
        }
        logging::flush();
        std::process::exit(0);
    }

    /// Waits until the server must stop, and returns its failure if that is the reason.
    async fn wait(&mut self, server: &mut Server) -> Option<RunError> {
        loop {
            tokio::select! {
                error = server.failure() => return Some(error),
                _ = self.terminate.recv() => tracing::info!("SIGTERM: stopping"),
                _ = self.interrupt.recv() => tracing::info!("SIGINT: stopping"),
                _ = self.hangup.recv() => {
                    on_hangup(server);
                    continue;
                }
            }
            return None;
        }
    }
}

fn on_hangup(server: &Server) {
    if server.uses_tls() {
        // Log this first, because another thread logs the result.
        tracing::info!("SIGHUP: reloading the TLS files");
        server.reload_certificates();
    } else {
        tracing::info!("SIGHUP: nothing to reload, since no listener uses TLS");
    }
}

/// Writes on another thread, because standard output may be a pipe that is never read.
fn announce(server: &Server, began: Instant) {
    let addresses = server.addresses().iter();
    let listeners: String = addresses
        .map(|(name, addr)| format!("{name} listening on {addr}\n"))
        .collect();
    let text = format!("{listeners}ready in {} ms\n", began.elapsed().as_millis());
    tokio::task::spawn_blocking(move || {
        // Flush so that startup warnings precede `ready` for a reader of both streams.
        logging::flush();
        platform::unmap_program_pages();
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
