//! What `create`, `update` and `set` do if an object exists or is missing.

use clap::Args;
use serde_json::json;

use crate::{failure::Failure, output::json_or_text, text::note};

#[derive(Args, Debug)]
pub(crate) struct Create<T: Args> {
    /// Succeed and change nothing if the object exists, whatever its settings
    #[arg(long)]
    pub(crate) if_absent: bool,
    #[command(flatten)]
    pub(crate) args: T,
}

impl<T: Args> Create<T> {
    pub(crate) const fn verb(&self) -> Verb {
        if self.if_absent {
            Verb::CreateIfAbsent
        } else {
            Verb::Create
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verb {
    Create,
    CreateIfAbsent,
    Update,
    /// Creates or replaces.
    Set,
}

/// The object of a command.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Object<'a> {
    /// The command that manages such objects, such as `vhost`.
    noun: &'a str,
    name: &'a str,
}

impl Verb {
    /// Whether the command must write the object. If not, its result has been printed.
    pub(crate) async fn proceeds(
        self,
        object: Object<'_>,
        exists: impl Future<Output = Result<bool, Failure>>,
        is_json: bool,
    ) -> Result<bool, Failure> {
        if self == Self::Set || exists.await? == (self == Self::Update) {
            return Ok(true);
        }
        match self {
            Self::Update => Err(object.missing()),
            Self::CreateIfAbsent => object.report_kept(is_json).map(|()| false),
            Self::Create | Self::Set => Err(object.taken()),
        }
    }
}

impl<'a> Object<'a> {
    pub(crate) const fn new(noun: &'a str, name: &'a str) -> Self {
        Self { noun, name }
    }

    pub(crate) fn missing(self) -> Failure {
        let Self { noun, name } = self;
        Failure::NotFound(format!(
            "{noun} {name:?} does not exist; `tanda {noun} list` shows all"
        ))
    }

    /// RabbitMQ's error format does not say which object is missing.
    pub(crate) fn name_if_missing(self, failure: Failure) -> Failure {
        if matches!(failure, Failure::NotFound(_)) {
            self.missing()
        } else {
            failure
        }
    }

    pub(crate) fn taken(self) -> Failure {
        let Self { noun, name } = self;
        let verb = if noun == "exchange" {
            "delete"
        } else {
            "update"
        };
        Failure::Refused(format!(
            "{noun} {name:?} exists already; pass --if-absent to keep it, or use \
             `tanda {noun} {verb}`"
        ))
    }

    /// The text goes to standard error, because the output of `key create` is read as a secret.
    pub(crate) fn report_kept(self, is_json: bool) -> Result<(), Failure> {
        let Self { noun, name } = self;
        json_or_text(is_json, &json!({"name": name, "created": false}), |_| {
            note(format_args!(
                "{noun} {name:?} exists already, and was not changed"
            ));
            Ok(())
        })
    }
}

#[cfg(test)]
mod tests {
    use clap::Command;

    use crate::{Cli, command_line::definition};

    /// The standard verbs that do not apply to a noun.
    const EXEMPT: [(&str, &str); 13] = [
        // The properties are fixed.
        ("exchange", "update"),
        // Clients create these. A consumer has no unique name.
        ("connection", "create update"),
        ("consumer", "create show update delete"),
        ("throttle", "create update delete"),
        // `send`, `queue peek` and `message cancel` do that.
        ("message", "create list update delete"),
        // `set` does both, so that an application can repeat it at every start.
        ("schedule", "create update"),
        // The first job creates a batch, and the broker forgets it.
        ("batch", "create update delete"),
        // These exist as long as their owner.
        ("quota", "create"),
        ("acl", "create list delete"),
        // A tenant is only a key of messages, and the broker keeps no list of them.
        ("tenant", "create update delete"),
        // These are not collections.
        ("cluster", "create list update delete"),
        ("repair", "create list update delete"),
        ("definitions", "create list show update delete"),
    ];

    fn has_flag(command: &Command, flag: &str) -> bool {
        command
            .get_arguments()
            .any(|it| it.get_long() == Some(flag))
    }

    #[test]
    fn every_noun_has_the_standard_verbs_and_their_flags() {
        let cli = definition::<Cli>();
        for noun in cli.get_subcommands().filter(|it| it.has_subcommands()) {
            let name = noun.get_name();
            let exempt = EXEMPT.iter().find(|it| it.0 == name).map_or("", |it| it.1);
            for (verb, flags) in [
                ("create", &["if-absent"][..]),
                ("list", &["filter", "sort", "reverse", "limit"]),
                ("show", &[]),
                ("update", &[]),
                ("delete", &[]),
            ] {
                let found = noun.get_subcommands().find(|it| it.get_name() == verb);
                assert_eq!(found.is_none(), exempt.contains(verb), "{name} {verb}");
                for flag in flags {
                    assert!(
                        found.is_none_or(|it| has_flag(it, flag)),
                        "{name} {verb} --{flag}"
                    );
                }
            }
        }
    }

    #[test]
    fn the_other_verbs_and_their_aliases_exist() {
        let cli = definition::<Cli>();
        for (noun, verbs) in [
            ("queue", "declare peek purge explain"),
            ("exchange", "declare bindings bind unbind send listen"),
            ("connection", "close=delete"),
            (
                "cluster",
                "status=show drain move rebalance remove finalize",
            ),
            ("config", "set"),
            ("throttle", "bucket"),
            ("key", "revoke=delete"),
            ("user", "set-password set-tags authenticate"),
            ("permission", "set clear=delete"),
            ("topic-permission", "set clear=delete"),
            ("policy", "set"),
            ("vhost", "add"),
            ("quota", "set=update"),
        ] {
            for verb in verbs.split(' ') {
                let (alias, name) = verb.split_once('=').unwrap_or((verb, verb));
                let found = cli.find_subcommand(noun).unwrap().find_subcommand(alias);
                assert_eq!(found.map(Command::get_name), Some(name), "{noun} {alias}");
            }
        }
    }
}
