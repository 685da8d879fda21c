//! `tanda health`.

use std::time::Duration;

use clap::Args;
use hyper::StatusCode;
use serde_json::json;
use tanda_api::health::{Health, Status};
use tanda_text::durations;
use tokio::time::sleep;

use crate::{
    connect::{Target, decode},
    failure::Failure,
    output::{done, json_or_text},
    resources::health::{alarms, note_warnings, round_trips, summary},
    text::note,
};

/// A node may stop only during one second of its turn.
const STOP_POLL: Duration = Duration::from_millis(250);

#[derive(Args, Debug)]
#[command(after_help = "\
The exit code is 0 only if the broker itself works; `tanda status` also checks its queues.")]
pub(crate) struct HealthArgs {
    /// Check only that the broker is alive, without credentials; alarms and a lost quorum do not
    /// fail this check
    #[arg(long)]
    probe: bool,
    /// Check only that the node is ready for clients, without credentials
    #[arg(long, conflicts_with_all = ["probe", "wait_to_stop"])]
    ready: bool,
    /// Wait until no other replica of this node's groups is down or about to stop; needs no
    /// credentials
    #[arg(long, conflicts_with = "probe")]
    wait_to_stop: bool,
}

pub(crate) async fn run(args: HealthArgs, target: Target) -> Result<(), Failure> {
    if args.probe {
        return probe(&target, "/healthz").await;
    }
    if args.ready {
        return probe(&target, "/readyz").await;
    }
    if args.wait_to_stop {
        return wait_to_stop(&target).await;
    }
    let answer = target.http()?.read("/api/tanda/health").await?;
    let health: Health = decode(&answer)?;
    let (status, version, cause) = (&health.status, &health.version, health.cause.as_deref());
    json_or_text(target.json, &answer, |out| {
        let uptime = durations::rough(health.uptime_ms);
        let queues = health.attention.as_ref().and_then(summary);
        let queues = queues
            .map(|it| format!("  but {it}; see `tanda status`"))
            .unwrap_or_default();
        out.line(format_args!(
            "{status}  version {version}  up {uptime}{queues}"
        ))?;
        for alert in &health.alerts {
            out.line(format_args!("{} {}", alert.cause, alert.advice))?;
        }
        round_trips(&health).map_or(Ok(()), |it| out.line(it))
    })?;
    note_warnings(&health);
    match status {
        Status::Ok => Ok(()),
        Status::StorageFull => Err(Failure::Refused(format!(
            "{}; publishes are refused, consumers keep running",
            cause.unwrap_or("the broker cannot create files")
        ))),
        Status::MemoryFull => Err(Failure::Refused(
            "memory.limit is reached: publishes are refused until jobs are consumed; \
             consumers keep running"
                .to_owned(),
        )),
        Status::Restricted => Err(Failure::Refused(
            "the largest users of memory are restricted; the broker serves all others".to_owned(),
        )),
        Status::Alarm => Err(Failure::Refused(format!(
            "the broker is low on {}: AMQP and FireMQ publishers are blocked; consumers keep \
             running",
            alarms(&health.alarms)
        ))),
        Status::QueuesUnavailable => Err(Failure::Refused(format!(
            "some queues are unavailable: {}",
            cause.unwrap_or("no cause was reported")
        ))),
        Status::Unavailable => Err(Failure::Refused(format!(
            "the node cannot serve requests: {}",
            cause.unwrap_or("no cause was reported")
        ))),
        Status::Failed | Status::Other(_) => Err(Failure::Refused(format!(
            "the broker is unhealthy: {}",
            cause.unwrap_or("no cause was reported")
        ))),
    }
}

async fn probe(target: &Target, path: &str) -> Result<(), Failure> {
    let status = target.http_without_credentials()?.status(path).await?;
    if status != StatusCode::OK {
        return Err(Failure::Refused(format!(
            "the broker is not serving: {path} returned {status}; `tanda health` or the \
             broker's log shows the cause"
        )));
    }
    print_ok(target)
}

async fn wait_to_stop(target: &Target) -> Result<(), Failure> {
    let (api, mut is_announced) = (target.http_without_credentials()?, false);
    loop {
        match api.status("/stopz").await? {
            StatusCode::OK => return print_ok(target),
            StatusCode::SERVICE_UNAVAILABLE => {}
            status => {
                return Err(Failure::Refused(format!(
                    "/stopz returned {status}; check that the URL names a Tanda broker"
                )));
            }
        }
        if !std::mem::replace(&mut is_announced, true) {
            note("waiting for the other replicas of this node's groups, and for its turn");
        }
        sleep(STOP_POLL).await;
    }
}

fn print_ok(target: &Target) -> Result<(), Failure> {
    let document = json!({"status": "ok"});
    done(target.json, &document, "ok")
}
