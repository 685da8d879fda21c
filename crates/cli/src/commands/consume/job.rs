//! Runs the `--exec` command for one message.

use std::{
    process::{ExitStatus, Stdio},
    sync::Arc,
    time::Duration,
};

use rustix::process::{Pid, Signal, kill_process_group};
use tanda_client::{Delivery, RequestError};
use tanda_wire::fila::REQUEUE_ERROR;
use tokio::{
    io::AsyncWriteExt,
    process::{Child, Command},
    sync::watch,
    time::sleep,
};

use super::print::headers_json;

/// `EX_TEMPFAIL` of sysexits.h.
const EXIT_TRY_LATER: i32 = 75;
/// A lease is extended after 1/N of its duration.
const EXTEND_DIVISOR: u64 = 3;
/// Minimum interval between extensions, regardless of the queue's timeout.
const EXTEND_MS_MIN: u64 = 20;
/// The longest interval, because only an extension learns of a forced cancellation.
const EXTEND_MS_MAX: u64 = 5_000;

#[derive(Clone, Debug)]
pub(super) struct Job {
    command: Arc<str>,
    retry_delay: Duration,
    on_later: OnLater,
}

/// What exit code 75 asks of the broker.
#[derive(clap::ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OnLater {
    /// Retry the job, which uses an attempt
    Retry,
    /// Retry the job without using an attempt
    Postpone,
    /// Postpone the job, and deliver no other of its tenant meanwhile
    CoolDown,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// Acknowledged.
    Done,
    /// Nacked with this reason.
    Failed(String),
    /// Requeued for a retry after the delay.
    Later,
    /// The lease was lost while the command ran; the command was stopped.
    Lost,
    /// The command was stopped by a shutdown, and its message requeued without using an attempt.
    Interrupted,
    /// The command finished, but the broker did not accept the settlement.
    Unsettled(RequestError),
}

impl Job {
    pub(super) fn new(command: String, retry_delay: Duration, on_later: OnLater) -> Self {
        Self {
            command: Arc::from(command),
            retry_delay,
            on_later,
        }
    }

    /// Runs the command for a message until `is_interrupted` is set, and settles the message.
    pub(super) async fn run(
        self,
        delivery: Delivery,
        mut is_interrupted: watch::Receiver<bool>,
    ) -> Outcome {
        let verdict = match self.start(&delivery) {
            Ok(child) => tokio::select! {
                biased;
                ended = finish(child, &delivery) => {
                    ended.map_or_else(Outcome::Failed, |it| self.outcome_of(it))
                }
                () = keep_lease(&delivery) => return Outcome::Lost,
                _ = is_interrupted.wait_for(|it| *it) => Outcome::Interrupted,
            },
            Err(error) => Outcome::Failed(format!("cannot start sh: {error}")),
        };
        let settled = match &verdict {
            Outcome::Done => delivery.ack().await,
            Outcome::Failed(reason) => delivery.nack(reason).await,
            Outcome::Later => {
                let (delay, reason) = (self.retry_delay, "exit code 75");
                match self.on_later {
                    OnLater::Retry => delivery.retry_after(delay, reason).await,
                    OnLater::Postpone => delivery.postpone(delay, reason).await,
                    OnLater::CoolDown => delivery.cool_down(delay, reason).await,
                }
            }
            Outcome::Interrupted => delivery.retry_after(Duration::ZERO, REQUEUE_ERROR).await,
            Outcome::Lost | Outcome::Unsettled(_) => Ok(()),
        };
        settled.map_or_else(Outcome::Unsettled, |()| verdict)
    }

    fn start(&self, delivery: &Delivery) -> std::io::Result<Running> {
        let mut command = Command::new("sh");
        command.arg("-c").arg(&*self.command);
        for (name, value) in environment(delivery) {
            command.env(name, value);
        }
        command
            .stdin(Stdio::piped())
            // A separate process group keeps Ctrl-C from reaching the command, so it can finish.
            .process_group(0)
            .spawn()
            .map(Running)
    }

