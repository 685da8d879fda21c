//! `tanda batch close`.

use std::{fs, path::PathBuf};

use clap::{Args, builder::NonEmptyStringValueParser};
use serde_json::json;
use tanda_api::{
    job_batch::{CloseJobBatch, FinalJobSpec, JobBatchChange, JobBatchState},
    message::Encoding,
};

use super::Subject;
use crate::{
    connect::decode,
    failure::Failure,
    input::messages::parse_header,
    output::done,
    resources::{effective_settings::Effective, job_batches::JobBatches},
    text::counted,
};

#[derive(Args, Debug)]
#[command(after_help = "\
Close a batch only after the broker has confirmed all its jobs. A repeated close changes nothing.

Example: tanda batch close pages doc-7 --tenant acme --then assemble '{\"doc\": 7}'")]
pub(crate) struct CloseArgs {
    #[command(flatten)]
    pub(super) subject: Subject,
    /// The final job's payload [default: empty]
    #[arg(value_name = "JOB", requires = "then")]
    payload: Option<String>,
    /// Store a final job in this queue once all jobs have completed
    #[arg(long, value_name = "QUEUE", value_parser = NonEmptyStringValueParser::new())]
    then: Option<String>,
    /// Use the contents of a file as the payload
    #[arg(
        long,
        value_name = "PATH",
        requires = "then",
        conflicts_with = "payload"
    )]
    file: Option<PathBuf>,
    /// Add a header to the final job; may be repeated
    #[arg(long, value_name = "NAME=VALUE", requires = "then", value_parser = parse_header)]
    header: Vec<(String, String)>,
    /// The payload's MIME type, such as application/json
    #[arg(long, value_name = "TYPE", requires = "then")]
    content_type: Option<String>,
    /// Store the final job even if jobs have failed or were removed
    #[arg(long, requires = "then")]
    always: bool,
    /// If the batch is unknown, create it without jobs, so that it finishes at once
    #[arg(long)]
    allow_empty: bool,
}

pub(super) async fn run(
    batches: &JobBatches<'_>,
    args: &CloseArgs,
    is_json: bool,
) -> Result<(), Failure> {
    let payload = match &args.file {
        Some(path) => {
            fs::read(path).map_err(|it| Failure::io(format!("read {}", path.display()), it))?
        }
        None => args.payload.clone().unwrap_or_default().into_bytes(),
    };
    let body = CloseJobBatch {
        then: args.then.clone().map(|queue| FinalJobSpec {
            queue,
            payload: data_encoding::BASE64.encode(&payload),
            payload_encoding: Some(Encoding::Base64),
            headers: args.header.iter().cloned().collect(),
            content_type: args.content_type.clone(),
            only_if_completed: !args.always,
        }),
        allow_empty: args.allow_empty,
        ..CloseJobBatch::default()
    };
    let Subject { queue, name, .. } = &args.subject;
    let response = batches.close(name, &json!(body)).await?;
    let JobBatchChange { batch, changed } = decode(&response)?;
    let sentence = if changed && batch.state == JobBatchState::Failed {
        format!("closed batch {name} of {queue}, which has failed because a job has not completed")
    } else if changed {
        let jobs = counted(batch.pending, "pending job");
        format!("closed batch {name} of {queue}, with {jobs}")
    } else {
        let state = batch.state;
        format!("changed nothing, because batch {name} of {queue} is already {state}")
    };
    done(is_json, &response, &sentence)?;
    // A publisher may lack the permission to read the settings.
    if let Ok(settings) = Effective::read(batches.api, &batches.queue_path).await {
        settings.note_warnings();
    }
    Ok(())
}
