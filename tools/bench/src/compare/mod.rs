//! Runs the same workloads on Tanda, RabbitMQ, NATS and Redis. `docs/reference/comparison.md` has
//! the method and the results.

mod broker;
mod chart;
mod client;
mod disk;
pub(crate) mod jobs;
mod load;
mod method;
mod page;
mod results;
mod servers;
mod timer;
mod trial;
mod worker_time;
mod workload;
mod workloads;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Instant;

use self::broker::Broker;
use self::results::{Results, Runs};
use self::servers::{Servers, version};
use self::workload::{Section, Workload};
use self::workloads::{SECTIONS, UNPUBLISHED};
use crate::error::BenchError;
use crate::lab::Lab;
use crate::report::Machine;
use crate::{eprint_text, print};

#[derive(Debug, Clone, PartialEq, Eq, clap::Args)]
pub(crate) struct Options {
    /// Measure only these brokers. Their programs must be on the PATH.
    #[arg(long, value_delimiter = ',')]
    brokers: Vec<Broker>,
    /// Rewrite the measured tables and charts of reference/comparison.md in this directory.
    #[arg(long, value_name = "DIR", conflicts_with_all = ["brokers", "quick"])]
    docs: Option<PathBuf>,
    /// Skip the workloads that the file of --json has for all of their brokers.
    #[arg(long, requires = "json")]
    resume: bool,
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
        let mut workloads = self.workloads()?;
        let mut results = self
            .json
            .map(Results::load)
            .transpose()?
            .unwrap_or_default();
        workloads.retain(|(name, it)| !(self.options.resume && results.has(name, it)));
        for (name, _) in &workloads {
            results.workloads.remove(name);
        }
        results.set_method(self.method()?)?;
        let Machine { cores, cpu, kernel } = Machine::detect();
        let kernel = kernel.split('-').next().unwrap_or_default();
        results.machine = format!("{cores} cores ({cpu}) and Linux {kernel}");
        let brokers = workloads.iter().flat_map(|(_, it)| self.brokers(it));
        for broker in brokers.collect::<BTreeSet<_>>() {
            results.versions.insert(broker, version(self.lab, broker)?);
        }
        let mut failed = 0;
        for (name, workload) in workloads {
            match self.measure(&name, workload) {
                Ok(runs) => drop(results.workloads.insert(name, runs)),
                Err(error) => {
                    failed += 1;
                    eprint_text(&format!("failed: {error}\n"));
                }
            }
            self.json.map_or(Ok(()), |it| results.save(it))?;
        }
        for section in SECTIONS.iter().chain([&UNPUBLISHED]) {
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
        let unpublished = (!self.only.is_empty()).then_some(&UNPUBLISHED);
        let all = SECTIONS.iter().chain(unpublished).flat_map(Section::named);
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
        let (mut runs, mut kept) = (Runs::new(), BTreeMap::new());
        for run in 1..=self.runs {
            for broker in self.brokers(workload) {
                eprint_text(&format!("{name}, run {run}, {}: ", broker.title()));
                let began = Instant::now();
                // This broker's syncs must not wait for what the previous one has left unwritten.
                rustix::fs::sync();
                let start = || Servers::start(self.lab, broker, workload.deployment);
                let mut servers = kept.remove(&broker).map_or_else(start, Ok)?;
                let values = workload.method.run(&mut servers, self.lab.scale)?;
                kept.extend(workload.method.keeps(broker).then_some((broker, servers)));
                eprint_text(&format!("{values:.2?} in {:.1?}\n", began.elapsed()));
                runs.entry(broker).or_default().push(values);
            }
        }
        Ok(runs)
    }

    /// The options that affect the values, as sentences for the page.
    fn method(&self) -> Result<String, BenchError> {
        // Cargo names the directory after the profile.
        let dir = self.lab.binary()?.parent().and_then(Path::file_name);
        let profile = match dir.and_then(|it| it.to_str()) {
            Some(name @ ("release" | "quick")) => format!("the `{name}`"),
            _ => "an unknown".to_owned(),
        };
        let runs = match self.runs {
            1 => "from one run".to_owned(),
            runs => format!("the median of {runs} runs"),
        };
        Ok(format!(
            "Tanda was built with {profile} [profile](benchmarks.md#build-profiles). Each value \
             is {runs}.\nA rate or latency is measured for {} s, after {} s of warm-up.",
            self.lab.scale.measure.as_secs_f64(),
            self.lab.scale.warm_up.as_secs_f64()
        ))
    }
}
