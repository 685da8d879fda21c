//! `tanda queue update`.

use clap::Args;
use hyper::Method;
use serde_json::{Value, json};
use tanda_api::queue::Details;

use super::warnings;
use crate::{
    args::settings::{QueueChange, Setting, SettingFlags, parse_name},
    connect::{Target, decode, queue_path},
    failure::Failure,
    input::ConfirmArgs,
    output::done,
    resources::losses::{self, Precheck},
};

#[derive(Args, Debug)]
pub(crate) struct UpdateArgs {
    /// Queue or dead-letter queue name
    name: String,
    /// Restore the defaults of these comma-separated settings; may be repeated
    #[arg(long, value_name = "SETTING", value_delimiter = ',', value_parser = parse_name)]
    unset: Vec<Setting>,
    /// The same as --unset on-enqueue
    #[arg(long, conflicts_with = "on-enqueue", hide_short_help = true)]
    remove_on_enqueue: bool,
    /// The same as --unset on-failure
    #[arg(long, conflicts_with = "on-failure", hide_short_help = true)]
    remove_on_failure: bool,
    /// Report the jobs that the queue would lose, and change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    settings: SettingFlags<QueueChange>,
}

pub(super) async fn run(args: UpdateArgs, mut target: Target) -> Result<(), Failure> {
    let name = args.name.as_str();
    let mut given = args.settings.load()?;
    let mut unset = args.unset;
    unset.extend(args.remove_on_enqueue.then_some(Setting::OnEnqueue));
    unset.extend(args.remove_on_failure.then_some(Setting::OnFailure));
    for setting in unset {
        if given
            .insert(setting, Value::Null)
            .is_some_and(|it| !it.is_null())
        {
            return Err(Failure::Usage(format!(
                "{} is both set and unset; remove one",
                setting.name()
            )));
        }
    }
    if given.is_empty() {
        let text = "nothing to change: pass a setting or --unset; `tanda help queue update` lists \
                    the settings";
        return Err(Failure::Usage(text.to_owned()));
    }
    let queue = queue_path(target.take_vhost().as_deref(), name);
    let (api, body) = (target.http()?, json!(given));
    let dry_run = format!("{queue}/settings/dry-run");
    if args.dry_run {
        let answer = api.ask(&dry_run, &body).await?;
        return losses::report(&answer, &[], target.json);
    }
    if given.contains_key(&Setting::FairnessKey)
        && let Ok(details) = api.read(&queue).await
    {
        losses::note_old_fairness_keys(decode::<Details>(&details)?.counts.depth);
    }
    let precheck = Precheck {
        api: &api,
        path: dry_run,
        body: &body,
        action: format!("update queue {name:?}"),
    };
    precheck.confirm(args.confirm).await?;
    let path = format!("{queue}/settings");
    let settings = api.call(Method::PATCH, &path, Some(&body)).await?;
    warnings::warn(&api, &given, decode(&settings)?).await;
    done(
        target.json,
        &json!({"name": name, "updated": true}),
        &format!("updated queue {name}"),
    )
}
