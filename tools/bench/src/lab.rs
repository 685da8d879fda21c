//! Provides workloads with servers, connections and sizes.

use std::cell::Cell;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tanda_wire::fila::queue_admin::DeliveryDurability;

use crate::counters::Limits;
use crate::error::BenchError;
use crate::frames::{Shape, Template};
use crate::link::Link;
use crate::peers::producer::Producer;
use crate::process::Process;
use crate::pump::{Goal, Pump, Reached, Timing};
use crate::server::Server;
use crate::setup::SetupConn;
use crate::workloads::isolation;

/// Where a workload's server comes from.
#[derive(Debug, Clone)]
pub(crate) enum Source {
    /// A new process on an empty directory for each case.
    Fresh { binary: PathBuf },
    /// An already running server. CPU and memory are measured only if its process is known.
    Running {
        /// The Fila listener.
        addr: SocketAddr,
        process: Option<Process>,
    },
}

/// The durations and sizes of a run.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Scale {
    /// Time before measuring begins.
    pub(crate) warm_up: Duration,
    /// Time measured.
    pub(crate) measure: Duration,
    /// Timeout for one step of a workload.
    pub(crate) step_max: Duration,
    /// Messages in a backlog.
    pub(crate) backlog: u64,
    /// Messages in a keyed backlog, and the maximum number of keys.
    pub(crate) keyed_backlog: u32,
    /// Queues of the monitoring workload, which opens a tenth as many connections.
    pub(crate) queues: u32,
    /// Rates of the latency workload, in messages per second.
    pub(crate) rates: &'static [u32],
    /// Repetitions of workloads that alternate.
    pub(crate) alternations: u32,
    /// The default of `--isolation-percent`.
    pub(crate) isolation_percent: u64,
}

impl Scale {
    /// For real measurements.
    pub(crate) const FULL: Self = Self {
        warm_up: Duration::from_millis(500),
        measure: Duration::from_secs(5),
        step_max: Duration::from_secs(60),
        backlog: 1_000_000,
        keyed_backlog: 1_000_000,
        queues: 100_000,
        rates: &[1_000, 10_000, 50_000],
        alternations: 4,
        isolation_percent: 100,
    };
    /// For a smoke test.
    pub(crate) const QUICK: Self = Self {
        warm_up: Duration::from_millis(100),
        measure: Duration::from_millis(300),
        step_max: Duration::from_secs(20),
        backlog: 100_000,
        keyed_backlog: 100_000,
        queues: 4_000,
        rates: &[1_000],
        alternations: 1,
        isolation_percent: 1,
    };
}

/// The environment of the workloads.
#[derive(Debug)]
pub(crate) struct Lab {
    source: Source,
    /// Parent of all data directories, on the file system being measured.
    data_parent: PathBuf,
    serial: Cell<u32>,
    pub(crate) scale: Scale,
    pub(crate) isolation: isolation::Options,
    /// The volume of the workload `aged`, which has no case without one.
    pub(crate) volume_mib: Option<u64>,
}

impl Drop for Lab {
    fn drop(&mut self) {
        // Fails if the directory is not empty, in which case it should stay.
        drop(fs::remove_dir(&self.data_parent));
    }
}

impl Lab {
    /// Creates a lab whose directories are in `data_parent`.
    pub(crate) fn new(source: Source, data_parent: PathBuf, scale: Scale) -> Self {
        Self {
            source,
            data_parent,
            serial: Cell::new(0),
            scale,
            isolation: isolation::Options::default(),
            volume_mib: None,
        }
    }

    /// A server for one case.
    pub(crate) fn server(&self) -> Result<Server, BenchError> {
        self.server_with(&[])
    }

    /// Returns a server for one case. An already running server is assumed to have `options`.
    pub(crate) fn server_with(&self, options: &[String]) -> Result<Server, BenchError> {
        match &self.source {
            Source::Fresh { binary } => {
                Server::start(binary, self.fresh_dir("server"), options, None)
            }
            Source::Running { addr, process } => Ok(Server::running(*addr, *process)),
        }
    }

    /// Whether each case gets a process of its own.
    pub(crate) const fn starts_servers(&self) -> bool {
        matches!(self.source, Source::Fresh { .. })
    }

