//! The simulation loop: picks the next step, and ends the run on a violation.

mod amaquet;
mod amqp;
mod backup;
mod batches;
mod browse;
mod cluster_faults;
mod compactions;
mod connections;
mod converge;
mod crashes;
mod emptied;
mod examine;
mod heal;
mod keys;
mod leaders;
mod liveness;
mod lives;
mod members;
mod network;
mod participants;
mod policies;
mod purge;
mod quotas;
mod replicas;
mod report;
mod restored;
mod rounds;
mod scripts;
mod settings;
mod step;
mod tenants;
mod timing;
mod topology;
mod workers;

use std::panic::{AssertUnwindSafe, catch_unwind};

use tanda_model::Millis;

use crate::clients::Client;
use crate::clients::batches::BatchClient;
use crate::clients::binder::Binder;
use crate::cluster::{Cluster, ClusterCounts};
use crate::failure::{Check, Failure, Violation};
use crate::faults::Plan;
use crate::history::amaquet::Amaquet;
use crate::history::amqp::Amqp;
use crate::history::{History, Keys};
use crate::host::{Death, GroupBackup, Hosts};
use crate::invariants::one_moment::Span;
use crate::liveness::Liveness;
use crate::random::Random;
use crate::trace::Trace;
use crate::{Canary, Options, invariants};

pub(crate) use emptied::Emptied;
pub(crate) use examine::Locations;
use members::Effort;
use participants::{clients, queues};
pub use report::Report;
use settings::SettingsWorkload;
use step::{DRAWS_MAX, Step, Weights};

/// Runs one seed to completion.
///
/// # Errors
/// A violated invariant or a panic. The failure includes the seed.
pub fn run(seed: u64, options: &Options) -> Result<Report, Box<Failure>> {
    let mut world = World::new(seed, options);
    let outcome = catch_unwind(AssertUnwindSafe(|| world.live(seed, options)));
    let (invariant, detail) = match outcome {
        Ok(Ok(())) => return Ok(world.report(seed)),
        Ok(Err(violation)) => (violation.invariant, violation.detail),
        Err(panic) => ("panic", text_of(panic.as_ref())),
    };
    Err(Box::new(Failure {
        seed,
        step: world.step,
        invariant,
        detail,
        log: world.trace.into_lines(),
    }))
}

pub(crate) fn text_of(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
    text.unwrap_or("no text").to_owned()
}

/// Unix milliseconds at which every run begins.
pub(crate) const EPOCH: Millis = Millis(1_700_000_000_000);

/// A cluster's nodes and sessions check themselves once in this many steps.
const CHECK_EVERY: u64 = 32;

struct World {
    now: Millis,
    step: u64,
    starts: u64,
    hosts: Hosts,
    /// Unused until `history.leaders.exist`.
    cluster: Cluster,
    canary: Canary,
    interrupts_confirms: bool,
    /// No disk has a fault any more.
    is_healed: bool,
    clients: Vec<Client>,
    history: History,
    trace: Trace,
    plan: Plan,
    schedule: Random,
    network: Random,
    clock: Random,
    /// Sets the wall clocks, in the runs whose nodes keep an anchor.
    wall_clocks: Option<Random>,
    process: Random,
    /// Chooses the host of a step, a fault or a connection.
    placement: Random,
    /// The random stream of checks that do not affect the run.
    looks: Random,
    /// The random stream of the final AMQP purge.
    amqp_rest: Random,
    /// Whether this run purges queues.
    purges: bool,
    policies: policies::PolicyOperator,
    quotas: quotas::QuotaOperator,
    compactions: compactions::Compactions,
    tenants: tenants::TenantOperator,
    settings: SettingsWorkload,
    timing: Option<timing::TimingWorkload>,
    batches: Option<BatchClient>,
    workers: Option<workers::Workers>,
    binder: Option<Binder>,
    /// Whether this run takes backups.
    backups: bool,
    backups_done: u64,
    /// When the newest backup was requested and ready.
    backup_span: Span,
    /// The AMQP history at the time of that request.
    backup_asked: Amqp,
    group_backup: Option<GroupBackup>,
    weights: Weights,
}

