//! `tanda queue delete`.

use clap::Args;
use serde_json::json;
use tanda_api::queue::Details;
use tanda_client::ErrorCode;

use crate::{
    connect::{Target, decode, queue_path, segment},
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
    if args.dry_run {
        return dry_run(&target, vhost.as_deref(), &name).await;
    }
    if vhost.is_some() || target.is_user() {
        return over_http(&target, vhost.as_deref(), &name, args.confirm).await;
    }
    let admin = target.admin().await?;
    let failed = |error| Failure::request(format!("delete queue {name:?}"), &error);
    let stats = admin.queue_stats(&name).await.map_err(failed)?;
    let messages = counted(stats.depth + stats.in_flight, "job");
    let schedules = schedules(
        read_details(&mut target, &name, args.confirm)
            .await
            .as_ref(),
    );
    args.confirm.ask(
        &format!("delete queue {name:?}"),
        &format!("Delete queue {name:?} with {messages}{schedules}, and its dead-letter queue?"),
    )?;
    match admin.delete_queue(&name).await {
        Ok(()) => deleted(target.json, "queue", &name),
        // Reading the statistics needed the same grant, so the API key is not the cause.
        Err(error) if error.code() == Some(ErrorCode::Forbidden) => Err(Failure::Refused(format!(
            "cannot delete queue {name:?}: it is exclusive to another connection, and is deleted \
             when that connection closes"
        ))),
        Err(error) => Err(failed(error)),
    }
}

async fn dry_run(target: &Target, vhost: Option<&str>, name: &str) -> Result<(), Failure> {
    let api = target.http()?;
    let details: Details = decode(&api.read(&queue_path(vhost, name)).await?)?;
    if let Some(parent) = &details.parent {
        return Err(Failure::Refused(format!(
            "cannot delete queue {name:?}: it is the dead-letter queue of {parent:?}, and is \
             deleted with that queue"
        )));
    }
    let count = |it: &Details| it.counts.depth + it.counts.in_flight;
    let (jobs, schedules) = (counted(count(&details), "job"), schedules(Some(&details)));
    let mut action = format!("delete queue {name} with {jobs}{schedules}");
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
        "messages": count(&details),
        "dead_letters": dead_letters,
        "schedules": details.schedules,
    });
    would(target.json, document, &action)
}

/// Fila's statistics lack the schedules. `None` without a question, or without the HTTP API.
async fn read_details(target: &mut Target, name: &str, confirm: ConfirmArgs) -> Option<Details> {
    if !confirm.is_interactive() {
        return None;
    }
    let (api, vhost) = target.http_if_available().await.ok()??;
    decode(&api.read(&queue_path(vhost.as_deref(), name)).await.ok()?).ok()
}

/// Continues the question after the messages.
fn schedules(details: Option<&Details>) -> String {
    match details.map(|it| it.schedules.unwrap_or(0)) {
        None => " and any schedules".to_owned(),
        Some(0) => String::new(),
        Some(count) => format!(" and {}", counted(count, "schedule")),
    }
}

/// Deletes through the HTTP API, which is needed for user logins and for virtual hosts that Fila
/// may not serve.
async fn over_http(
    target: &Target,
    vhost: Option<&str>,
    name: &str,
    confirm: ConfirmArgs,
) -> Result<(), Failure> {
    let api = target.http()?;
    let details: Details = decode(&api.read(&queue_path(vhost, name)).await?)?;
    let schedules = schedules(Some(&details));
    let vhost = vhost.map_or(details.vhost, str::to_owned);
    let messages = details.counts.depth + details.counts.in_flight;
    let messages = counted(messages, "job");
    confirm.ask(
        &format!("delete queue {name:?}"),
        &format!("Delete queue {name:?} of virtual host {vhost:?} with {messages}{schedules}?"),
    )?;
    let path = format!("/api/queues/{}/{}", segment(&vhost), segment(name));
    api.delete(&path).await?;
    deleted(target.json, "queue", name)
}