    fn outcome_of(&self, status: ExitStatus) -> Outcome {
        match status.code() {
            Some(0) => Outcome::Done,
            Some(EXIT_TRY_LATER) => Outcome::Later,
            Some(code) => Outcome::Failed(format!("exit code {code}")),
            None => Outcome::Failed(format!("terminated by {status}")),
        }
    }
}

/// A command that leads a process group. Dropping it before it exits kills the whole group.
#[derive(Debug)]
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        // `id` is `None` once the child has been reaped, so a reused PID is never signalled.
        let id = self.0.id().and_then(|id| i32::try_from(id).ok());
        if let Some(group) = id.and_then(Pid::from_raw) {
            // An error means that the group has just exited.
            let _killed = kill_process_group(group, Signal::KILL);
        }
    }
}

/// Writes the payload to the command's standard input and waits for it to exit. The command need
/// not read its input.
async fn finish(mut running: Running, delivery: &Delivery) -> Result<ExitStatus, String> {
    let child = &mut running.0;
    let stdin = child.stdin.take();
    let feed = async {
        if let Some(mut stdin) = stdin {
            // A command that exits early closes the pipe; its exit code decides the outcome.
            drop(stdin.write_all(delivery.payload()).await);
        }
        // The pipe is now closed, so the command sees EOF.
        std::future::pending::<()>().await;
    };
    tokio::select! {
        status = child.wait() => status.map_err(|error| format!("cannot wait for sh: {error}")),
        () = feed => Err("the payload was fed twice".to_owned()),
    }
}

/// Extends the lease periodically. Returns when the lease is lost.
async fn keep_lease(delivery: &Delivery) {
    let lease_ms = delivery
        .lease_expires_at_ms()
        .saturating_sub(delivery.leased_at_ms())
        .max(1);
    let pause =
        Duration::from_millis((lease_ms / EXTEND_DIVISOR).clamp(EXTEND_MS_MIN, EXTEND_MS_MAX));
    loop {
        sleep(pause).await;
        match delivery.extend_lease(Duration::from_millis(lease_ms)).await {
            Err(RequestError::Rejected(refusal)) if !refusal.retryable() => return,
            // The lease may outlive a lost connection, so try again.
            Ok(_) | Err(_) => {}
        }
    }
}

/// The message's metadata as environment variables. Values that contain a NUL byte are omitted,
/// because the OS does not allow them.
fn environment(delivery: &Delivery) -> Vec<(String, String)> {
    let fixed = [
        ("TANDA_MESSAGE_ID", delivery.id().to_string()),
        ("TANDA_QUEUE", delivery.queue().to_owned()),
        ("TANDA_FAIRNESS_KEY", delivery.fairness_key().to_owned()),
        ("TANDA_WEIGHT", delivery.weight().to_string()),
        ("TANDA_ATTEMPT", delivery.attempt().to_string()),
        ("TANDA_REDRIVES", delivery.redrives().to_string()),
        (
            "TANDA_ENQUEUED_AT_MS",
            delivery.enqueued_at_ms().to_string(),
        ),
        ("TANDA_HEADERS", headers_json(delivery).to_string()),
    ];
    let fixed = fixed
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value));
    let headers = delivery.headers();
    let headers = headers
        .iter()
        .map(|(name, value)| (header_variable(name), value.to_owned()));
    fixed
        .chain(headers)
        .filter(|(_, value)| !value.contains('\0'))
        .collect()
}

/// Maps `content-type` to `TANDA_HEADER_CONTENT_TYPE`.
fn header_variable(name: &str) -> String {
    let plain = |c: char| {
        if c.is_ascii_alphanumeric() {
            c.to_ascii_uppercase()
        } else {
            '_'
        }
    };
    let name: String = name.chars().map(plain).collect();
    format!("TANDA_HEADER_{name}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn header_names_become_variables() {
        assert_eq!(header_variable("content-type"), "TANDA_HEADER_CONTENT_TYPE");
        assert_eq!(header_variable("ü=x"), "TANDA_HEADER___X");
    }
}