impl World {
    fn new(seed: u64, options: &Options) -> Self {
        let mut schedule = Random::stream(seed, "schedule");
        let weights = Weights::for_single_node(&mut schedule);
        let cluster = Cluster::new(seed, options.shards);
        let count = if options.is_cluster {
            cluster.settings.hosts
        } else {
            1
        };
        let hosts = Hosts::new(seed, count, options.canary);
        let is_small = hosts.operated().config.memory_limit_bytes > 0;
        let mut keys = Keys::new(hosts.operated().requires_keys());
        keys.may_expire = !options.is_cluster;
        let mut amqp = Amqp::draw(seed, options);
        let amaquet = if options.is_cluster {
            Amaquet::draw_for_cluster(seed, !amqp.exists())
        } else {
            Amaquet::draw(seed, !amqp.exists())
        };
        // The checks of restored backups do not cover Amaquet keys.
        let has_keys = amaquet.exists;
        let plan = Plan::draw(seed);
        amqp.may_be_full = is_small || plan.has_disk_faults();
        let mut clients = clients(seed, &amqp, &amaquet);
        let mut history = History {
            queues: queues(seed, options.is_cluster && cluster.settings.shards > 0),
            checks: amqp.checks.clone(),
            is_small,
            has_postponements: options.draws_settings && options.canary.draws_settings(),
            keys,
            amqp,
            amaquet,
            ..History::default()
        };
        Self {
            now: EPOCH,
            step: 0,
            starts: 0,
            hosts,
            cluster,
            canary: options.canary,
            interrupts_confirms: options.interrupts_confirms(),
            is_healed: false,
            workers: workers::Workers::draw(seed, options, &mut history, &mut clients),
            clients,
            timing: timing::TimingWorkload::draw(seed, options, &history),
            batches: batches::draw(seed, options, &history),
            history,
            trace: Trace::new(options.keeps_log),
            plan,
            weights,
            purges: schedule.one_in(4),
            backups: schedule.one_in(3) && !has_keys,
            policies: policies::PolicyOperator::new(seed, is_small),
            quotas: quotas::QuotaOperator::new(seed),
            compactions: compactions::Compactions::draw(seed, options.canary),
            tenants: tenants::TenantOperator::new(seed, is_small),
            settings: SettingsWorkload::draw(seed, options, is_small),
            binder: Binder::draw(seed, options).filter(|_| !is_small),
            backups_done: 0,
            backup_span: Span { asked: 0, ready: 0 },
            backup_asked: Amqp::default(),
            group_backup: None,
            schedule,
            network: Random::stream(seed, "network"),
            clock: Random::stream(seed, "clock"),
            wall_clocks: (seed % 3 == 1).then(|| Random::stream(seed, "wall clocks")),
            process: Random::stream(seed, "process"),
            placement: Random::stream(seed, "placement"),
            looks: Random::stream(seed, "looks"),
            amqp_rest: Random::stream(seed, "amqp at rest"),
        }
    }

    fn report(self, seed: u64) -> Report {
        Report {
            seed,
            digest: self.trace.digest(),
            events: self.trace.events(),
            starts: self.starts,
            backups: self.backups_done,
            pages: (self.hosts.operated().pages_written.each_ref())
                .map(|it| it.load(std::sync::atomic::Ordering::Relaxed)),
            blocks: self.hosts.iter().map(|host| host.blocks).sum(),
            counts: self.history.counts,
            coverage: self.history.checks.finish(self.history.leaders.exist),
            cluster: ClusterCounts {
                moves: self.cluster.operator.moved,
                copied_removals: self.history.leaders.copied_removals,
                ..self.cluster.counts
            },
            amqp: self.history.amqp.counts,
            amaquet: self.history.amaquet.counts,
        }
    }

    fn live(&mut self, seed: u64, options: &Options) -> Check {
        for (name, facts) in &self.history.queues {
            self.trace
                .note(self.now, || format!("  {name}: {:?}", facts.draw));
        }
        for (name, queue) in &self.history.amqp.queues {
            self.trace
                .note(self.now, || format!("  {name}: {:?}", queue.draw));
        }
        let mut steps = options.steps;
        // A memory limit may block publishers.
        let liveness = Liveness::draw(seed, options, self.cluster.settings);
        let liveness = liveness.filter(|_| !self.history.is_small);
        self.history.liveness_queues = liveness.iter().flat_map(|it| it.queues.clone()).collect();
        if options.is_cluster {
            // Some clusters are founded on the directory of a single node. That node would find a
            // canary before the cluster does.
            if self.placement.one_in(4) && self.canary == Canary::None && liveness.is_none() {
                self.run_faults(steps / 4)?;
                steps -= steps / 4;
            }
            self.found_cluster()?;
        }
        self.run_faults(steps)?;
        liveness.map_or(Ok(()), |it| self.check_liveness(it))?;
        self.heal()
    }

    fn run_faults(&mut self, steps: u64) -> Check {
        self.provision()?;
        // A request takes more steps with data groups, so some of those runs have more per fault.
        let is_long = self.history.leaders.has_groups && self.placement.one_in(2);
        for _ in 0..steps {
            self.interrupt_commit()?;
            self.interrupt_confirm()?;
            if let Some(strike) = self.plan.next().filter(|_| !self.interrupts_confirms) {
                self.strike(strike)?;
            }
            if self.history.leaders.exist {
                self.strike_cluster()?;
            }
            self.run_steps(if is_long { 5 } else { 1 })?;
        }
        Ok(())
    }

