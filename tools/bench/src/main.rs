//! `tanda-bench`: a load generator and workloads that measure a server over TCP.
//!
//! It does not use the client library, which must not be the bottleneck.
//! `docs/development/internals/benchmarking.md` explains each metric.
//!
//! ```text
//!  workloads ──> lab ──> server (process, directory)
//!      │          └────> setup (handshake, queues)
//!      ├──> pump (epoll) ──> link (socket) <──> peers (producer, paced, consumer) ──> counters
//!      ├──> flood (threads): AMQP and FireMQ publishers and consumers
//!      └──> keyed (epoll): key-value commands for Amaquet and Redis
//!  compare: the same workloads on Tanda, RabbitMQ, NATS and Redis
//!  meter (time, CPU, memory) ──> report (table, JSON)
//! ```

mod bare_log;
mod cluster;
mod compare;
mod counters;
mod delays;
mod error;
mod flood;
mod frames;
mod http;
mod keyed;
mod lab;
mod link;
mod many_queues;
mod meter;
mod peers;
mod process;
mod pump;
mod report;
mod routes;
mod self_check;
mod server;
mod setup;
mod sink;
mod workloads;

use std::fs;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::num::NonZeroU64;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use rustix::process::{Resource, getrlimit, setrlimit};

use error::BenchError;
use lab::{Lab, Scale, Source};
use process::Process;
use report::Report;

/// Measures a Tanda server over TCP.
#[derive(Debug, Parser)]
#[command(name = "tanda-bench", version)]
struct Args {
    /// The server's binary. Default: `tanda` next to this program, built first when run by cargo.
    #[arg(long, global = true, value_name = "PATH")]
    server: Option<PathBuf>,
    /// Measure an already running server. The benchmark's queues are not deleted.
    #[arg(long, value_name = "ADDR", conflicts_with = "server")]
    addr: Option<SocketAddr>,
    /// Process of the server at --addr, for CPU and memory.
    #[arg(long, value_name = "PID", requires = "addr")]
    pid: Option<u32>,
    /// Parent of the data directories, on the disk to measure. Default: next to this program.
    #[arg(long, global = true, value_name = "DIR")]
    data_parent: Option<PathBuf>,
    /// Times each case is measured; the table shows medians.
    #[arg(long, global = true, default_value_t = 3)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=100))]
    runs: u32,
    /// Run once with small sizes, as a smoke test rather than a measurement.
    #[arg(long, global = true)]
    quick: bool,
    /// Only cases whose `workload/case` contains this.
    #[arg(long, global = true, value_name = "TEXT")]
    only: Option<String>,
    /// Touch this much memory before measuring. On a virtual machine, the first use of a page costs
    /// about one CPU second per GiB, which would distort the results.
    #[arg(long, global = true, value_name = "GIB", default_value_t = 0)]
    touch_gib: u32,
    /// Write all values to this file.
    #[arg(long, global = true, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Run the workload `aged` on a volume of this size.
    #[arg(long, value_name = "MIB")]
    volume_mib: Option<u64>,
    #[command(flatten)]
    isolation: workloads::isolation::Options,
    #[command(subcommand)]
    command: Option<Action>,
}

#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
enum Action {
    /// Measure the load generator itself against a no-op server.
    SelfCheck,
    /// Measure the engine's routing cost per message.
    Routes,
    /// Compare Tanda with RabbitMQ, NATS JetStream and Redis.
    Peers(compare::Options),
    /// Compare the instructions for each message with those of another broker. Needs Valgrind.
    Release {
        /// The other broker's binary, built with the same profile.
        previous: PathBuf,
    },
    /// List all workloads and cases.
    List,
}

fn main() -> ExitCode {
    let args = Args::parse();
    match run(&args) {
        Ok(code) => code,
        Err(error) => {
            eprint_text(&format!("tanda-bench: {error}\n"));
            ExitCode::FAILURE
        }
    }
}

