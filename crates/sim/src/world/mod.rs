//! The simulation loop: picks the next step, and ends the run on a violation.

mod amaquet;
mod amqp;
mod backup;
mod browse;
mod crashes;
mod emptied;
mod examine;
mod heal;
mod keys;
mod lives;
mod network;
mod participants;
mod policies;
mod purge;
mod quotas;
mod restored;
mod rounds;
mod scripts;
mod step;
mod topology;

use std::panic::{AssertUnwindSafe, catch_unwind};

use tanda_engine::Millis;

use crate::Options;
use crate::clients::{Client, Cx, Role};
use crate::failure::{Check, Failure, Violation};
use crate::faults::Plan;
use crate::history::amaquet::{Amaquet, AmaquetCounts};
use crate::history::amqp::{Amqp, AmqpCounts};
use crate::history::{Counts, History, Keys};
use crate::host::{Death, Hosts};
use crate::invariants::one_moment::Span;
use crate::random::Random;
use crate::trace::Trace;

pub(crate) use emptied::Emptied;
pub(crate) use examine::Locations;
use participants::{clients, queues};
use step::{DRAWS_MAX, STEPS, Step};

/// The result of a successful run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// The seed of the run.
    pub seed: u64,
    /// SHA-256 of every event in order, in hexadecimal: the same for the same seed.
    pub digest: String,
    /// The number of events.
    pub events: u64,
    /// Times the broker was started.
    pub starts: u64,
    /// Backups that were taken, restored and drained.
    pub backups: u64,
    /// Pages written: of lanes, and mixed ones of ready, delayed and ordered messages.
    pub pages: [u64; 4],
    /// Times that a memory restriction blocked a connection.
    pub blocks: u64,
    /// Counters of the Fila clients.
    pub counts: Counts,
    /// Counters of the AMQP and FireMQ clients.
    pub amqp: AmqpCounts,
    /// Counters of the Amaquet clients.
    pub amaquet: AmaquetCounts,
}

