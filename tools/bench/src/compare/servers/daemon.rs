//! A server process of another broker.

use std::fs::{self, File};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crate::error::BenchError;
use crate::process::Process;

const START_TIMEOUT: Duration = Duration::from_secs(180);

/// Dropping it kills the process.
pub(super) struct Daemon {
    command: Command,
    child: Child,
    log: PathBuf,
    pub(super) addr: SocketAddr,
}

impl Daemon {
    /// Runs `command` in `dir`. The process is expected to listen on `addr`.
    pub(super) fn spawn(
        mut command: Command,
        dir: &Path,
        addr: SocketAddr,
    ) -> Result<Self, BenchError> {
        let log = dir.join("output.log");
        let files = File::create(&log).and_then(|it| Ok((it.try_clone()?, it)));
        let (stdout, stderr) = files.map_err(BenchError::io("creating a log file"))?;
        command
            .current_dir(dir)
            .stdin(Stdio::null())
            .stdout(stdout)
            .stderr(stderr);
        let child = command.spawn().map_err(|it| not_installed(&command, &it))?;
        Ok(Self {
            command,
            child,
            log,
            addr,
        })
    }

    pub(super) fn await_listener(&mut self) -> Result<(), BenchError> {
        let began = Instant::now();
        while TcpStream::connect(self.addr).is_err() {
            if began.elapsed() > START_TIMEOUT || !matches!(self.child.try_wait(), Ok(None)) {
                return Err(BenchError::Server(format!(
                    "{} does not listen on {}; its output:\n{}",
                    self.command.get_program().display(),
                    self.addr,
                    fs::read_to_string(&self.log).unwrap_or_default()
                )));
            }
            thread::sleep(Duration::from_millis(5));
        }
        Ok(())
    }

    pub(super) fn process(&self) -> Process {
        Process::new(self.child.id())
    }

    pub(super) fn kill_and_restart(&mut self) -> Result<(), BenchError> {
        self.kill();
        self.child = self
            .command
            .spawn()
            .map_err(BenchError::io("restarting a broker"))?;
        self.await_listener()
    }

    pub(super) fn kill(&mut self) {
        // The process may have exited.
        drop(self.child.kill());
        drop(self.child.wait());
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Runs a program to its end, and returns its standard output.
pub(crate) fn output_of(command: &mut Command) -> Result<String, BenchError> {
    let output = command.output().map_err(|it| not_installed(command, &it))?;
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    if output.status.success() {
        return Ok(stdout);
    }
    let stderr = String::from_utf8_lossy(&output.stderr);
    Err(BenchError::Server(format!(
        "{command:?} failed: {stdout}{stderr}"
    )))
}

/// An unused loopback port below the ephemeral range, where no client socket can take it.
pub(super) fn free_addr() -> Result<SocketAddr, BenchError> {
    const FIRST: u16 = 21_000;
    const COUNT: u16 = 4000;
    static TAKEN: AtomicU16 = AtomicU16::new(0);
    let ports = (0..COUNT).map(|_| FIRST + TAKEN.fetch_add(1, Ordering::Relaxed) % COUNT);
    let mut addrs = ports.map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
    let free = addrs.find(|it| TcpListener::bind(it).is_ok());
    free.ok_or_else(|| BenchError::Server(format!("the {COUNT} ports from {FIRST} are in use")))
}

fn not_installed(command: &Command, error: &std::io::Error) -> BenchError {
    let program = command.get_program().display();
    BenchError::Server(format!(
        "cannot run {program}: {error}; `make bench-peers` installs it"
    ))
}
