//! `tanda queue delete`.

use clap::Args;
use hyper::Method;
use serde_json::json;
use tanda_api::queue::Details;

use crate::{
    connect::{HttpClient, Target, decode, queue_path, segment},
    failure::Failure,
    input::ConfirmArgs,
    output::{deleted, would},
    text::{counted, note},
};

#[derive(Args, Debug)]
pub(crate) struct DeleteArgs {
    /// Queue name
    name: String,
    /// Count the jobs and schedules, and delete nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

pub(super) async fn run(args: DeleteArgs, mut target: Target) -> Result<(), Failure> {
    let name = args.name;
    let vhost = target.take_vhost();
    let api = target.http()?;
    loop {
        let details: Details = decode(&api.read(&queue_path(vhost.as_deref(), &name)).await?)?;
        if args.dry_run {
            return dry_run(&api, &details, target.json).await;
        }
        let limits = confirm(args.confirm, &api, &details).await?;
        let path = format!(
            "/api/queues/{}/{}{limits}",
            segment(&details.vhost),
            segment(&name)
        );
        if api
            .call_unless("more_jobs", Method::DELETE, &path, None)
            .await?
            .is_some()
        {
            return deleted(target.json, "queue", &name);
        }
        note("more jobs have arrived, so nothing was deleted; --yes deletes any number");
    }
}

/// Returns the query that limits the deletion to the numbers in the question.
async fn confirm(
    confirm: ConfirmArgs,
    api: &HttpClient,
    details: &Details,
) -> Result<String, Failure> {
    let Details { name, vhost, .. } = details;
    let mut contents = contents(details);
    let mut limits = String::new();
    if confirm.is_interactive() {
        limits = format!("?if-jobs-at-most={}", count(details));
        match dead_letter_queue(api, details).await {
            Ok(Some(it)) => {
                contents += &describe_dead_letters(&it);
                limits += &format!("&if-dead-letters-at-most={}", count(&it));
            }
            Ok(None) => {}
            // The permission to delete a queue does not include that to see its dead letters.
            Err(_) => contents += ", and its dead-letter queue with an unknown number of jobs",
        }
    }
    confirm.ask(
        &format!("delete queue {name:?}"),
        &format!("Delete queue {name:?} of virtual host {vhost:?} with {contents}?"),
    )?;
    Ok(limits)
}

async fn dry_run(api: &HttpClient, details: &Details, is_json: bool) -> Result<(), Failure> {
    let name = details.name.as_str();
    if let Some(parent) = &details.parent {
        return Err(Failure::Refused(format!(
            "cannot delete queue {name:?}: it is the dead-letter queue of {parent:?}, and is \
             deleted with that queue"
        )));
    }
    let partner = dead_letter_queue(api, details).await?;
    let mut action = format!("delete queue {name} with {}", contents(details));
    action.extend(partner.as_ref().map(describe_dead_letters));
    let document = json!({
        "name": name,
        "deleted": false,
        "messages": count(details),
        "dead_letters": partner.as_ref().map_or(0, count),
        "schedules": details.schedules,
    });
    would(is_json, document, &action)
}

/// The automatic dead-letter queue, which is deleted with `queue`.
async fn dead_letter_queue(api: &HttpClient, queue: &Details) -> Result<Option<Details>, Failure> {
    let Some(name) = &queue.dead_letter_queue else {
        return Ok(None);
    };
    let found: Details = decode(&api.read(&queue_path(Some(&queue.vhost), name)).await?)?;
    Ok((found.parent.as_ref() == Some(&queue.name)).then_some(found))
}

fn describe_dead_letters(queue: &Details) -> String {
    format!(", and {} with {}", queue.name, counted(count(queue), "job"))
}

const fn count(queue: &Details) -> u64 {
    queue.counts.depth + queue.counts.in_flight + queue.counts.dead_letters_waiting
}

/// Like "3 jobs and 1 schedule".
fn contents(queue: &Details) -> String {
    let jobs = counted(count(queue), "job");
    match queue.schedules {
        None | Some(0) => jobs,
        Some(count) => format!("{jobs} and {}", counted(count, "schedule")),
    }
}
