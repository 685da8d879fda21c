//! Named jobs with typed arguments, in the format that all of Tanda's SDKs share.
//!
//! A [`Definition`] names a job, [`Jobs`] sends it, and a [`JobWorker`] runs its handler. In tests,
//! a [`Fake`] replaces the broker.
//!
//! ```no_run
//! use serde::{Deserialize, Serialize};
//! use tanda_client::jobs::{Definition, Jobs};
//!
//! #[derive(Serialize, Deserialize)]
//! struct Resize {
//!     width: u32,
//! }
//! const RESIZE: Definition<Resize> = Definition::new("resize").queue("media").attempts(5);
//!
//! # async fn example() -> Result<(), tanda_client::jobs::JobError> {
//! let jobs = Jobs::from_env()?;
//! jobs.send(RESIZE.job(&Resize { width: 200 }).tenant("acme")).await?;
//!
//! let worker = jobs.worker().handle(RESIZE, |job| async move {
//!     println!("resizing to {} for {}", job.args.width, job.tenant());
//!     Ok(())
//! });
//! worker.concurrency(8).run().await
//! # }
//! ```

mod arguments;
mod batch;
mod broker;
mod builder;
mod cached;
mod client;
mod continuation;
mod definition;
mod dispatch;
mod error;
mod fake;
mod fake_batch;
mod fake_job;
mod fake_queues;
mod fingerprint;
mod hosts;
mod ignored;
mod job;
mod limits;
mod list;
mod lookup;
mod many;
mod message;
mod middleware;
mod named_batch;
mod new_job;
mod part_results;
mod peers;
mod queue_worker;
mod queues;
mod recorder;
mod report;
mod running_keys;
mod schedule;
mod schedule_list;
mod settings;
mod stream;
#[cfg(feature = "opentelemetry")]
mod tracing;
mod tracking;
mod upgrade;
mod url;
mod values;
mod watch;
mod watch_connection;
mod watches;
mod worker;

#[cfg(test)]
mod tests;

pub use batch::Batch;
pub use builder::JobsBuilder;
pub use client::Jobs;
pub use continuation::Continuation;
pub use definition::{Definition, FailedJob};
pub use error::JobError;
pub use fake::Fake;
pub use job::{Job, JobRun};
pub use limits::QueueLimits;
pub use list::ListedJob;
pub use many::SendManyError;
pub use message::JobMessage;
pub use middleware::{Middleware, NextRun, NextSend};
pub use named_batch::{FinishedBatch, NamedBatch};
pub use new_job::NewJob;
pub use report::{JobReport, JobState, PartCounts};
pub use schedule_list::ScheduleEntry;
pub use stream::JobStream;
#[cfg(feature = "opentelemetry")]
pub use tracing::Tracing;
pub use tracking::{JobHandle, Tracked};
pub use worker::JobWorker;
