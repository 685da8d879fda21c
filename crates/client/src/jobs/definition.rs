//! The definition of a job.

use std::fmt;
use std::iter::once;
use std::marker::PhantomData;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::arguments::{self, Verify};
use super::message::scoped;
use super::{Batch, JobHandle, NewJob};

/// The name, queue and retries of a job whose arguments are an `A`, and whose
/// [result](Self::returns) is an `R`. Declare it as a `const` that the senders and workers share.
/// For a name from the configuration, use [`String::leak`].
///
/// `A` must serialize as a JSON object, so a job without arguments has a type such as
/// `struct Cleanup {}`. The compiler checks the arguments:
///
/// ```
/// # use tanda_client::jobs::Definition;
/// # #[derive(serde::Serialize, serde::Deserialize)] struct Resize { width: u32 }
/// const RESIZE: Definition<Resize> = Definition::new("resize");
/// let job = RESIZE.job(&Resize { width: 200 });
/// ```
///
/// ```compile_fail,E0308
/// # use tanda_client::jobs::Definition;
/// # #[derive(serde::Serialize, serde::Deserialize)] struct Resize { width: u32 }
/// # #[derive(serde::Serialize, serde::Deserialize)] struct Crop { width: u32 }
/// const RESIZE: Definition<Resize> = Definition::new("resize");
/// let job = RESIZE.job(&Crop { width: 200 });
/// ```
#[must_use]
pub struct Definition<A, R = ()> {
    pub(super) spec: Spec,
    pub(super) unique: Option<fn(&A) -> String>,
    verify: Option<Verify<A>>,
    result: PhantomData<fn() -> R>,
}

/// The arguments of the job that [follows a dead letter](Definition::on_dead_letter).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedJob {
    /// The name of the job that has failed.
    pub name: String,
    /// Its arguments; null if they are no JSON, or too large.
    pub args: Value,
    /// Why it has failed.
    pub error: String,
}

/// The part of a definition that does not depend on the type of its arguments.
#[derive(Debug, Clone, Copy)]
pub(super) struct Spec {
    pub(super) name: &'static str,
    pub(super) queue: &'static str,
    former_names: &'static [&'static str],
    pub(super) former_arguments: &'static [&'static str],
    pub(super) attempts: Option<u32>,
    /// The initial delay and the maximum.
    pub(super) backoff: Option<(Duration, Duration)>,
    pub(super) timeout: Option<Duration>,
    /// The name of the job that follows a dead letter.
    pub(super) on_dead_letter: Option<&'static str>,
}

impl<A> Definition<A> {
    /// Defines a job in the queue `jobs`.
    pub const fn new(name: &'static str) -> Self {
        let spec = Spec {
            name,
            queue: "jobs",
            former_names: &[],
            former_arguments: &[],
            attempts: None,
            backoff: None,
            timeout: None,
            on_dead_letter: None,
        };
        Self {
            spec,
            unique: None,
            verify: None,
            result: PhantomData,
        }
    }

    /// Sets the type that the handler returns. The broker stores the result of a tracked job, if
    /// it has at most 64 KiB of JSON.
    ///
    /// ```
    /// # use tanda_client::jobs::Definition;
    /// # struct Page {}
    /// const SUMMARIZE: Definition<Page, String> = Definition::new("summarize").returns();
    /// ```
    pub const fn returns<R>(self) -> Definition<A, R> {
        Definition {
            spec: self.spec,
            unique: self.unique,
            verify: self.verify,
            result: PhantomData,
        }
    }
}

impl<A, R> Definition<A, R> {
    /// Sets the queue.
    ///
    /// # Panics
    /// Panics after [`on_dead_letter`](Self::on_dead_letter).
    pub const fn queue(mut self, queue: &'static str) -> Self {
        assert!(
            self.spec.on_dead_letter.is_none(),
            "the definition already has on_dead_letter; call queue before it"
        );
        self.spec.queue = queue;
        self
    }

