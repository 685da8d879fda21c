//! The jobs of a backlog, in the order in which they are published. Every run has the same ones.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::iter;

pub const JOB_BODY_BYTES: usize = 1 << 10;
pub const TENANTS: u64 = 10_000;
const BURST_JOBS_MAX: u64 = 200;

/// A job of a backlog. Each client uses the features that its broker has.
#[derive(Clone, Copy, Debug)]
pub struct Job {
    pub key_header: &'static str,
    /// The tenant or the ordering group.
    pub key: u64,
    /// From 100 to [`JOB_BODY_BYTES`].
    pub body_bytes: usize,
    pub is_idempotent: bool,
    pub delay_ms: u64,
    pub fails_once: bool,
}

/// A small job of tenant 0, which succeeds.
pub const PLAIN: Job = Job {
    key_header: "x-fairness-key",
    key: 0,
    body_bytes: 200,
    is_idempotent: false,
    delay_ms: 0,
    fails_once: false,
};

/// Tenant N of 10,000 sends 1/N as many jobs as the first, in bursts whose order is random.
pub fn saas(total: u64, delay_ms_max: u64) -> Vec<Job> {
    let mut bursts = Vec::new();
    for (key, mut left) in (0..).zip(zipf_sizes(total, TENANTS)) {
        while left > 0 {
            let number = bursts.len() as u64;
            let jobs = left.min(1 + random(number) % BURST_JOBS_MAX);
            bursts.push((random(number), key, jobs));
            left -= jobs;
        }
    }
    bursts.sort_unstable();
    let keys = bursts
        .into_iter()
        .flat_map(|(_, key, jobs)| (0..jobs).map(move |_| key));
    let job = |(number, key)| Job {
        key,
        body_bytes: JOB_BODY_BYTES,
        is_idempotent: true,
        delay_ms: u64::from(number % 10 == 9) * (1 + random(number) % delay_ms_max),
        fails_once: number % 50 == 25,
        ..PLAIN
    };
    (0..).zip(keys).map(job).collect()
}

/// A hundred keys, one after another.
pub fn in_bursts(total: u64, job: Job) -> Vec<Job> {
    (0..total)
        .map(|it| Job {
            key: it * 100 / total,
            ..job
        })
        .collect()
}

pub fn at_random(total: u64, tenants: u64) -> Vec<Job> {
    (0..total)
        .map(|it| Job {
            key: random(it) % tenants,
            ..PLAIN
        })
        .collect()
}

/// Tenants of the sizes that [`saas`] has, whose single jobs are in random order.
pub fn unequal(total: u64) -> Vec<Job> {
    let sizes = (0..).zip(zipf_sizes(total, TENANTS));
    let keys = sizes.flat_map(|(key, jobs)| (0..jobs).map(move |_| key));
    let mut keys: Vec<_> = (0..).map(random).zip(keys).collect();
    keys.sort_unstable();
    keys.into_iter()
        .map(|(_, key)| Job { key, ..PLAIN })
        .collect()
}

/// One job is ready, and the others are due in one to two hours.
pub fn delayed(total: u64) -> Vec<Job> {
    const HOUR_MS: u64 = 3_600_000;
    let later = (0..total).map(|it| Job {
        delay_ms: HOUR_MS + random(it) % HOUR_MS,
        ..PLAIN
    });
    iter::once(PLAIN).chain(later).collect()
}

/// Divides `total` in the proportions 1, 1/2, 1/3 and so on.
fn zipf_sizes(mut total: u64, tenants: u64) -> impl Iterator<Item = u64> {
    let weights = (1..=tenants).map(|rank| (1 << 32) / rank);
    let mut weight_left: u64 = weights.clone().sum();
    weights.map(move |weight| {
        let size = total * weight / weight_left;
        (total, weight_left) = (total - size, weight_left - weight);
        size
    })
}

/// A pseudorandom number that depends only on `seed`.
fn random(seed: u64) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(seed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn saas_has_the_documented_mix() {
        let jobs = saas(100_000, 50);
        let count = |matches: fn(&&Job) -> bool| jobs.iter().filter(matches).count();
        assert_eq!(jobs.len(), 100_000);
        assert_eq!(count(|it| it.delay_ms > 0), 10_000);
        assert_eq!(count(|it| it.fails_once), 2000);
        assert_eq!(count(|it| it.key == 0) / count(|it| it.key == 9), 10);
        assert!(zipf_sizes(100_000, TENANTS).all(|it| it > 0));
        let bursts = jobs.chunk_by(|a, b| a.key == b.key);
        assert!((50..200).contains(&bursts.filter(|it| it[0].key == 0).count()));
    }
}