/// Runs one seed to completion.
///
/// # Errors
/// A violated invariant or a panic. The failure includes the seed.
pub fn run(seed: u64, options: &Options) -> Result<Report, Box<Failure>> {
    let mut world = World::new(seed, options);
    let outcome = catch_unwind(AssertUnwindSafe(|| world.live(options.steps)));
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

fn text_of(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
    text.unwrap_or("no text").to_owned()
}

/// Unix milliseconds at which every run begins.
const EPOCH: Millis = Millis(1_700_000_000_000);

struct World {
    now: Millis,
    step: u64,
    starts: u64,
    hosts: Hosts,
    clients: Vec<Client>,
    history: History,
    trace: Trace,
    plan: Plan,
    schedule: Random,
    network: Random,
    clock: Random,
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
    /// Whether this run takes backups.
    backups: bool,
    backups_done: u64,
    /// When the newest backup was requested and ready.
    backup_span: Span,
    /// The AMQP history at the time of that request.
    backup_asked: Amqp,
    /// How often each kind of step is drawn.
    weights: Vec<(Step, u64)>,
    weight_sum: u64,
}

impl World {
    fn new(seed: u64, options: &Options) -> Self {
        let mut schedule = Random::stream(seed, "schedule");
        // Some seeds starve a part of the broker.
        let weights: Vec<(Step, u64)> = STEPS
            .iter()
            .map(|(step, weight)| (*step, weight * schedule.between(1, 6)))
            .collect();
        let hosts = Hosts::new(seed, 1, options.canary);
        let host = hosts.operated();
        let is_small = host.config.memory_limit_bytes > 0;
        let keys = Keys::new(host.requires_keys());
        let mut amqp = Amqp::draw(seed);
        let amaquet = Amaquet::draw(seed, !amqp.exists());
        // The checks of restored backups do not cover Amaquet keys.
        let has_keys = amaquet.exists;
        let plan = Plan::draw(seed);
        amqp.may_be_full = is_small || plan.has_disk_faults();
        Self {
            now: EPOCH,
            step: 0,
            starts: 0,
            hosts,
            clients: clients(seed, &amqp, &amaquet),
            history: History {
                queues: queues(seed),
                is_small,
                keys,
                amqp,
                amaquet,
                ..History::default()
            },
            trace: Trace::new(options.keeps_log),
            plan,
            weight_sum: weights.iter().map(|(_, weight)| weight).sum(),
            weights,
            purges: schedule.one_in(4),
            backups: schedule.one_in(3) && !has_keys,
            policies: policies::PolicyOperator::new(seed),
            quotas: quotas::QuotaOperator::new(seed),
            backups_done: 0,
            backup_span: Span { asked: 0, ready: 0 },
            backup_asked: Amqp::default(),
            schedule,
            network: Random::stream(seed, "network"),
            clock: Random::stream(seed, "clock"),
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
            amqp: self.history.amqp.counts,
            amaquet: self.history.amaquet.counts,
        }
    }

    fn live(&mut self, steps: u64) -> Check {
        for (name, facts) in &self.history.queues {
            self.trace
                .note(self.now, || format!("  {name}: {:?}", facts.draw));
        }
        for (name, queue) in &self.history.amqp.queues {
            self.trace
                .note(self.now, || format!("  {name}: {:?}", queue.draw));
        }
        while self.step < steps {
            self.step += 1;
            if let Some(strike) = self.plan.next() {
                self.strike(strike)?;
            }
            for host in 0..self.hosts.len() {
                self.keep_process(host)?;
            }
            for _ in 0..DRAWS_MAX {
                let step = self.draw_step();
                if self.do_step(step)? {
                    break;
                }
            }
            self.after_step()?;
        }
        self.heal()
    }

    fn draw_step(&mut self) -> Step {
        let mut draw = self.schedule.below(self.weight_sum);
        for (step, weight) in &self.weights {
            if draw < *weight {
                return *step;
            }
            draw -= weight;
        }
        Step::Clock
    }

    fn draw_host(&mut self) -> usize {
        self.placement.index(self.hosts.len())
    }

    /// Returns `false` if there was nothing to do.
    fn do_step(&mut self, step: Step) -> Result<bool, Violation> {
        let now = self.now;
        let index = self.draw_host();
        let host = &mut self.hosts[index];
        let count = match step {
            Step::Act => self.act(),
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
            Step::TakeFlush => usize::from(host.take_flush(now)),
            Step::RunFlush => usize::from(host.run_flush(now)),
            Step::FinishFlush => usize::from(host.finish_flush(now)),
            Step::TakeBackground => usize::from(host.take_background(now)),
            Step::RunBackground => usize::from(host.run_background(now)),
            Step::FinishBackground => usize::from(host.finish_background(now)),
            Step::Release => host.release(now, &mut self.trace),
            Step::Timers => host.session_timers(now),
            Step::Clock => self.pass_time(),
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
            0 => next,
            1 => self.clock.below(2_000),
            2..=9 => self.clock.below(20),
            _ => self.clock.below(3),
        };
        self.now = self.now.after_ms(ms);
        self.trace.event(self.now, "clock", ms, &[]);
        1
    }

    /// Lets a random client act.
    fn act(&mut self) -> usize {
        let index = self.schedule.index(self.clients.len());
        self.act_as(index)
    }

    /// Returns the number of bytes that the client sent.
    fn act_as(&mut self, index: usize) -> usize {
        let host = self.draw_host();
        let Some(client) = self.clients.get_mut(index) else {
            return 0;
        };
        if matches!(client.role, Role::Amqp(_)) && client.is_away() {
            self.connect_amqp(index, host);
        } else if matches!(client.role, Role::Amaquet(_)) && client.is_away() {
            self.connect_amaquet(index, host);
        } else if client.is_away() {
            let hello = keys::hello(&self.history.keys, client, self.now);
            if let Some(hello) = hello
                && let Some(conn) = self.hosts[host].accept(index, self.now)
            {
                client.connect(conn, &hello);
                self.trace.event(self.now, "connect", conn, &[]);
                self.trace
                    .note(self.now, || format!("  as {:?}", hello.holder));
            }
        } else {
            client.act(&mut Cx {
                now: self.now,
                history: &mut self.history,
                trace: &mut self.trace,
            });
        }
        self.collect(index)
    }

    fn after_step(&mut self) -> Check {
        for index in 0..self.hosts.len() {
            let host = &mut self.hosts[index];
            // Nothing that happened after a power loss may be observed.
            if host.disk.is_down() {
                self.die(index, Death::PowerLoss)?;
                continue;
            }
            // Reads block, so they advance the clock.
            self.now = self.now.after_ms(host.reads_took_ms());
            self.history.amqp.on_time(self.now);
            host.assert_invariants();
            crate::invariants::quotas::after_step(host, self.quotas.confirmed)?;
            host.check_loads()?;
        }
        Ok(())
    }
}
