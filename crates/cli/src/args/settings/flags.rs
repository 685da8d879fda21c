//! A flag for each queue setting.

use std::{marker::PhantomData, path::PathBuf};

use clap::{
    Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches,
    builder::{PossibleValuesParser, TypedValueParser},
    value_parser,
};
use serde_json::Value;
use tanda_model::settings::{DefaultValue, QueueType, TENANT_HEADER};

use super::{Given, Setting, ValueType, value};
use crate::{
    args::throttle::{QueueThrottle, parse_queue_throttle},
    failure::Failure,
    help::first_sentence,
};

/// Other flags for the same settings.
const ALIASES: [(Setting, &str); 5] = [
    (Setting::QueueType, "type"),
    (Setting::Throttles, "throttle"),
    (Setting::RetryBackoff, "backoff"),
    (Setting::RetryInitial, "backoff-initial"),
    (Setting::RetryMax, "backoff-max"),
];

/// The settings that `-h` shows.
const COMMON: [Setting; 13] = [
    Setting::MessageTtl,
    Setting::MaxLength,
    Setting::PriorityHeader,
    Setting::VisibilityTimeout,
    Setting::MaxInFlightPerKey,
    Setting::Throttles,
    Setting::MaxAttempts,
    Setting::RetryInitial,
    Setting::RetryMax,
    Setting::Fairness,
    Setting::FairnessKey,
    Setting::OrderingKey,
    Setting::DedupWindow,
];

/// What the flags of a command apply to.
pub(crate) trait Scope {
    const IS_NEW_QUEUE: bool = false;
    const IS_POLICY: bool = false;
}

#[derive(Debug)]
pub(crate) enum NewQueue {}
#[derive(Debug)]
pub(crate) enum QueueChange {}
#[derive(Debug)]
pub(crate) enum PolicyKeys {}

impl Scope for NewQueue {
    const IS_NEW_QUEUE: bool = true;
}
impl Scope for QueueChange {}
impl Scope for PolicyKeys {
    const IS_POLICY: bool = true;
}

#[derive(Debug)]
pub(crate) struct SettingFlags<S> {
    values: Given,
    scripts: Vec<(Setting, PathBuf)>,
    throttles: Vec<QueueThrottle>,
    scope: PhantomData<S>,
}

impl<S: Scope> SettingFlags<S> {
    /// The given values, with the scripts read from their files.
    pub(crate) fn load(self) -> Result<Given, Failure> {
        let mut given = self.values;
        for (setting, path) in self.scripts {
            let failed = |it| Failure::io(format!("read the script in {}", path.display()), it);
            given.insert(
                setting,
                tanda_text::read_file(&path).map_err(failed)?.into(),
            );
        }
        if !self.throttles.is_empty() {
            let throttles = self.throttles.iter();
            let all: Value = throttles.map(value::of_throttle).collect();
            given.insert(Setting::Throttles, all);
        }
        Ok(given)
    }

    fn settings() -> impl Iterator<Item = Setting> {
        Setting::ALL
            .iter()
            .copied()
            .filter(|it| S::IS_NEW_QUEUE || !it.spec().is_fixed)
    }

    fn flag(setting: Setting) -> Arg {
        let (spec, is_policy) = (setting.spec(), S::IS_POLICY);
        let name = setting.shown_name();
        // The flag's value has a unit of its own.
        let long = name.trim_end_matches("-ms");
        let arg = Arg::new(spec.name)
            .long(long)
            .aliases((long != name).then_some(name))
            .visible_aliases(
                ALIASES
                    .iter()
                    .filter_map(|&(owner, alias)| (owner == setting).then_some(alias)),
            )
            .help_heading(spec.group)
            .help(first_sentence(spec.help))
            .long_help(Self::help(setting))
            .hide_short_help(!COMMON.contains(&setting))
            .value_parser(move |text: &str| match is_policy {
                true => value::parse(setting, text),
                false => value::of_queue(setting, text),
            });
        match spec.value_type {
            ValueType::Flag => arg
                .value_name("BOOL")
                .num_args(0..=1)
                .require_equals(true)
                .default_missing_value("true"),
            ValueType::Integer { .. } => arg.value_name("N"),
            ValueType::Limit { .. } => arg.value_name("N|unlimited").allow_negative_numbers(true),
            ValueType::Bytes => arg.value_name("SIZE"),
            ValueType::Duration { .. } => arg.value_name("DURATION"),
            ValueType::Text { .. } => arg.value_name("NAME"),
            ValueType::Header => arg.value_name("HEADER"),
            ValueType::Choice(words) => {
                let parser =
                    PossibleValuesParser::new(words).map(|it| Value::from(it.to_lowercase()));
                arg.value_name("VALUE").value_parser(parser)
            }
            ValueType::Queue => arg.value_name("QUEUE|true|false"),
            ValueType::Key { .. } => arg.value_name("PARTS"),
            ValueType::Throttles => arg
                .value_name("THROTTLE")
                .action(ArgAction::Append)
                .value_parser(parse_queue_throttle),
            ValueType::Script => arg.value_name("FILE").value_parser(value_parser!(PathBuf)),
        }
    }

