//! Translates RabbitMQ's files and variables into the lowest layer of options.
//!
//! An entry without an equivalent causes a warning. If it restricts access or loads definitions, it
//! causes an error, because the broker would otherwise start more open or emptier than intended.
//! No message has an entry's value.

mod entries;
mod env_file;
mod environment;
mod erlang;
mod limits;
mod listeners;
mod logins;
mod plugins;
mod terms;
mod tls;
mod translation;

pub use self::environment::RabbitMqEnvironment;
use self::{
    entries::{Entries, Entry},
    terms::DroppedTerms,
    translation::{NO_EQUIVALENT, Translation},
};
use super::{
    Source,
    load::{ConfigError, Layers},
};

/// Keys, with those below them, that have no equivalent and restrict access or load definitions.
const REFUSED: [&str; 11] = [
    "credential_validator",
    "default_permissions",
    "default_policies",
    "default_users",
    "definitions",
    "management.disable_basic_auth",
    "management.listener.ssl",
    "management.restrictions",
    "management.ssl.verify",
    "ssl_options.crl_check",
    "ssl_options.password",
];

/// RabbitMQ's configuration files, and what their translation needs to know of the host.
#[derive(Clone, Debug, Default)]
pub struct RabbitMqFiles {
    /// The path and text of each file. A later file overrides an earlier one.
    pub files: Vec<(String, String)>,
    /// The base of relative limits.
    pub memory_bytes: Option<u64>,
    /// RabbitMQ's image lets guest log in from other machines.
    pub is_in_image: bool,
}

impl RabbitMqFiles {
    /// Adds the options that `layers` lacks. Returns whether the files add to the first user, whom
    /// they have then checked again.
    pub(super) fn apply(
        &self,
        env: &[(String, String)],
        environment: &RabbitMqEnvironment,
        layers: &mut Layers,
        errors: &mut Vec<ConfigError>,
        warnings: &mut Vec<String>,
    ) -> bool {
        let mut translation = Translation {
            entries: Entries::default(),
            own: layers.keys(),
            layers,
            errors,
            warnings,
        };
        let dropped = self.read(&mut translation, env, environment);
        plugins::translate(&mut translation, environment);
        let context = logins::Context {
            env,
            is_in_image: self.is_in_image,
            definitions: definitions(&mut translation),
            verifies_clients: listeners::translate(&mut translation, environment),
        };
        let adds_to_user = logins::translate(&mut translation, &context);
        limits::translate(&mut translation, self.memory_bytes);
        for key in REFUSED {
            for entry in translation.entries.take_all(key) {
                if !entry.is_off() {
                    translation.refuse(&entry, "Tanda has no equivalent");
                }
            }
        }
        for entry in translation.entries.take_rest() {
            translation.warn(&entry, NO_EQUIVALENT);
        }
        dropped.report(&mut translation);
        environment.report(&mut translation, self.is_in_image);
        adds_to_user
    }

    /// Collects the entries. As in RabbitMQ, Erlang's arguments win over its terms in a file, and
    /// those over `key = value` lines.
    fn read(
        &self,
        to: &mut Translation<'_>,
        env: &[(String, String)],
        environment: &RabbitMqEnvironment,
    ) -> DroppedTerms {
        let mut texts = Vec::new();
        for file @ (path, text) in &self.files {
            if erlang::is_term_file(text) {
                texts.push((
                    text,
                    true,
                    Source::File(path.clone()),
                    erlang::file_settings(text),
                ));
            } else {
                to.entries.read(file, env, to.errors);
            }
        }
        for (Entry { value, source, .. }, is_whole) in environment.arguments() {
            texts.push((
                value,
                is_whole,
                source.clone(),
                erlang::argument_settings(value),
            ));
        }
        let mut dropped = DroppedTerms::default();
        for (text, is_whole, source, settings) in texts {
            // A password may lack the part that only a shell can tell.
            let literals = if is_whole { text.as_str() } else { "" };
            match settings {
                Ok(settings) => dropped.add(to, settings, literals, &source),
                Err(error) => terms::report_unreadable(to, text, &source, error),
            }
        }
        dropped
    }
}

/// Returns an entry that names definitions.
fn definitions(to: &mut Translation<'_>) -> Option<Entry> {
    let keys = [
        "definitions.local.path",
        "load_definitions",
        "management.load_definitions",
    ];
    let named = Vec::from_iter(keys.into_iter().filter_map(|key| to.entries.take(key)));
    for entry in &named {
        match named.first() {
            Some(first) if first.value != entry.value => to.refuse(entry, "Tanda loads one file"),
            Some(_) | None => to.require(entry, "load_definitions", &entry.value),
        }
    }
    if let Some(entry) = to.entries.take("definitions.import_backend")
        && !entry.value.contains("local")
    {
        to.refuse(&entry, "Tanda loads definitions only from a local file");
    }
    for key in ["definitions.skip_if_unchanged", "definitions.hashing"] {
        for entry in to.entries.take_all(key) {
            to.warn(
                &entry,
                "has no effect: every start loads the definitions; remove it",
            );
        }
    }
    named.into_iter().next()
}
