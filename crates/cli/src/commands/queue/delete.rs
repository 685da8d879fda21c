//! `tanda queue delete`.

use clap::Args;

use tanda_api::queue::Details;
use tanda_client::ErrorCode;

use crate::{
    connect::{Target, decode, queue_path, segment},
    failure::Failure,
    input::ConfirmArgs,
    output::deleted,
    text::counted,
};

#[derive(Args, Debug)]
pub(crate) struct DeleteArgs {
    /// Queue name
    name: String,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

pub(super) async fn run(args: DeleteArgs, mut target: Target) -> Result<(), Failure> {
    let name = args.name;
    let vhost = target.take_vhost();
    if vhost.is_some() || target.is_user() {
        return over_http(&target, vhost.as_deref(), &name, args.confirm).await;
    }
    let admin = target.admin().await?;
    let failed = |error| Failure::request(format!("delete queue {name:?}"), &error);
    let stats = admin.queue_stats(&name).await.map_err(failed)?;
    let messages = counted(stats.depth + stats.in_flight, "message");
    args.confirm.ask(
        &format!("delete queue {name:?}"),
        &format!("Delete queue {name:?} with {messages}, and its dead-letter queue?"),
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
    let vhost = vhost.map_or(details.vhost, str::to_owned);
    let messages = details.counts.depth + details.counts.in_flight;
    let messages = counted(messages, "message");
    confirm.ask(
        &format!("delete queue {name:?}"),
        &format!("Delete queue {name:?} of virtual host {vhost:?} with {messages}?"),
    )?;
    let path = format!("/api/queues/{}/{}", segment(&vhost), segment(name));
    api.delete(&path).await?;
    deleted(target.json, "queue", name)
}