    fn help(setting: Setting) -> String {
        let spec = setting.spec();
        let mut help = spec.help.trim_end_matches('.').to_owned();
        if let ValueType::Key { is_dedup } = spec.value_type {
            help += ". Comma-separated parts: header:NAME, attribute:NAME, fairness-key";
            help.extend(is_dedup.then_some(", idempotency-key, payload, headers"));
            help += "; any other single word names a header";
        } else if spec.value_type == ValueType::Throttles {
            help += ", like api=100/1s, or 'api=10/1s;key=fairness-key' for each value of a \
                     key, or 'tpm=9000/1m;counts=cost' for the sum of costs; may be repeated";
        }
        let default = match setting.default_in(QueueType::Fila) {
            _ if !S::IS_NEW_QUEUE => return help,
            DefaultValue::Unset | DefaultValue::Flag(false) => return help,
            DefaultValue::Flag(true) => "true".to_owned(),
            DefaultValue::Integer(number) => number.to_string(),
            DefaultValue::Text(text) | DefaultValue::Derived(text) => text.to_owned(),
            DefaultValue::Broker(option) => format!("the broker's {option}"),
        };
        format!("{help} [default: {default}]")
    }
}

impl<S: Scope> Args for SettingFlags<S> {
    fn augment_args(command: Command) -> Command {
        command.args(Self::settings().map(Self::flag))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl<S: Scope> FromArgMatches for SettingFlags<S> {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let (mut values, mut scripts, mut throttles) = (Given::new(), Vec::new(), Vec::new());
        for setting in Self::settings() {
            let id = setting.name();
            if setting.is_script() {
                scripts.extend(
                    matches
                        .get_one::<PathBuf>(id)
                        .map(|it| (setting, it.clone())),
                );
            } else if setting == Setting::Throttles {
                throttles.extend(
                    matches
                        .get_many::<QueueThrottle>(id)
                        .into_iter()
                        .flatten()
                        .cloned(),
                );
            } else if let Some(value) = matches.get_one::<Value>(id) {
                values.insert(setting, value.clone());
            }
        }
        Ok(Self {
            values,
            scripts,
            throttles,
            scope: PhantomData,
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|it| *self = it)
    }
}

/// Finds a setting by its name, its queue argument or one of its flags.
pub(crate) fn parse_name(text: &str) -> Result<Setting, String> {
    let name = text.trim().to_lowercase().replace('_', "-");
    let name = name.strip_prefix("x-").unwrap_or(&name);
    let alias = ALIASES
        .iter()
        .chain([&(Setting::FairnessKey, TENANT_HEADER)])
        .find_map(|&(setting, alias)| (alias == name).then_some(setting));
    let found = Setting::from_name(name).or_else(|| Setting::from_name(&format!("{name}-ms")));
    found.or(alias).ok_or_else(|| {
        let names = Setting::ALL.iter().map(|it| it.shown_name());
        let nearest = names.min_by_key(|it| strsim::levenshtein(it, name));
        format!(
            "there is no such setting; the most similar one is {}",
            nearest.unwrap_or_default()
        )
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn parsed<S: Scope>(flags: &str) -> Option<Value> {
        let command = SettingFlags::<S>::augment_args(Command::new("x").no_binary_name(true));
        let matches = command.try_get_matches_from(flags.split(' ')).ok()?;
        Some(json!(
            SettingFlags::<S>::from_arg_matches(&matches)
                .ok()?
                .load()
                .ok()?
        ))
    }

    #[test]
    fn a_flag_has_the_same_value_on_queues_and_policies() {
        for (flags, expected) in [
            ("--backoff fixed", json!({"retry-backoff": "fixed"})),
            ("--backoff-initial 2s", json!({"retry-initial-ms": 2_000})),
            ("--retry-max 1m", json!({"retry-max-ms": 60_000})),
            ("--message-ttl 0", json!({"message-ttl": 0})),
            (
                "--max-length-bytes 2KiB",
                json!({"max-length-bytes": 2_048}),
            ),
            ("--max-attempts unlimited", json!({"max-attempts": -1})),
            ("--delivery-limit -1", json!({"delivery-limit": -1})),
            ("--persist-all", json!({"persist-all": true})),
            ("--persist-all=false", json!({"persist-all": false})),
            (
                "--dead-letter-queue FALSE",
                json!({"dead-letter-queue": false}),
            ),
            ("--dead-letter-queue 1", json!({"dead-letter-queue": "1"})),
            ("--tenant-header header:a", json!({"fairness-key": "a"})),
            ("--tenant-header a", json!({"fairness-key": "a"})),
            ("--dedup-key payload", json!({"dedup-key": ["payload"]})),
            (
                "--ordering-key Header:A,fairness-key",
                json!({"ordering-key": ["header:A", "fairness-key"]}),
            ),
        ] {
            for parse in [
                parsed::<NewQueue>,
                parsed::<QueueChange>,
                parsed::<PolicyKeys>,
            ] {
                assert_eq!(parse(flags).as_ref(), Some(&expected), "{flags}");
            }
        }
    }

    #[test]
    fn zero_selects_the_brokers_default() {
        let flags = "visibility-timeout dedup-window max-attempts backoff-initial backoff-max \
                     reclaim-grace";
        for flag in flags.split(' ') {
            let default = json!({parse_name(flag).unwrap().name(): null});
            assert_eq!(parsed::<QueueChange>(&format!("--{flag} 0")), Some(default));
        }
    }

    #[test]
    fn wrong_values_and_fixed_settings_are_refused() {
        for flags in [
            "--type quorum",
            "--max-length x",
            "--max-attempts -2",
            "--expires 5",
            "--ordering-key header:a,b",
        ] {
            assert_eq!(parsed::<QueueChange>(flags), None, "{flags}");
            assert_eq!(parsed::<PolicyKeys>(flags), None, "{flags}");
        }
    }
}
