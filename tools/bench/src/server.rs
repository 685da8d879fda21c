//! Finds, starts and kills the server under test, and manages its directory.

use std::env;
use std::fs::{self, File};
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use tanda_test_support::{BrokerProcess, on_free_ports};

use crate::error::BenchError;
use crate::process::Process;

pub(crate) const LOG: &str = "server.log";

/// A running server. One that was started here is killed, and its data removed, when dropped.
#[derive(Debug)]
pub(crate) struct Server {
    /// The Fila listener.
    pub(crate) addr: SocketAddr,
    /// The process, if known.
    pub(crate) process: Option<Process>,
    /// Time from spawning until the server was ready; zero for an already running server.
    pub(crate) ready: Duration,
    started: Option<Started>,
}

#[derive(Debug)]
struct Started {
    broker: BrokerProcess,
    dir: PathBuf,
    command: Command,
}

impl Server {
    /// Wraps an already running server.
    pub(crate) const fn running(addr: SocketAddr, process: Option<Process>) -> Self {
        Self {
            addr,
            process,
            ready: Duration::ZERO,
            started: None,
        }
    }

    /// The address of the listener `name`.
    pub(crate) fn endpoint(&self, name: &str) -> Result<SocketAddr, BenchError> {
        let mut listeners = self.started.iter().flat_map(|it| &it.broker.listeners);
        let found = listeners.find(|(endpoint, _)| endpoint == name);
        found.map(|(_, addr)| *addr).ok_or_else(|| {
            BenchError::Server(format!(
                "the server has no listener named {name}, or was not started by this program"
            ))
        })
    }

    /// Starts `binary` on a new directory at `dir`, with additional `options`, and with a
    /// preloaded `library`.
    pub(crate) fn start(
        binary: &Path,
        dir: PathBuf,
        options: &[String],
        library: Option<&Path>,
    ) -> Result<Self, BenchError> {
        fs::create_dir_all(&dir).map_err(BenchError::io("creating the data directory"))?;
        let log = File::create(dir.join(LOG)).map_err(BenchError::io("creating the log file"))?;
        let mut command = Command::new(binary);
        command.args(["serve", "--data-dir"]).arg(dir.join("data"));
        on_free_ports(&mut command).args(options).stderr(log);
        command.envs(library.map(|path| ("LD_PRELOAD", path)));
        let at = Instant::now();
        let broker = launch(&mut command, &dir).inspect_err(|_| drop(fs::remove_dir_all(&dir)))?;
        let started = Started {
            broker,
            dir,
            command,
        };
        Ok(Self::of(started, at))
    }

    fn of(started: Started, at: Instant) -> Self {
        Self {
            addr: started.broker.address("fila"),
            process: Some(Process::new(started.broker.child.id())),
            ready: at.elapsed(),
            started: Some(started),
        }
    }

    /// Kills the server, and returns its directory.
    pub(crate) fn kill(&mut self) -> Option<&Path> {
        let started = self.started.as_mut()?;
        started.broker.kill();
        Some(&started.dir)
    }

    /// Loads a shared library into the server at its next restart.
    pub(crate) fn preload(&mut self, library: &Path) {
        if let Some(started) = &mut self.started {
            started.command.env("LD_PRELOAD", library);
        }
    }

    /// Kills the server and restarts it on the same directory.
    pub(crate) fn kill_and_restart(&mut self) -> Result<(), BenchError> {
        let Some(mut started) = self.started.take() else {
            return Err(BenchError::Server(
                "the server was not started by this program".to_owned(),
            ));
        };
        started.broker.kill();
        let at = Instant::now();
        started.broker = launch(&mut started.command, &started.dir)?;
        *self = Self::of(started, at);
        Ok(())
    }

    /// Bytes allocated to the data directory.
    pub(crate) fn disk_bytes(&self) -> Option<u64> {
        let started = self.started.as_ref()?;
        Some(allocated_bytes(&started.dir.join("data")))
    }
}

fn launch(command: &mut Command, dir: &Path) -> Result<BrokerProcess, BenchError> {
    BrokerProcess::start(command).map_err(|error| {
        let binary = command.get_program().display();
        let log = fs::read_to_string(dir.join(LOG)).unwrap_or_default();
        BenchError::Server(format!("cannot start {binary}: {error}; its log:\n{log}"))
    })
}

/// Ignores files that are removed during the walk.
fn allocated_bytes(dir: &Path) -> u64 {
    const BLOCK_BYTES: u64 = 512;
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries
        .filter_map(|entry| {
            let metadata = entry.metadata().ok()?;
            Some(if metadata.is_dir() {
                allocated_bytes(&entry.path())
            } else {
                metadata.blocks() * BLOCK_BYTES
            })
        })
        .sum()
}

impl Drop for Started {
    fn drop(&mut self) {
        self.broker.kill();
        // A leftover directory does not affect measurements.
        drop(fs::remove_dir_all(&self.dir));
    }
}

/// Returns the named binary, or the one next to this program, which is built first under cargo.
pub(crate) fn find_binary(named: Option<PathBuf>) -> Result<PathBuf, BenchError> {
    if let Some(path) = named {
        return Ok(path);
    }
    let own = env::current_exe().map_err(BenchError::io("finding this program"))?;
    if let Some(cargo) = env::var_os("CARGO") {
        let profile = if cfg!(debug_assertions) {
            "dev"
        } else {
            "release"
        };
        let status = Command::new(cargo)
            .args(["build", "-p", "tanda-cli", "--profile", profile])
            .status()
            .map_err(BenchError::io("building the server"))?;
        if !status.success() {
            return Err(BenchError::Server("the server does not build".to_owned()));
        }
    }
    let path = own.with_file_name("tanda");
    if path.exists() {
        Ok(path)
    } else {
        Err(BenchError::Server(format!(
            "there is no {}; build it with `cargo build --release`, or name it with --server",
            path.display()
        )))
    }
}
