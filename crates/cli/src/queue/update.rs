//! `tanda queue update`.

use clap::Args;
use serde_json::json;
use tanda_api::queue::Details;
use tanda_client::ErrorCode;

use super::{
    policies::PolicyArgs,
    scripts::{self, ScriptChangeArgs},
};
use crate::{
    failure::Failure,
    http_client::{decode, queue_path},
    output::Output,
    target::{Target, TargetArgs},
};

#[derive(Args, Debug)]
pub(crate) struct UpdateArgs {
    /// Queue name
    name: String,
    #[command(flatten)]
    scripts: ScriptChangeArgs,
    #[command(flatten)]
    policies: PolicyArgs,
    #[command(flatten)]
    target: TargetArgs,
}

pub(super) async fn run(args: UpdateArgs, before: TargetArgs) -> Result<(), Failure> {
    let name = args.name;
    if args.policies.is_empty() && args.scripts.is_empty() {
        let text = "nothing to change: pass at least one setting or script option; `tanda help \
             queue update` lists them";
        return Err(Failure::Usage(text.to_owned()));
    }
    let texts = args.scripts.texts();
    let changes = args.scripts.apply_to(args.policies.changes())?;
    let target = args.target.or(before);
    let admin = target.connect().await?.admin();
    if let Err(error) = admin.update_queue(&name, &changes).await {
        let action = format!("update queue {name:?}");
        if error.code() != Some(ErrorCode::Forbidden) && is_declared(&target, &name).await {
            return Err(Failure::Refused(format!(
                "cannot {action}: it was declared over AMQP or FireMQ, so change it with a \
                 policy; `tanda policy set --help` lists the options"
            )));
        }
        return Err(scripts::failed(action, &error, &target, texts).await);
    }
    let mut out = Output::new();
    if target.json {
        out.document(&json!({"name": name, "updated": true}))?;
    } else {
        out.line(format_args!("updated queue {name}"))?;
    }
    out.flush()
}

/// Whether AMQP or FireMQ declared the queue; false if the HTTP API does not say.
async fn is_declared(target: &Target, name: &str) -> bool {
    let details = async { decode::<Details>(&target.http()?.read(&queue_path(None, name)).await?) };
    // Only Fila queues come with a dead-letter queue.
    (details.await).is_ok_and(|it| it.dead_letter_queue.is_none() && it.parent.is_none())
}
