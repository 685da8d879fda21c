//! `tanda queue explain`.

use clap::Args;
use tanda_api::explain::{Explanation, Location};
use tanda_client::{MessageId, admin::ThrottleStats};

use super::sentences;
use crate::{
    failure::Failure,
    http_client::{decode, queue_path},
    output::Output,
    target::{Target, TargetArgs},
    timestamps,
};

/// Buckets requested per throttle: one more than are shown.
const BUCKETS: u32 = 4;

#[derive(Args, Debug)]
pub(crate) struct ExplainArgs {
    /// Queue or dead-letter queue name
    name: String,
    /// Message ID, as printed by `send`
    message: Option<MessageId>,
    #[command(flatten)]
    target: TargetArgs,
}

pub(super) async fn run(args: ExplainArgs, before: TargetArgs) -> Result<(), Failure> {
    let name = args.name;
    let mut target = args.target.or(before);
    let vhost = target.take_vhost();
    let query = args.message.map(|id| format!("?message={id}"));
    let queue = queue_path(vhost.as_deref(), &name);
    let path = format!("{queue}/explain{}", query.unwrap_or_default());
    let response = target.http()?.read(&path).await?;
    let explained: Explanation = decode(&response)?;
    let mut out = Output::new();
    if target.json {
        out.document(&response)?;
    } else {
        let throttles = match explained.counts.throttled {
            // Throttle statistics come from Fila, which has no user logins.
            1.. if args.message.is_none() && !target.is_user() => {
                throttles(&target, &explained).await?
            }
            _ => Vec::new(),
        };
        for sentence in sentences::of(&explained, &throttles, args.message, timestamps::now_ms()) {
            out.line(sentence)?;
        }
    }
    out.flush()?;
    match (args.message, explained.message) {
        (Some(id), Some(Location::Unknown)) => Err(Failure::NotFound(format!(
            "message {id} is not in queue {name:?}"
        ))),
        _ => Ok(()),
    }
}

/// The queue's throttles with their fullest buckets. Empty if the caller may read the queue but not
/// the throttles.
async fn throttles(
    target: &Target,
    explained: &Explanation,
) -> Result<Vec<ThrottleStats>, Failure> {
    let admin = target.connect().await?.admin();
    let mut throttles = Vec::new();
    for throttle in &explained.throttles {
        // Skip a throttle that has been removed in the meantime.
        if let Ok(stats) = admin.throttle_stats(&throttle.name, BUCKETS).await {
            throttles.push(stats);
        }
    }
    Ok(throttles)
}
