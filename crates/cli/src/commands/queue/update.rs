//! `tanda queue update`.

use clap::Args;
use hyper::Method;
use serde_json::{Value, json};
use tanda_api::queue::Details;

use super::{
    fila_settings,
    route::{HttpRoute, Route, Sent},
};
use crate::{
    args::{
        settings::{Given, QueueChange, Setting, SettingFlags, parse_name},
        verb::Object,
    },
    connect::{Target, decode, queue_path},
    failure::Failure,
    input::ConfirmArgs,
    output::done,
    resources::{
        effective_settings::Effective,
        losses::{self, Precheck},
    },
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
    if args.dry_run {
        return dry_run(target, name, &given).await;
    }
    let route = Route::choose(&mut target, name, fila_settings::changes(&given)).await?;
    if let Route::Http(route) = &route {
        confirm_effects(route, name, &given, args.confirm).await?;
    }
    match route.send(Method::PATCH, &given).await? {
        Sent::Applied(settings) => Effective(decode(&settings)?).warn(&given),
        Sent::NameIsTaken => {
            return Err(Object::new("queue", name).taken());
        }
        Sent::UseFila(changes) => {
            if let Err(error) = target.admin().await?.update_queue(name, &changes).await {
                let action = format!("update queue {name:?}");
                return Err(fila_settings::failed(action, &error, &target, &given).await);
            }
        }
    }
    done(
        target.json,
        &json!({"name": name, "updated": true}),
        &format!("updated queue {name}"),
    )
}

async fn dry_run(mut target: Target, name: &str, given: &Given) -> Result<(), Failure> {
    let path = dry_run_path(&queue_path(target.take_vhost().as_deref(), name));
    let api = target.http()?;
    let answer = api
        .call_recent(Method::POST, &path, Some(&json!(given)))
        .await?;
    losses::report(&answer, &[], target.json)
}

fn dry_run_path(queue_path: &str) -> String {
    format!("{queue_path}/settings/dry-run")
}

async fn confirm_effects<T>(
    route: &HttpRoute<T>,
    name: &str,
    given: &Given,
    confirm: ConfirmArgs,
) -> Result<(), Failure> {
    if given.contains_key(&Setting::FairnessKey)
        && let Ok(details) = route.api.read(&route.queue_path).await
    {
        losses::note_old_fairness_keys(decode::<Details>(&details)?.counts.depth);
    }
    let precheck = Precheck {
        api: &route.api,
        path: dry_run_path(&route.queue_path),
        body: &json!(given),
        action: format!("update queue {name:?}"),
    };
    precheck.confirm(confirm).await.map(drop)
}
