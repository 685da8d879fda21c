//! `tanda queue create`.

use clap::Args;
use hyper::Method;
use serde_json::{Value, json};
use tanda_api::settings::Settings;
use tanda_client::{ErrorCode, admin::QueueSettings};

use super::{
    fila_settings,
    route::{Route, Sent},
};
use crate::{
    args::{
        settings::{Given, NewQueue, Setting, SettingFlags},
        verb::{Create, Object},
    },
    connect::{Target, decode},
    failure::Failure,
    output::done,
    resources::effective_settings::Effective,
};

#[derive(Args, Debug)]
#[command(
    after_help = "--help lists all settings, with their defaults.",
    after_long_help = "The defaults above are those of the type fila."
)]
pub(crate) struct CreateArgs {
    /// 1 to 255 bytes, no control characters, not ending in .dlq
    name: String,
    #[command(flatten)]
    settings: SettingFlags<NewQueue>,
}

pub(super) async fn run(command: Create<CreateArgs>, mut target: Target) -> Result<(), Failure> {
    let Create { if_absent, args } = command;
    let name = args.name.as_str();
    let mut given = args.settings.load()?;
    given.retain(|_, value| !value.is_null());
    check_ordering(&given).map_err(|text| Failure::Usage(text.to_owned()))?;
    let route = Route::choose(&mut target, name, fila_settings::creation(name, &given)).await?;
    let created = match route.send(Method::POST, &given).await? {
        Sent::Applied(settings) => Some(decode(&settings)?),
        Sent::NameIsTaken => None,
        Sent::UseFila(request) => over_fila(&target, name, &request, &given).await?,
    };
    let Some(queue) = created else {
        let object = Object::new("queue", name);
        return if if_absent {
            object.report_kept(target.json)
        } else {
            Err(object.taken())
        };
    };
    let mut sentence = format!("created queue {name}");
    sentence.extend(
        queue
            .dead_letter_queue
            .iter()
            .map(|it| format!(", with dead-letter queue {it}")),
    );
    let document =
        json!({"name": name, "id": queue.id, "dead_letter_queue": queue.dead_letter_queue});
    done(target.json, &document, &sentence)?;
    Effective(queue).warn(&given);
    Ok(())
}

/// `None` if the queue exists.
async fn over_fila(
    target: &Target,
    name: &str,
    request: &QueueSettings,
    given: &Given,
) -> Result<Option<Settings>, Failure> {
    let admin = target.admin().await?;
    match admin.create_queue(request).await {
        Ok(id) => Ok(Some(Settings {
            id,
            dead_letter_queue: Some(format!("{name}.dlq")),
            ..Settings::default()
        })),
        // The code also means that only the dead-letter queue's name is taken.
        Err(error)
            if error.code() == Some(ErrorCode::QueueAlreadyExists)
                && admin.queue_stats(name).await.is_ok() =>
        {
            Ok(None)
        }
        Err(error) => {
            Err(
                fila_settings::failed(format!("create queue {name:?}"), &error, target, given)
                    .await,
            )
        }
    }
}

fn check_ordering(given: &Given) -> Result<(), &'static str> {
    let ordering = given.get(&Setting::Ordering).and_then(Value::as_str);
    match (ordering, given.contains_key(&Setting::OrderingKey)) {
        (Some("key"), false) => {
            Err("--ordering key requires --ordering-key, like --ordering-key header:account")
        }
        (Some("none" | "queue"), true) => {
            Err("--ordering-key can only be used with --ordering key")
        }
        (_, false) if given.contains_key(&Setting::MissingOrderingKey) => {
            Err("--missing-ordering-key requires --ordering-key")
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use tanda_client::{PropertyKey, admin::Ordering};

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        args: CreateArgs,
    }

    fn ordering(flags: &str) -> Result<QueueSettings, &'static str> {
        let words = ["create", "q"].into_iter().chain(flags.split_whitespace());
        let given = Line::try_parse_from(words)
            .unwrap()
            .args
            .settings
            .load()
            .unwrap();
        check_ordering(&given).map(|()| fila_settings::creation("q", &given).unwrap())
    }

    #[test]
    fn ordering_flags_combine_into_one_value() {
        let key = || PropertyKey::header("a");
        let cases = [
            ("", Ordering::Unordered),
            ("--ordering none", Ordering::Unordered),
            ("--ordering queue", Ordering::WholeQueue),
            ("--ordering-key header:a", Ordering::ByKey(key())),
            (
                "--ordering key --ordering-key header:a --missing-ordering-key unordered",
                Ordering::ByKeyIfPresent(key()),
            ),
        ];
        for (flags, wanted) in cases {
            assert_eq!(
                ordering(flags),
                Ok(QueueSettings::new("q").ordering(wanted)),
                "{flags}"
            );
        }
    }

    #[test]
    fn flags_that_contradict_each_other_are_refused() {
        for flags in [
            "--ordering key",
            "--ordering queue --ordering-key header:a",
            "--ordering none --ordering-key header:a",
            "--missing-ordering-key reject",
            "--ordering queue --missing-ordering-key reject",
        ] {
            assert!(ordering(flags).is_err(), "{flags}");
        }
    }
}
