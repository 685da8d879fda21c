//! The differential test: runs one script without faults on a single node and on groups, and
//! compares what happens to each message (`docs/development/internals/simulator.md`).

mod audit;
mod channel;
mod client;
mod compare;
mod ledger;
mod message;
mod observation;
mod races;
mod script;
#[doc(hidden)]
pub mod self_tests;
mod side;
mod topology;

use std::panic::{AssertUnwindSafe, catch_unwind};

use tanda_model::Ledger;

use self::audit::Audit;
use self::client::Client;
use self::script::{Script, Step};
use self::side::Side;
use self::topology::{Scope, Topology};
use crate::failure::Violation;
use crate::faultless::{Broker, Layout};
use crate::random::Random;
use crate::world::text_of;
use crate::{Canary, Failure, Options};

/// Runs one seed, and returns the sum of the final ledgers. The canary affects only the groups.
///
/// # Errors
/// A difference, a violated invariant or a panic. The failure's log has the steps that led to it.
/// With [`Options::keeps_log`], further runs leave out the steps that it does not need.
pub fn run(seed: u64, options: &Options) -> Result<Ledger, Box<Failure>> {
    let mut random = Random::stream(seed, "differential");
    // The shards of one node are much cheaper to simulate, but a move needs several nodes.
    let layout = match random.below(4) {
        0 => Layout::new(3, 1),
        1 => Layout::new(1, 3),
        _ => Layout::new(1, 2),
    };
    let scope = match layout.nodes {
        _ if !options.draws_settings => Scope::Plain,
        1 => Scope::All,
        _ => Scope::WithMoves,
    };
    let topology = match random.one_in(4) {
        true => Topology::draw_congested(&mut random, scope),
        false => Topology::draw(&mut random, scope),
    };
    let steps = Script::draw(&mut random, &topology, layout);
    let scenario = Scenario {
        seed,
        layout,
        topology,
        canary: options.canary,
    };
    match scenario.run(&steps) {
        Err(failure) if options.keeps_log => Err(scenario.shrink(steps, failure)),
        result => result,
    }
}

struct Scenario {
    seed: u64,
    layout: Layout,
    topology: Topology,
    canary: Canary,
}

impl Scenario {
    fn run(&self, steps: &[Step]) -> Result<Ledger, Box<Failure>> {
        let mut done = 0;
        let outcome = catch_unwind(AssertUnwindSafe(|| self.compare(steps, &mut done)));
        let (invariant, detail) = match outcome {
            Ok(Ok(totals)) => return Ok(totals),
            Ok(Err(violation)) => (violation.invariant, violation.detail),
            Err(panic) => ("panic", text_of(panic.as_ref())),
        };
        let mut log = vec![format!("{:?}", self.layout)];
        for queue in self.topology.0.iter().filter(|it| !it.targets.is_empty()) {
            log.push(format!(
                "dead letters of {}: {:?} to {}",
                queue.name,
                queue.route,
                queue.targets.join(", ")
            ));
        }
        log.extend(
            (0..=done)
                .zip(steps)
                .map(|(number, step)| format!("{number:3} {step}")),
        );
        Err(Box::new(Failure {
            seed: self.seed,
            step: done,
            invariant,
            detail,
            log,
        }))
    }

    fn compare(&self, steps: &[Step], done: &mut u64) -> Result<Ledger, Violation> {
        let start = |layout, canary| {
            let client = Client::connect(Broker::start(self.seed, layout, canary)?)?;
            Side::new(client, &self.topology)
        };
        let mut single = start(Layout::new(1, 0), Canary::None)?;
        let mut groups = start(self.layout, self.canary)?;
        let [mut of_single, mut of_groups] = [&self.topology; 2].map(Audit::new);
        let mut have_diverged = false;
        for step in steps {
            for (place, side, audit) in [
                ("on one node", &mut single, &mut of_single),
                ("with groups", &mut groups, &mut of_groups),
            ] {
                let checked = side.run(step).and_then(|seen| audit.check(step, seen));
                checked.map_err(|it| Violation {
                    detail: format!("{place}, {}", it.detail),
                    ..it
                })?;
            }
            if !have_diverged {
                have_diverged = compare::have_diverged(&of_single, &of_groups)?;
            }
            *done += 1;
        }
        let mut totals = Ledger::default();
        of_groups
            .last
            .queues
            .values()
            .for_each(|it| totals += &it.ledger);
        Ok(totals)
    }

    /// Removes each step without which the same invariant still fails.
    fn shrink(&self, mut steps: Vec<Step>, mut failure: Box<Failure>) -> Box<Failure> {
        let last = usize::try_from(failure.step).unwrap_or(0);
        steps.truncate(last + 1);
        for index in (0..last).rev() {
            let step = steps.remove(index);
            match self.run(&steps) {
                Err(shorter) if shorter.invariant == failure.invariant => failure = shorter,
                Ok(_) | Err(_) => steps.insert(index, step),
            }
        }
        failure
    }
}
