//! `tanda queue update`.

use std::io::{self, IsTerminal};

use clap::Args;
use hyper::Method;
use serde_json::{Value, json};
use tanda_api::queue::Details;

use super::{
    Effective,
    effective::LIMITS,
    fila_settings,
    route::{Route, Sent},
};
use crate::{
    confirm::ConfirmArgs,
    failure::Failure,
    http_client::{HttpClient, decode},
    note::note,
    output::done,
    settings::{Given, QueueChange, Setting, SettingFlags, parse_name},
    target::TargetArgs,
    verb::Object,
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
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    settings: SettingFlags<QueueChange>,
    #[command(flatten)]
    target: TargetArgs,
}

pub(super) async fn run(args: UpdateArgs, before: TargetArgs) -> Result<(), Failure> {
    let (name, mut given, mut unset) = (args.name.as_str(), args.settings.load()?, args.unset);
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
    let mut target = args.target.or(before);
    let route = Route::choose(&mut target, name, fila_settings::changes(&given)).await?;
    if let Route::Http(it) = &route
        && LIMITS.iter().any(|it| given.contains_key(it))
    {
        confirm_losses(&it.api, &it.queue_path, &given, args.confirm).await?;
    }
    match route.send(Method::PATCH, &given).await? {
        Sent::Applied(settings) => Effective(decode(&settings)?).warn(&given),
        Sent::NameIsTaken => {
            return Err(Object {
                noun: "queue",
                name,
            }
            .taken());
        }
        Sent::UseFila(changes) => {
            if let Err(error) = target
                .connect()
                .await?
                .admin()
                .update_queue(name, &changes)
                .await
            {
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

/// Without a terminal this only warns, so that a script's success does not depend on the backlog.
async fn confirm_losses(
    api: &HttpClient,
    path: &str,
    changes: &Given,
    confirm: ConfirmArgs,
) -> Result<(), Failure> {
    let Some(current) = Effective::read(api, path).await? else {
        return Ok(());
    };
    let Details { name, counts, .. } = decode(&api.read(path).await?)?;
    let losses = current.losses(changes, &counts).join(", and ");
    if losses.is_empty() {
        return Ok(());
    }
    note(format_args!(
        "warning: with this update, queue {name:?} discards {losses}; no dead-letter target \
         receives them"
    ));
    if io::stdin().is_terminal() {
        confirm.ask(&format!("update queue {name:?}"), "Update the queue?")?;
    }
    Ok(())
}
