//! `tanda queue delete`.

use clap::Args;
use serde_json::json;
use tanda_api::queue::Details;

use crate::{
    connect::{HttpClient, Target, decode, queue_path, segment},
    failure::Failure,
    input::ConfirmArgs,
    output::{deleted, would},
    text::counted,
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
    let details: Details = decode(&api.read(&queue_path(vhost.as_deref(), &name)).await?)?;
    if args.dry_run {
        return dry_run(&api, &details, target.json).await;
    }
    let vhost = &details.vhost;
    let mut contents = contents(&details);
    if args.confirm.is_interactive() {
        contents += &match dead_letter_queue(&api, &details).await {
            Ok(Some(it)) => describe_dead_letters(&it),
            Ok(None) => String::new(),
            // The permission to delete a queue does not include that to see its dead letters.
            Err(_) => ", and its dead-letter queue with an unknown number of jobs".to_owned(),
        };
    }
    args.confirm.ask(
        &format!("delete queue {name:?}"),
        &format!("Delete queue {name:?} of virtual host {vhost:?} with {contents}?"),
    )?;
    let path = format!("/api/queues/{}/{}", segment(vhost), segment(&name));
    api.delete(&path).await?;
    deleted(target.json, "queue", &name)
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
    queue.counts.depth + queue.counts.in_flight
}

/// Like "3 jobs and 1 schedule".
fn contents(queue: &Details) -> String {
    let jobs = counted(count(queue), "job");
    match queue.schedules {
        None | Some(0) => jobs,
        Some(count) => format!("{jobs} and {}", counted(count, "schedule")),
    }
}