    fn run_steps(&mut self, steps: u64) -> Check {
        for _ in 0..steps {
            self.step += 1;
            let starts = self.starts;
            if self.history.leaders.exist {
                self.operate()?;
            }
            for host in 0..self.host_count() {
                self.keep_process(host)?;
            }
            let mut node_has_changed = self.starts > starts;
            for _ in 0..DRAWS_MAX {
                let step = self.weights.draw(&mut self.schedule);
                let has_worked = self.do_step(step)?;
                // A pass may change the node even if it leaves no more work.
                node_has_changed |= has_worked && step.reaches_node() || matches!(step, Step::Run);
                if has_worked {
                    break;
                }
            }
            self.after_step(node_has_changed)?;
            self.step_settings()?;
            self.step_timing()?;
            self.step_batches()?;
            self.step_workers()?;
            self.compactions
                .step(self.now, &mut self.hosts, &self.history)?;
            let host_count = self.host_count();
            if let Some(it) = self
                .binder
                .as_mut()
                .filter(|_| self.history.leaders.has_groups)
            {
                it.step(&mut self.hosts, host_count, &self.history.checks)?;
            }
        }
        Ok(())
    }

    /// The hosts in use. All but the first wait until the cluster is founded.
    const fn host_count(&self) -> usize {
        if self.history.leaders.exist {
            self.hosts.len()
        } else {
            1
        }
    }

    fn draw_host(&mut self) -> usize {
        self.placement.index(self.host_count())
    }

    /// Returns `false` if there was nothing to do.
    fn do_step(&mut self, step: Step) -> Result<bool, Violation> {
        let now = self.now;
        let index = self.draw_host();
        let host = &mut self.hosts[index];
        let count = match step {
            Step::Act => self.act()?,
            Step::ToBroker => self.arrive_at_broker()?,
            Step::Transmit => self.transmit(),
            Step::ToClient => self.arrive_at_client()?,
            Step::Mail => self.mail(),
            Step::Handle => {
                let most = self.schedule.length(20);
                host.handle(most, now)
            }
            Step::Run => {
                // Trace the pass even if it leaves no more work.
                self.trace.event(now, "run", 0, &[]);
                return Ok(host.run_node(now));
            }
            Step::Disk(stage) => usize::from(host.run_disk(stage, now)),
            Step::Release => self.release_of_single_node(),
            Step::Timers => host.session_timers(now),
            Step::Clock if self.history.leaders.exist => self.pass_cluster_time().map(|()| 1)?,
            Step::Clock => self.pass_time(),
            Step::Turn => self.turn(index, Effort::Random)?,
            Step::Replicate => self.run_members()?,
            Step::Compare => self.compare_replica(index).map(|()| 0)?,
            Step::Http => self.step_http()?,
            Step::Backup => self.back_up()?,
            Step::Script => self.finish_script(index),
            Step::Keys => {
                let most = self.schedule.length(4);
                host.wake_for_keys(most, now)
            }
        };
        if count > 0 {
            self.trace.event(now, step.name(), count as u64, &[]);
        }
        Ok(count > 0)
    }

    /// Advances time, usually a little, sometimes to the next deadline or far beyond.
    fn pass_time(&mut self) -> usize {
        let next = self
            .hosts
            .next_deadline()
            .map_or(0, |at| self.now.until(at));
        let ms = match self.clock.below(20) {
            // The settings workload relies on its queues' `expires` never being reached.
            0 if next < 1 << 35 => next,
            1 => self.clock.below(2_000),
            2..=9 => self.clock.below(20),
            _ => self.clock.below(3),
        };
        self.now = self.now.after_ms(ms);
        self.trace.event(self.now, "clock", ms, &[]);
        1
    }

    fn after_step(&mut self, node_has_changed: bool) -> Check {
        // With several nodes, the internal checks would take most of the time.
        let is_cluster = self.history.leaders.exist;
        for index in 0..self.host_count() {
            let host = &mut self.hosts[index];
            // Nothing that happened after a power loss may be observed.
            if host.has_lost_power() {
                self.die(index, Death::PowerLoss)?;
                continue;
            }
            if !is_cluster {
                // Reads block, so they advance the clock.
                self.now = self.now.after_ms(host.reads_took_ms());
                invariants::quotas::when_serving(host, self.quotas.confirmed)?;
            }
            self.history.amqp.on_time(self.now);
            if !is_cluster || self.step.is_multiple_of(CHECK_EVERY) {
                if is_cluster || node_has_changed {
                    host.assert_nodes();
                }
                host.assert_sessions();
                invariants::quotas::after_step(host)?;
                host.check_loads()?;
            }
        }
        Ok(())
    }
}
