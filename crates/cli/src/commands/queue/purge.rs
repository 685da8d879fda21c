//! `tanda queue purge`.

use clap::Args;
use serde_json::json;
use tanda_api::queue::{Details, Purged};

use crate::{
    connect::{Target, decode, queue_path, segment},
    failure::Failure,
    input::ConfirmArgs,
    output::{json_or_text, would},
    text::counted,
};

#[derive(Args, Debug)]
pub(crate) struct PurgeArgs {
    /// Queue or dead-letter queue name
    name: String,
    /// Also forget the jobs' deduplication keys, so that they can be sent again
    #[arg(long)]
    forget_key: bool,
    /// Count the jobs, and remove none
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

pub(super) async fn run(args: PurgeArgs, mut target: Target) -> Result<(), Failure> {
    let name = args.name;
    let vhost = target.take_vhost();
    let api = target.http()?;
    let path = queue_path(vhost.as_deref(), &name);
    let details: Details = decode(&api.read(&path).await?)?;
    if args.dry_run {
        let purged = details.counts.depth;
        let action = format!("remove {} from {name}", counted(purged, "job"));
        return would(target.json, json!({ "purged": purged }), &action);
    }
    args.confirm
        .ask(&format!("purge queue {name:?}"), &prompt(&name, &details))?;
    let mut path = format!("{path}/purge?forget_key={}", args.forget_key);
    if let Some(tail) = details.tail.filter(|_| args.confirm.is_interactive()) {
        path.push_str(&format!("&before={}", segment(&tail)));
    }
    let response = api.post_empty(&path).await?;
    json_or_text(target.json, &response, |out| {
        let Purged { purged } = decode(&response)?;
        out.line(format_args!(
            "removed {} from {name}",
            counted(purged, "job")
        ))
    })
}

fn prompt(name: &str, details: &Details) -> String {
    // A response without a depth also decodes to 0, so 0 does not mean that nothing is removed.
    let messages = match details.counts.depth {
        0 => "all waiting jobs".to_owned(),
        depth => counted(depth, "job"),
    };
    format!("Permanently remove {messages} from queue {name:?}?")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_prompt_gives_a_count_only_if_the_broker_reported_one() {
        for (counts, messages) in [
            (json!({"depth": 3}), "3 jobs"),
            (json!({}), "all waiting jobs"),
        ] {
            let details = decode(&json!({ "counts": counts })).unwrap();
            let expected = format!("Permanently remove {messages} from queue \"q\"?");
            assert_eq!(prompt("q", &details), expected);
        }
    }
}
