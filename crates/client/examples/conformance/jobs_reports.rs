//! The commands that list, track and cancel named jobs.

use serde_json::{Value, json};
use tanda_client::jobs::{Definition, JobError, JobHandle, JobReport, JobState, Jobs};
use tanda_client::management::CancelOptions;

use crate::arguments::{Arguments, With};
use crate::emit;
use crate::failure::{Reply, done};
use crate::jobs::Client;
use crate::jobs_args::{AnyDefinition, JobArgs, with_definition};

pub(crate) async fn execute(client: &Client, op: &str, command: Arguments<'_>) -> Reply {
    let jobs = &client.jobs();
    let definition = client.definition(command.text("name"));
    if op == "list" {
        return with_definition!(definition?, it => list(jobs, it, command.text("state")).await);
    }
    if op == "handle_of" {
        let (key, tenant) = (command.text("idempotency_key"), command.text("tenant"));
        let handle = with_definition!(definition?, it => it.handle_of(key, tenant));
        return Ok(json!({ "handle": handle.to_string() }));
    }
    let handle = &command.text("handle").parse()?;
    let limit = command.duration("timeout_ms").unwrap_or_default();
    let of_state = |state| json!({ "state": name(state) });
    let reply = match op {
        "status" => jobs.status(handle).await.map(of_state),
        "wait" => jobs.wait(handle, limit).await.map(of_state),
        "inspect" => jobs.inspect(handle).await.map(to_suite),
        "watch" => watch(jobs, handle, command.text("watch")).await.map(done),
        "cancel" => cancel(jobs, handle, command)
            .await
            .map(|it| json!({ "cancelled": it })),
        _ => match definition {
            Ok(AnyDefinition::Typed(it)) => {
                jobs.result(handle, it, limit).await.map(|it| it.to_suite())
            }
            _ => jobs.result_as(handle, limit).await,
        }
        .map(|it| json!({ "result": it })),
    };
    match reply {
        Err(JobError::WaitTimeout(_)) => Ok(json!({ "timed_out": true })),
        reply => Ok(reply?),
    }
}

async fn list<A: JobArgs, R>(jobs: &Jobs, definition: Definition<A, R>, state: &str) -> Reply {
    let found = match state {
        "failed" => jobs.failed(definition, usize::MAX).await?,
        _ => jobs.waiting(definition, usize::MAX).await?,
    };
    let found = found.into_iter().map(|it| {
        let args = it.args.as_ref().map(A::to_suite);
        json!({ "id": it.id, "args": args, "tenant": it.tenant, "error": it.error })
    });
    Ok(json!({ "jobs": found.collect::<Value>() }))
}

async fn watch(jobs: &Jobs, handle: &JobHandle, name: &str) -> Result<(), JobError> {
    let mut reports = jobs.watch(handle);
    while let Some(report) = reports.next().await {
        emit(&json!({ "event": "report", "watch": name, "report": to_suite(report?) }));
    }
    Ok(())
}

async fn cancel(jobs: &Jobs, handle: &JobHandle, command: Arguments<'_>) -> Result<bool, JobError> {
    if command.flag("forget_key") {
        let options = CancelOptions::default().forget_key();
        let options = options.when(command.flag("force"), CancelOptions::force);
        jobs.cancel_with(handle, options).await
    } else if command.flag("force") {
        jobs.force_cancel(handle).await
    } else {
        jobs.cancel(handle).await
    }
}

fn to_suite(report: JobReport) -> Value {
    json!({
        "state": name(report.state),
        "progress": report.progress,
        "parts": report.parts.map(|it| json!({
            "total": it.total,
            "pending": it.pending,
            "completed": it.completed,
            "failed": it.failed,
            "removed": it.removed,
        })),
        "result": report.result,
        "error": report.error,
    })
}

fn name(state: JobState) -> String {
    format!("{state:?}").to_lowercase()
}