    /// Lets the broker send `job` with the same tenant whenever this job is dead-lettered or
    /// dropped, except by an overflow. The dead letter stays.
    ///
    /// # Panics
    /// Panics if `job` is in another queue, or has `on_dead_letter` itself. For a `const`, that is
    /// a compile error:
    ///
    /// ```compile_fail,E0080
    /// # use tanda_client::jobs::{Definition, FailedJob};
    /// # struct Upload {}
    /// const NOTIFY: Definition<FailedJob> = Definition::new("notify").queue("emails");
    /// const SPLIT: Definition<Upload> = Definition::new("split").on_dead_letter(NOTIFY);
    /// ```
    pub const fn on_dead_letter<S>(mut self, job: Definition<FailedJob, S>) -> Self {
        assert!(
            is_same(self.spec.queue.as_bytes(), job.spec.queue.as_bytes()),
            "the job of on_dead_letter is in another queue; call queue on both definitions first"
        );
        assert!(
            job.spec.on_dead_letter.is_none(),
            "the job of on_dead_letter has on_dead_letter itself; remove that"
        );
        self.spec.on_dead_letter = Some(job.spec.name);
        self
    }

    /// Limits the number of runs, including the first. It overrides a queue's default
    /// `max-attempts`, but not an operator's lower limit. A worker refuses 0.
    pub const fn attempts(mut self, attempts: u32) -> Self {
        self.spec.attempts = Some(attempts);
        self
    }

    /// Replaces the queue's retry delay with one that doubles from `initial` up to `max`. Jitter
    /// shortens it by up to half.
    pub const fn backoff(mut self, initial: Duration, max: Duration) -> Self {
        self.spec.backoff = Some((initial, max));
        self
    }

    /// Limits each run, and overrides [`JobWorker::timeout`](super::JobWorker::timeout). A worker
    /// refuses a limit of 0.
    pub const fn timeout(mut self, limit: Duration) -> Self {
        self.spec.timeout = Some(limit);
        self
    }

    /// Lets workers and lists also accept the jobs that were sent under these names.
    pub const fn former_names(mut self, names: &'static [&'static str]) -> Self {
        self.spec.former_names = names;
        self
    }

    /// Lets workers ignore these arguments, or nested fields such as `address.zip`. A job with any
    /// other that `A` lacks waits for a newer worker.
    pub const fn former_arguments(mut self, paths: &'static [&'static str]) -> Self {
        self.spec.former_arguments = paths;
        self
    }

    /// Runs the jobs with the same tenant and key one at a time. Of those that are sent while one
    /// is ready, running or retrying, only the latest runs next.
    ///
    /// The queue must be created for this: see [`JobsBuilder::define`](super::JobsBuilder::define).
    pub const fn unique(mut self, key: fn(&A) -> String) -> Self {
        self.unique = Some(key);
        self
    }

    /// Also compares the arguments of each send with their decoded form by `==`. That finds the
    /// changes that `Serialize` does not show: a skipped field, or a variant of an untagged enum
    /// that has the same fields as an earlier one.
    pub const fn verify(mut self) -> Self
    where
        A: PartialEq,
    {
        self.verify = Some(A::eq);
        self
    }

    /// Encodes the arguments of one job. The call that takes the job reports an encoding error,
    /// or that the handler would get another value, as for a NaN or `Some(None)`.
    pub fn job(self, args: &A) -> NewJob
    where
        A: Serialize + DeserializeOwned,
    {
        let unique_key = self.unique.map(|key| key(args));
        let payload = arguments::encode(args, self.spec.former_arguments, self.verify);
        NewJob::new(self.spec, payload, unique_key)
    }

    /// Returns the handle of the tracked job with this idempotency key, without I/O. `tenant` is
    /// `""` for none.
    #[must_use]
    pub fn handle_of(self, idempotency_key: &str, tenant: &str) -> JobHandle {
        JobHandle {
            queue: self.spec.queue.to_owned(),
            tenant: tenant.to_owned(),
            idempotency_key: scoped(self.spec.name, tenant, idempotency_key),
        }
    }

    /// Creates an empty batch in this definition's queue.
    pub fn batch(self, name: impl Into<String>) -> Batch {
        Batch::new(self.spec.queue, self.unique.is_some(), name.into())
    }
}

impl Spec {
    pub(super) fn names(&self) -> impl Iterator<Item = &'static str> + use<> {
        once(self.name).chain(self.former_names.iter().copied())
    }
}

/// A `const fn` cannot call `==` on slices.
const fn is_same(mut left: &[u8], mut right: &[u8]) -> bool {
    while let ([a, left_rest @ ..], [b, right_rest @ ..]) = (left, right)
        && *a == *b
    {
        (left, right) = (left_rest, right_rest);
    }
    left.is_empty() && right.is_empty()
}

// A derive would require these traits of `A` and `R`.
impl<A, R> Clone for Definition<A, R> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<A, R> Copy for Definition<A, R> {}

impl<A, R> fmt::Debug for Definition<A, R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.spec.fmt(f)
    }
}
