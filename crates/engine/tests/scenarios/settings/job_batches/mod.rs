//! Job batches. Unless a test says otherwise, its batch is `doc` of the tenant `acme` in the queue
//! `jobs`, and its final job goes to `done`.

mod arrival;
mod blocking;
mod cancellation;
mod counts;
mod failure;
mod final_jobs;
mod membership;
mod retention;
mod storage;

use tanda_model::manage::browse::{
    Filter, OpenRedrive, Peek, Peeked, RedriveProgress, RedriveStep,
};
use tanda_model::manage::job_batches::{
    CancelJobBatch, CloseJobBatch, FINAL_JOB_HEADERS, FinalJob, JobBatchError, JobBatchRef,
    JobBatchSummary, ShowJobBatch,
};
use tanda_model::manage::work::SampleJobBatches;
use tanda_model::{Content, EngineConfig, Reclassify};

use super::{VHOST, scripted};
use crate::harness::{Harness, Msg, build};
use crate::scenarios::broker::{Broker, job};

/// A waiting final job is tried again within this time.
const RETRY_MS: u64 = 60_000;
const FULL: &str = "max-length=0 overflow=reject-publish";

type Step = fn(&mut Broker);

fn batched(settings: &str) -> Broker {
    with_queues(scripted(), settings)
}

/// Pages most jobs, and does long work in small slices.
fn paged(settings: &str) -> Broker {
    let config = EngineConfig {
        slice_messages: 4,
        queue_hot: 8,
        pageable_hot: 4,
        hot_bytes: 0,
        ..build::paging_config(4, 4)
    };
    with_queues(Broker::over(Harness::with_config(config)), settings)
}

fn with_queues(mut b: Broker, settings: &str) -> Broker {
    b.define_queue("done", "").unwrap();
    b.define_queue("dead", "").unwrap();
    b.declare_jobs(&format!("batch-header=upload {settings}"))
        .unwrap();
    b
}

fn member(name: &str) -> Msg {
    member_of("doc", name)
}

fn member_of(batch: &str, name: &str) -> Msg {
    job(name).key("acme").header("upload", batch)
}

fn named(name: &str) -> JobBatchRef {
    JobBatchRef {
        vhost: VHOST,
        queue: "jobs".to_owned(),
        fairness_key: "acme".to_owned(),
        name: name.to_owned(),
    }
}

fn closing(name: &str, then: &str) -> CloseJobBatch {
    CloseJobBatch {
        batch: named(name),
        then: Some(Box::new(FinalJob {
            queue: then.to_owned(),
            headers: vec![("task".to_owned(), "assemble".to_owned())],
            payload: "final".into(),
            content_type: None,
        })),
        allow_empty: false,
    }
}

fn closing_empty(name: &str, then: &str) -> CloseJobBatch {
    CloseJobBatch {
        allow_empty: true,
        ..closing(name, then)
    }
}

fn header_of(message: &Peeked, name: &str) -> String {
    let content = Content::new(message.form, message.content.as_ref().unwrap());
    String::from_utf8(content.header(name.as_bytes()).unwrap().into_owned()).unwrap()
}

impl Broker {
    /// Returns whether the request has changed the batch.
    fn close_batch(&mut self) -> bool {
        self.call(closing("doc", "done")).unwrap().is_changed
    }

    fn cancel_batch(&mut self) -> Result<bool, JobBatchError> {
        let batch = named("doc");
        self.call(CancelJobBatch { batch }).map(|it| it.is_changed)
    }

    fn progress(&mut self) -> String {
        self.progress_of(named("doc"))
    }

    /// The state, and the counts that are not zero.
    fn progress_of(&mut self, batch: JobBatchRef) -> String {
        self.run();
        let report = match self.call(ShowJobBatch { batch }) {
            Ok(report) => report,
            Err(error) => return format!("{error:?}"),
        };
        let counts = [
            ("pending", report.jobs.pending),
            ("completed", report.jobs.completed),
            ("failed", report.jobs.failed),
            ("removed", report.jobs.removed),
        ];
        let counts = counts.iter().filter(|it| it.1 > 0);
        let texts = counts.map(|(name, count)| format!(" {name}={count}"));
        report.state.name().to_owned() + &texts.collect::<String>()
    }

    /// Checks the batch now, after a replay of the log, and after that of a snapshot.
    #[track_caller]
    fn assert_lasting_progress(&mut self, expected: &str) {
        assert_eq!(self.progress(), expected);
        self.restart(0);
        assert_eq!(self.progress(), expected, "from the log");
        self.snapshot();
        self.restart(0);
        assert_eq!(self.progress(), expected, "from a snapshot");
    }

    fn messages_in(&mut self, queue: &str) -> Vec<Peeked> {
        self.run();
        let page = self.call(Peek {
            vhost: VHOST,
            name: queue.to_owned(),
            from: 0,
            limit: 100,
            filter: Filter::default(),
            payload_bytes_max: 100,
        });
        page.unwrap().messages
    }

    /// Each message of `done` as its batch and the completed, failed and removed jobs.
    fn final_jobs(&mut self) -> String {
        let describe = |it: &Peeked| {
            let [values @ .., queue] = FINAL_JOB_HEADERS.map(|name| header_of(it, name));
            assert_eq!(queue, "jobs");
            values.join(" ")
        };
        Vec::from_iter(self.messages_in("done").iter().map(describe)).join(", ")
    }

    /// What `status` reports about the batches.
    fn batch_problems(&mut self) -> Option<JobBatchSummary> {
        self.call(SampleJobBatches { from: 0 }).part.pop()
    }

    /// Redrives one message, by default to its origin.
    fn move_oldest(&mut self, from: &str, to: Option<&str>) {
        assert_eq!(self.redrive_some(from, to, 1).moved.len(), 1);
    }

    fn redrive_some(&mut self, from: &str, to: Option<&str>, count: u64) -> RedriveProgress {
        let name = from.to_owned();
        let source = self.call(OpenRedrive { vhost: VHOST, name }).unwrap();
        let progress = self.call_scripted(RedriveStep {
            queue: source.queue,
            positions: 0..source.end,
            filter: Filter::default(),
            to: to.map(str::to_owned),
            count,
            permitted: [(to.unwrap_or("jobs").to_owned(), true)].into(),
            reclassify: Reclassify::All,
            dry_run: None,
        });
        progress.unwrap()
    }
}