    /// The program that serves each case.
    pub(crate) fn binary(&self) -> Result<&Path, BenchError> {
        match &self.source {
            Source::Fresh { binary } => Ok(binary),
            Source::Running { addr, .. } => Err(BenchError::Usage(format!(
                "this command starts its own servers; remove `--addr {addr}`"
            ))),
        }
    }

    /// A directory that does not exist yet.
    pub(crate) fn fresh_dir(&self, what: &str) -> PathBuf {
        self.data_parent.join(self.fresh_name(what))
    }

    /// A unique name.
    pub(crate) fn fresh_name(&self, what: &str) -> String {
        let serial = self.serial.get() + 1;
        self.serial.set(serial);
        format!("{what}-{}-{serial}", std::process::id())
    }

    /// Creates a queue.
    pub(crate) fn queue(&self, server: &Server) -> Result<String, BenchError> {
        let name = self.fresh_name("bench");
        SetupConn::connect(server.addr)?.create_queue(&name)?;
        Ok(name)
    }

    /// Creates a queue with an `on_enqueue` script.
    pub(crate) fn scripted_queue(
        &self,
        server: &Server,
        on_enqueue: &str,
    ) -> Result<String, BenchError> {
        let name = self.fresh_name("bench");
        let mut conn = SetupConn::connect(server.addr)?;
        conn.create_queue_with(&name, Some(on_enqueue), DeliveryDurability::Committed)?;
        Ok(name)
    }

    /// A new connection after its handshake.
    pub(crate) fn link(server: &Server) -> Result<Link, BenchError> {
        SetupConn::connect(server.addr)?.into_link()
    }
}

/// A set of identical closed-loop producers.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Producers {
    pub(crate) connections: u32,
    /// Requests outstanding on each.
    pub(crate) outstanding: u32,
}

/// Adds producers to a measurement.
pub(crate) fn add_producers(
    pump: &mut Pump,
    server: &Server,
    shape: &Shape<'_>,
    producers: Producers,
) -> Result<(), BenchError> {
    for index in 0..producers.connections {
        let first_key = shape.keys / producers.connections.max(1) * index;
        let template = Template::new(shape, first_key)?;
        let producer = Producer::new(template, producers.outstanding);
        pump.add(Lab::link(server)?, producer, Timing::Answering)?;
    }
    Ok(())
}

/// Stores `messages` messages as fast as possible. All must be confirmed.
pub(crate) fn preload(
    lab: &Lab,
    server: &Server,
    shape: &Shape<'_>,
    messages: u64,
) -> Result<(), BenchError> {
    let limits = Limits {
        sent_max: messages,
        ..Limits::NONE
    };
    let mut pump = Pump::new(limits)?;
    // Several connections would reorder the keys.
    let one = Producers {
        connections: 1,
        outstanding: 4,
    };
    add_producers(&mut pump, server, shape, one)?;
    let reached = pump.run(lab.scale.step_max, Goal::Confirmed(messages))?;
    check_done(&pump, reached, "storing a backlog")
}

/// Fails unless the step reached its goal without failed messages.
pub(crate) fn check_done(pump: &Pump, reached: Reached, what: &str) -> Result<(), BenchError> {
    let counters = &pump.counters;
    if let Some(reason) = &counters.first_failure {
        let failures = counters.failures;
        return Err(BenchError::Stuck(format!(
            "{what}: {failures} messages failed; the first: {reason}"
        )));
    }
    if reached == Reached::Goal {
        return Ok(());
    }
    Err(BenchError::Stuck(format!(
        "{what} took too long: {} sent, {} confirmed, {} delivered, {} acked, {} requests open",
        counters.sent,
        counters.confirmed,
        counters.delivered,
        counters.acked,
        counters.requests_open
    )))
}

/// Waits for the pending responses after a closed-loop measurement.
pub(crate) fn settle(lab: &Lab, pump: &mut Pump) -> Result<(), BenchError> {
    pump.stop_sending();
    let reached = pump.run(lab.scale.step_max, Goal::Quiet)?;
    check_done(pump, reached, "waiting for the last responses")
}

/// The default parent of the data directories: next to this program, on the file system of
/// `target`.
pub(crate) fn default_data_parent(own: &Path) -> PathBuf {
    own.with_file_name(format!("bench-data-{}", std::process::id()))
}
