//! The `tanda` binary as a broker.

use std::{
    io::{self, BufRead, BufReader},
    net::SocketAddr,
    process::{Child, Command, ExitStatus, Stdio},
    sync::mpsc,
    thread,
    time::Duration,
};

use rustix::process::{Pid, Signal, kill_process};

use crate::{FREE_PORT, LISTENERS};

/// Long enough for the large data directories of the benchmarks.
const START_TIMEOUT: Duration = Duration::from_secs(120);

/// A running `tanda serve`; killed when dropped.
#[derive(Debug)]
pub struct BrokerProcess {
    pub child: Child,
    /// The names and addresses that the broker announced, in order.
    pub listeners: Vec<(String, SocketAddr)>,
}

/// Puts the plaintext listeners on free loopback ports. It sets variables, so flags override them.
pub fn on_free_ports(command: &mut Command) -> &mut Command {
    command.envs(LISTENERS.map(|name| (format!("TANDA_{}", name.to_uppercase()), FREE_PORT)))
}

impl BrokerProcess {
    /// Runs a `serve` command and waits until the broker is ready.
    pub fn start(command: &mut Command) -> io::Result<Self> {
        let mut broker = Self::spawn(command.stdout(Stdio::piped()))?;
        let stdout = BufReader::new(broker.child.stdout.take().unwrap());
        let (sender, lines) = mpsc::channel();
        // A pipe has no read timeout.
        thread::spawn(move || stdout.lines().try_for_each(|line| sender.send(line)));
        loop {
            let not_ready = |_| io::Error::other("the broker exited or hung before it was ready");
            let line = lines.recv_timeout(START_TIMEOUT).map_err(not_ready)??;
            if line.starts_with("ready in ") && line.ends_with(" ms") {
                return Ok(broker);
            }
            let Some((name, address)) = line.split_once(" listening on ") else {
                return Err(io::Error::other(format!("unexpected output {line:?}")));
            };
            let address = address.parse().map_err(io::Error::other)?;
            broker.listeners.push((name.to_owned(), address));
        }
    }

    /// Runs a `serve` command without waiting for the broker.
    pub fn spawn(command: &mut Command) -> io::Result<Self> {
        let (child, listeners) = (command.stdin(Stdio::null()).spawn()?, Vec::new());
        Ok(Self { child, listeners })
    }

    /// The address of a listener, such as `amqp` or `amqp tls`.
    pub fn address(&self, listener: &str) -> SocketAddr {
        let found = self.listeners.iter().find(|(name, _)| name == listener);
        found.unwrap_or_else(|| panic!("no {listener}: {self:?}")).1
    }

    /// A memory field of `/proc/PID/status`, such as `VmHWM`.
    pub fn memory_bytes(&self, field: &str) -> usize {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.child.id())).unwrap();
        let line = status.lines().find(|line| line.starts_with(field));
        let kib = line.unwrap().split_whitespace().nth(1).unwrap();
        kib.parse::<usize>().unwrap() << 10
    }

    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).unwrap();
    }

    /// Sends a signal and waits for the exit.
    pub fn stop(&mut self, signal: Signal) -> ExitStatus {
        self.signal(signal);
        self.child.wait().unwrap()
    }

    /// Sends SIGKILL and waits for the exit, unless the broker has exited already.
    pub fn kill(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}

impl Drop for BrokerProcess {
    fn drop(&mut self) {
        self.kill();
    }
}
