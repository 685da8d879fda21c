//! `tanda queue create`.

use clap::Args;
use hyper::Method;
use serde_json::{Value, json};
use tanda_api::settings::Settings;

use super::warnings;
use crate::{
    args::{
        settings::{Given, NewQueue, Setting, SettingFlags},
        verb::{Create, Object},
    },
    connect::{Target, decode, queue_path},
    failure::Failure,
    output::done,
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
    let path = queue_path(target.take_vhost().as_deref(), name) + "/settings";
    let (api, body) = (target.http()?, json!(given));
    let created = api.call_unless("queue_exists", Method::POST, &path, Some(&body));
    let Some(queue) = created.await? else {
        let object = Object::new("queue", name);
        return if if_absent {
            object.report_kept(target.json)
        } else {
            Err(object.taken())
        };
    };
    let queue: Settings = decode(&queue)?;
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
    warnings::warn(&api, &given, queue).await;
    Ok(())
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

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        args: CreateArgs,
    }

    fn ordering(flags: &str) -> Result<(), &'static str> {
        let words = ["create", "q"].into_iter().chain(flags.split_whitespace());
        let given = Line::try_parse_from(words)
            .unwrap()
            .args
            .settings
            .load()
            .unwrap();
        check_ordering(&given)
    }

    #[test]
    fn flags_that_agree_are_accepted() {
        for flags in [
            "",
            "--ordering none",
            "--ordering queue",
            "--ordering-key header:a",
            "--ordering key --ordering-key header:a --missing-ordering-key unordered",
        ] {
            assert_eq!(ordering(flags), Ok(()), "{flags}");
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