fn run(args: &Args) -> Result<ExitCode, BenchError> {
    prepare_process();
    let scale = if args.quick {
        Scale::QUICK
    } else {
        Scale::FULL
    };
    let runs = if args.quick { 1 } else { args.runs };
    if args.command == Some(Action::Routes) {
        print(&routes::run(runs)?)?;
        return Ok(ExitCode::SUCCESS);
    }
    let mut report = Report::default();
    let failed = if args.command == Some(Action::SelfCheck) {
        for _ in 0..runs {
            report.add(self_check::NAME, self_check::run(scale)?);
        }
        0
    } else {
        let lab = lab(args, scale)?;
        if args.command == Some(Action::List) {
            list(&lab)?;
            return Ok(ExitCode::SUCCESS);
        }
        touch(args.touch_gib);
        if let Some(Action::Peers(options)) = &args.command {
            let comparison = compare::Comparison {
                lab: &lab,
                options,
                runs,
                only: args.only.as_deref().unwrap_or_default(),
                json: args.json.as_deref(),
            };
            return comparison.run().map(exit_code);
        }
        if let Some(Action::Release { previous }) = &args.command {
            let only = args.only.as_deref().unwrap_or_default();
            let run = |_| workloads::release::run(&lab, previous, only, &mut report);
            (0..runs).map(run).sum::<Result<_, _>>()?
        } else {
            measure(&lab, runs, args.only.as_deref(), &mut report)
        }
    };
    print(&report.table())?;
    if let Some(path) = &args.json {
        let text = format!("{:#}\n", report.json(runs));
        fs::write(path, text).map_err(BenchError::io("writing the JSON file"))?;
    }
    Ok(exit_code(failed))
}

const fn exit_code(failed: u32) -> ExitCode {
    if failed == 0 {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

/// Raises the file descriptor limit, which the server inherits, for a thousand hostile connections.
/// Removes the default 50 us timer slack for paced sends.
fn prepare_process() {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    // Both are optional. A workload that needs more descriptors reports an error.
    setrlimit(Resource::Nofile, limit).ok();
    rustix::thread::set_current_timer_slack(NonZeroU64::new(1)).ok();
}

/// Writes to every page of `gib` GiB of memory, then frees it.
fn touch(gib: u32) {
    const PAGE: usize = 4096;
    let mut pieces = Vec::new();
    for _ in 0..gib {
        let mut piece = vec![0_u8; 1 << 30];
        piece.iter_mut().step_by(PAGE).for_each(|byte| *byte = 1);
        pieces.push(std::hint::black_box(piece));
    }
}

fn lab(args: &Args, scale: Scale) -> Result<Lab, BenchError> {
    let own = std::env::current_exe().map_err(BenchError::io("finding this program"))?;
    let parent = args.data_parent.clone().map_or_else(
        || lab::default_data_parent(&own),
        |dir| dir.join("tanda-bench"),
    );
    let source = match args.addr {
        Some(addr) => Source::Running {
            addr,
            process: args.pid.map(Process::new),
        },
        None if args.command == Some(Action::List) => Source::Fresh { binary: own },
        None => Source::Fresh {
            binary: server::find_binary(args.server.clone())?,
        },
    };
    let mut lab = Lab::new(source, parent, scale);
    lab.volume_mib = args.volume_mib;
    lab.isolation = args.isolation;
    Ok(lab)
}

fn list(lab: &Lab) -> Result<(), BenchError> {
    let mut text = String::new();
    for workload in workloads::ALL {
        for case in (workload.cases)(lab) {
            text.push_str(&format!("{}/{case}\n", workload.name));
        }
    }
    print(&text)
}

/// Runs all cases once per run, so that changes in the machine affect them evenly. Returns the
/// number of failed cases; the others are still reported.
fn measure(lab: &Lab, runs: u32, only: Option<&str>, report: &mut Report) -> u32 {
    let mut failed = 0;
    for run in 1..=runs {
        for workload in workloads::ALL {
            for case in (workload.cases)(lab) {
                let name = format!("{}/{case}", workload.name);
                if only.is_some_and(|text| !name.contains(text)) {
                    continue;
                }
                eprint_text(&format!("run {run} of {runs}: {name}\n"));
                match (workload.run)(lab, &case) {
                    Ok(results) => report.add(workload.name, results),
                    Err(error) => {
                        failed += 1;
                        eprint_text(&format!("  failed: {error}\n"));
                    }
                }
            }
        }
    }
    failed
}

/// Prints progress and errors to stderr.
fn eprint_text(text: &str) {
    // A closed stderr cannot be reported.
    drop(io::stderr().write_all(text.as_bytes()));
}

/// Prints results to stdout.
fn print(text: &str) -> Result<(), BenchError> {
    io::stdout()
        .write_all(text.as_bytes())
        .map_err(BenchError::io("writing the results"))
}
