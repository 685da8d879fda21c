//! The definition of a job.

use std::fmt;
use std::iter::once;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::arguments::{self, Verify};
use super::{Batch, NewJob};

/// The name, queue and retries of a job whose arguments are an `A`. Declare it as a `const` that
/// the senders and workers share. For a name from the configuration, use [`String::leak`].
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
pub struct Definition<A> {
    pub(super) spec: Spec,
    pub(super) unique: Option<fn(&A) -> String>,
    verify: Option<Verify<A>>,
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
        };
        Self {
            spec,
            unique: None,
            verify: None,
        }
    }

    /// Sets the queue.
    pub const fn queue(mut self, queue: &'static str) -> Self {
        self.spec.queue = queue;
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

// A derive would require these traits of `A`.
impl<A> Clone for Definition<A> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<A> Copy for Definition<A> {}

impl<A> fmt::Debug for Definition<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.spec.fmt(f)
    }
}
