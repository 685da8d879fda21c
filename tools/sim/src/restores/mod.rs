//! The restore test: interrupted and repeated restores of a queue leave each job of the backup in
//! that queue or its dead-letter queue, once (`docs/development/internals/simulator.md`).

pub(crate) mod backup;
mod operator;

use std::collections::BTreeMap;

use tanda_model::Content;
use tanda_model::manage::browse::Peeked;
use tanda_node::NodeConfig;

use self::operator::Operator;
use crate::failure::{Check, ensure, run_steps};
use crate::faultless::{Broker, Client, Layout};
use crate::random::Random;
use crate::{Failure, Options};

const NAME: &str = "a restore stores each missing job once";
const QUEUE: &str = "jobs";
/// Only this header tells the jobs apart.
const NUMBER: &str = "number";
const CRASHES: u64 = 3;

/// Runs one seed, with a named dead-letter queue if it is odd.
///
/// # Errors
/// A violated invariant or a panic. The failure's step is the number of crashes before it.
pub fn run(seed: u64, options: &Options) -> Result<(), Box<Failure>> {
    run_steps(seed, options, |crashes, trace| {
        let layout = match seed % 3 {
            0 => Layout::new(1, 0),
            1 => Layout::new(1, 2),
            _ => Layout::new(3, 1),
        };
        let broker = Broker::start(
            seed,
            Layout {
                configure,
                ..layout
            },
            options.canary,
        )?;
        let mut operator = Operator::create(seed, options.canary, Client::connect(broker, trace)?)?;
        let saved = operator.list(QUEUE)?;
        let batches = operator.back_up()?;
        operator.lose_jobs()?;
        let kept = operator.list(QUEUE)?;
        let mut random = Random::stream(seed, "interruptions");
        let mut confirmed = 0;
        // The last two attempts are complete.
        for _ in 0..CRASHES + 2 {
            let crash_at = (*crashes < CRASHES).then(|| random.index(batches.len()));
            for (index, batch) in batches.iter().enumerate() {
                if crash_at == Some(index) {
                    operator.crash_during_restore(batch)?;
                    *crashes += 1;
                    break;
                }
                let stored = operator.restore(batch)?;
                ensure(index >= confirmed || stored == 0, NAME, || {
                    format!("{stored} jobs of the confirmed batch {index} are stored again")
                })?;
                confirmed = confirmed.max(index + 1);
            }
        }
        let dead_letters = operator.await_dead_letters()?;
        check(&saved, &kept, &operator.list(QUEUE)?, &dead_letters)
    })
}

/// Pages most jobs and dead letters.
const fn configure(config: &mut NodeConfig) {
    config.engine.page_messages = 8;
    config.engine.lane_hot = 16;
    config.engine.queue_hot = 16;
    config.engine.pageable_hot = 16;
}

fn check(saved: &[Peeked], kept: &[Peeked], queued: &[Peeked], dead_letters: &[Peeked]) -> Check {
    let mut copies = BTreeMap::new();
    for job in queued.iter().chain(dead_letters) {
        *copies.entry(number_of(job)).or_insert(0) += 1;
    }
    for job in saved {
        let count = copies.get(&number_of(job)).unwrap_or(&0);
        ensure(*count == 1, NAME, || {
            format!("job {} has {count} copies", job.id)
        })?;
    }
    let is_in = |all: &[Peeked], job: &Peeked| all.iter().any(|it| it.id == job.id);
    let restored = saved.iter().filter(|it| !is_in(kept, it));
    let expected = kept.iter().chain(restored).filter(|it| is_in(queued, it));
    let fields = |it: &Peeked| {
        (
            it.id,
            it.fairness_key.clone(),
            it.due_at,
            it.content.clone(),
        )
    };
    ensure(
        expected.map(fields).eq(queued.iter().map(fields)),
        NAME,
        || "the order, IDs, tenants, due times or headers of the jobs have changed".to_owned(),
    )
}

fn number_of(job: &Peeked) -> Option<Vec<u8>> {
    let content = Content::new(job.form, job.content.as_ref()?);
    Some(content.header(NUMBER.as_bytes())?.into_owned())
}
