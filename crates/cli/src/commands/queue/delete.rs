//! `tanda queue delete`.

use clap::Args;
use serde_json::json;
use tanda_api::queue::Details;

use crate::{
    connect::{HttpClient, Target, decode, queue_path, segment},
    failure::Failure,
    input::ConfirmArgs,
    output::{deleted, would},
    resources::dead_letters::DEAD_LETTER_SUFFIX,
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
    let (vhost, contents) = (&details.vhost, contents(&details));
    let has_partner = details.dead_letter_queue == Some(format!("{name}{DEAD_LETTER_SUFFIX}"));
    let partner = if has_partner {
        ", and its dead-letter queue"
    } else {
        ""
    };
    args.confirm.ask(
        &format!("delete queue {name:?}"),
        &format!("Delete queue {name:?} of virtual host {vhost:?} with {contents}{partner}?"),
    )?;
    let path = format!("/api/queues/{}/{}", segment(vhost), segment(&name));
    api.delete(&path).await?;
    deleted(target.json, "queue", &name)
}

async fn dry_run(api: &HttpClient, details: &Details, is_json: bool) -> Result<(), Failure> {
    let (name, vhost) = (details.name.as_str(), Some(details.vhost.as_str()));
    if let Some(parent) = &details.parent {
        return Err(Failure::Refused(format!(
            "cannot delete queue {name:?}: it is the dead-letter queue of {parent:?}, and is \
             deleted with that queue"
        )));
    }
    let mut action = format!("delete queue {name} with {}", contents(details));
    let mut dead_letters = 0;
    if let Some(partner) = &details.dead_letter_queue {
        let partner: Details = decode(&api.read(&queue_path(vhost, partner)).await?)?;
        if partner.parent.as_deref() == Some(name) {
            dead_letters = count(&partner);
            action += &format!(
                ", and {} with {}",
                partner.name,
                counted(dead_letters, "job")
            );
        }
    }
    let document = json!({
        "name": name,
        "deleted": false,
        "messages": count(details),
        "dead_letters": dead_letters,
        "schedules": details.schedules,
    });
    would(is_json, document, &action)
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
