//! `tanda queue purge`.

use clap::Args;
use tanda_api::queue::{Details, Purged};

use crate::{
    confirm::ConfirmArgs,
    failure::Failure,
    http_client::{decode, queue_path},
    output::Output,
    table::counted,
    target::TargetArgs,
};

#[derive(Args, Debug)]
pub(crate) struct PurgeArgs {
    /// Queue or dead-letter queue name
    name: String,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    target: TargetArgs,
}

pub(super) async fn run(args: PurgeArgs, before: TargetArgs) -> Result<(), Failure> {
    let name = args.name;
    let mut target = args.target.or(before);
    let vhost = target.take_vhost();
    let api = target.http()?;
    let path = queue_path(vhost.as_deref(), &name);
    let details: Details = decode(&api.read(&path).await?)?;
    let messages = counted(details.counts.depth, "message");
    args.confirm.ask(
        &format!("purge queue {name:?}"),
        &format!("Permanently remove {messages} from queue {name:?}?"),
    )?;
    let response = api.post_empty(&format!("{path}/purge")).await?;
    let mut out = Output::new();
    if target.json {
        out.document(&response)?;
    } else {
        let Purged { purged } = decode(&response)?;
        out.line(format_args!(
            "removed {} from {name}",
            counted(purged, "message")
        ))?;
    }
    out.flush()
}
