//! Runs the same workloads on Tanda, RabbitMQ, NATS and Redis. `docs/comparison.md` has the method
//! and the results.

mod broker;
mod chart;
mod client;
mod load;
mod method;
mod page;
mod results;
mod servers;
mod timer;
mod trial;
mod worker_time;
mod workloads;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use self::broker::Broker;
use self::results::{Results, Runs};
use self::servers::{Servers, output_of};
use self::workloads::{SECTIONS, Section, Workload};
use crate::error::BenchError;
use crate::lab::Lab;
use crate::report::Machine;
use crate::{eprint_text, print};

#[derive(Debug, Clone, PartialEq, Eq, clap::Args)]
pub(crate) struct Options {
    /// Measure only these brokers. Their programs must be on the PATH.
    #[arg(long, value_delimiter = ',')]
    brokers: Vec<Broker>,
    /// Rewrite the measured tables and charts of comparison.md in this directory.
    #[arg(long, value_name = "DIR", conflicts_with_all = ["brokers", "quick"])]
    docs: Option<PathBuf>,
}

pub(crate) struct Comparison<'a> {
    pub(crate) lab: &'a Lab,
    pub(crate) options: &'a Options,
    pub(crate) runs: u32,
    /// Only workloads whose name contains this.
    pub(crate) only: &'a str,
    /// The file of results. Those of workloads that do not run stay in it.
    pub(crate) json: Option<&'a Path>,
}

impl Comparison<'_> {
    /// Returns the number of workloads that failed.
    pub(crate) fn run(&self) -> Result<u32, BenchError> {
        let workloads = self.workloads()?;
        let mut results = self
            .json
            .map(Results::load)
            .transpose()?
            .unwrap_or_default();
        let Machine { cores, cpu, kernel } = Machine::detect();
        let kernel = kernel.split('-').next().unwrap_or_default();
        results.machine = format!("{cores} cores ({cpu}) and Linux {kernel}");
        let brokers = workloads.iter().flat_map(|(_, it)| self.brokers(it));
        for broker in brokers.collect::<BTreeSet<_>>() {
            results.versions.insert(broker, self.version(broker)?);
        }
        let mut failed = 0;
        for (name, workload) in workloads {
            results.workloads.remove(&name);
            match self.measure(&name, workload) {
                Ok(runs) => drop(results.workloads.insert(name, runs)),
                Err(error) => {
                    failed += 1;
                    eprint_text(&format!("failed: {error}\n"));
                }
            }
            self.json.map_or(Ok(()), |it| results.save(it))?;
        }
        for section in SECTIONS {
            let rows = results.rows(section);
            if !rows.is_empty() {
                print(&format!("\n## {}\n\n{}", section.name, page::table(&rows)))?;
            }
        }
        if let Some(docs) = &self.options.docs {
            page::write(&results, docs)?;
        }
        Ok(failed)
    }

    fn workloads(&self) -> Result<Vec<(String, &'static Workload)>, BenchError> {
        let all = SECTIONS.iter().flat_map(Section::named);
        let all = all.filter(|(_, it)| self.brokers(it).next().is_some());
        let (chosen, others): (Vec<_>, Vec<_>) =
            all.partition(|(name, _)| name.contains(self.only));
        if chosen.is_empty() {
            let names: Vec<_> = others.into_iter().map(|(name, _)| name).collect();
            return Err(BenchError::Usage(format!(
                "no workload's name contains {:?}; the names are {}",
                self.only,
                names.join(", ")
            )));
        }
        Ok(chosen)
    }

    fn brokers(&self, workload: &Workload) -> impl Iterator<Item = Broker> {
        let chosen = &self.options.brokers;
        workload
            .brokers
            .iter()
            .copied()
            .filter(|it| chosen.is_empty() || chosen.contains(it))
    }

    /// The brokers take turns, so that a slow period of the machine affects all of them.
    fn measure(&self, name: &str, workload: &Workload) -> Result<Runs, BenchError> {
        let mut runs = Runs::new();
        for run in 1..=self.runs {
            for broker in self.brokers(workload) {
                eprint_text(&format!("{name}, run {run}, {}: ", broker.title()));
                let servers = Servers::start(self.lab, broker, workload.deployment)?;
                let values = workload.method.run(servers, self.lab.scale)?;
                eprint_text(&format!("{values:.2?}\n"));
                runs.entry(broker).or_default().push(values);
            }
        }
        Ok(runs)
    }

    fn version(&self, broker: Broker) -> Result<String, BenchError> {
        let (program, argument) = match broker {
            Broker::Tanda => (self.lab.binary()?, "--version"),
            Broker::RabbitQuorum | Broker::RabbitClassic => (Path::new("rabbitmqctl"), "version"),
            Broker::Nats | Broker::NatsFsync => (Path::new("nats-server"), "--version"),
            Broker::Redis => (Path::new("redis-server"), "--version"),
        };
        let output = output_of(Command::new(program).arg(argument))?;
        let mut numbers = output.split(|it: char| !it.is_ascii_digit() && it != '.');
        Ok(numbers
            .find(|it| it.matches('.').count() == 2)
            .unwrap_or("unknown")
            .to_owned())
    }
}
