//! The memory of job batches, beside the same messages in a queue without `batch-header`.

use std::thread;
use std::time::Duration;

use tanda_wire::fila::Opcode;
use tanda_wire::fila::enqueue::{EnqueueItem, EnqueueWriter};
use tanda_wire::fila::frame::write_frame;

use super::Workload;
use crate::error::BenchError;
use crate::http;
use crate::lab::Lab;
use crate::meter::{as_f64, mib};
use crate::process::Process;
use crate::report::CaseResult;
use crate::setup::SetupConn;

pub(super) const WORKLOAD: Workload = Workload {
    name: "job-batches",
    cases: |_| [LARGE, MANY].map(str::to_owned).into(),
    run,
};

const LARGE: &str = "one large";
const MANY: &str = "many open";
const JOBS_PER_FRAME: u64 = 1000;
const TENANTS: u64 = 100;
/// Time for in-flight buffers to be freed.
const REST: Duration = Duration::from_secs(2);

#[derive(Clone, Copy)]
struct Backlog {
    jobs: u64,
    batches: u64,
}

struct Memory {
    accounted_bytes: u64,
    rss_bytes: u64,
}

fn run(lab: &Lab, case: &str) -> Result<Vec<CaseResult>, BenchError> {
    let mut result = CaseResult::new(case);
    if !lab.starts_servers() {
        result.note("needs a server of its own");
        return Ok(vec![result]);
    }
    let jobs = lab.scale.backlog / if case == LARGE { 1 } else { 10 };
    let batches = if case == LARGE { 1 } else { jobs };
    let backlog = Backlog { jobs, batches };
    let without = backlog.store(lab, "null")?;
    let with = backlog.store(lab, "\"upload\"")?;
    let added = |bytes: fn(&Memory) -> u64| {
        (as_f64(bytes(&with)) - as_f64(bytes(&without))) / as_f64(jobs.max(1))
    };
    result.push("jobs", as_f64(jobs));
    result.push("batches", as_f64(batches));
    result.push("rss_mib", mib(with.rss_bytes));
    result.push("added_rss_bytes_per_job", added(|it| it.rss_bytes));
    result.push("of_it_accounted", added(|it| it.accounted_bytes));
    Ok(vec![result])
}

impl Backlog {
    /// Sends the jobs to a new broker. `batch_header` is the setting's value in JSON.
    fn store(self, lab: &Lab, batch_header: &str) -> Result<Memory, BenchError> {
        let server = lab.server()?;
        let addr = server.endpoint("http")?;
        let queue = lab.queue(&server)?;
        let path = format!("/api/tanda/queues/{queue}");
        let settings = format!(r#"{{"batch-header": {batch_header}}}"#);
        http::call(addr, &format!("PATCH {path}/settings"), &settings)?;
        let mut connection = SetupConn::connect(server.addr)?;
        for number in 0..self.jobs.div_ceil(JOBS_PER_FRAME) {
            connection.exchange(&self.frame(&queue, number * JOBS_PER_FRAME)?)?;
        }
        let body = http::call(addr, &format!("GET {path}"), "")?;
        let shown = serde_json::from_str::<serde_json::Value>(&body).ok();
        if shown.and_then(|it| it.pointer("/counts/depth")?.as_u64()) != Some(self.jobs) {
            let failure = format!("the queue has not stored {} jobs: {body}", self.jobs);
            return Err(BenchError::Protocol(failure));
        }
        thread::sleep(REST);
        Ok(Memory {
            accounted_bytes: http::accounted_bytes(addr)?,
            rss_bytes: server.process.and_then(Process::rss_bytes).unwrap_or(0),
        })
    }

    fn frame(self, queue: &str, first_job: u64) -> Result<Vec<u8>, BenchError> {
        let mut frame = Vec::new();
        write_frame(&mut frame, Opcode::Enqueue, 1, |out| {
            let mut writer = EnqueueWriter::new(out);
            for job in first_job..self.jobs.min(first_job + JOBS_PER_FRAME) {
                let batch = job % self.batches;
                let tenant = format!("tenant-{}", batch % TENANTS);
                let item = EnqueueItem {
                    queue,
                    payload: &[0; 100],
                    fairness_key: Some(&tenant),
                    ..EnqueueItem::default()
                };
                // The name is as long as a UUID.
                writer.push(&item, [("upload", format!("{batch:036}"))])?;
            }
            writer.finish();
            Ok(())
        })?;
        Ok(frame)
    }
}
