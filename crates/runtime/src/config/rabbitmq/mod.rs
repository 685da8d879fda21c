//! Translates RabbitMQ's configuration files into the lowest layer of options.
//!
//! An entry without an equivalent causes a warning. If it restricts access or loads definitions, it
//! causes an error, because the broker would otherwise start more open or emptier than intended.
//! No message has an entry's value.

mod entries;
mod limits;
mod listeners;
mod logins;
mod translation;

use self::{entries::Entries, translation::Translation};
use super::{
    Source,
    load::{ConfigError, Layers},
};

/// Keys, with those below them, that have no equivalent and restrict access or load definitions.
const REFUSED: [&str; 12] = [
    "auth_oauth2",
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

/// The terms of an Erlang file that can restrict access or load definitions.
const REFUSED_TERMS: [&str; 11] = [
    "auth_backends",
    "auth_mechanisms",
    "default_pass",
    "default_permissions",
    "default_user",
    "definitions",
    "listener",
    "listeners",
    "load_definitions",
    "ssl_options",
    "tcp_listeners",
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
        layers: &mut Layers,
        errors: &mut Vec<ConfigError>,
        warnings: &mut Vec<String>,
    ) -> bool {
        let mut entries = Entries::default();
        for file in &self.files {
            match erlang_terms(&file.1) {
                Some(terms) => check_erlang(&file.0, &terms, errors, warnings),
                None => entries.read(file, env, errors),
            }
        }
        let mut translation = Translation {
            entries,
            layers,
            errors,
            warnings,
        };
        let loads_definitions = definitions(&mut translation);
        let verifies_clients = listeners::translate(&mut translation);
        let context = logins::Context {
            env,
            is_in_image: self.is_in_image,
            loads_definitions,
            verifies_clients,
        };
        let adds_to_user = logins::translate(&mut translation, &context);
        limits::translate(&mut translation, self.memory_bytes);
        for key in REFUSED {
            for entry in translation.entries.take_all(key) {
                if !entry.is_false() && entry.value != "verify_none" {
                    translation.refuse(&entry, "Tanda has no equivalent");
                }
            }
        }
        for entry in translation.entries.take_rest() {
            translation.warn(&entry, "has no effect, because Tanda has no equivalent");
        }
        adds_to_user
    }
}

/// Returns whether the files name definitions.
fn definitions(to: &mut Translation<'_>) -> bool {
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
            to.warn(&entry, "has no effect: every start loads the definitions");
        }
    }
    !named.is_empty()
}

/// The text without comments and spaces, if it is a list of Erlang terms like `advanced.config`.
fn erlang_terms(text: &str) -> Option<String> {
    let code = text.lines().filter_map(|it| it.split('%').next());
    let terms: String = code.flat_map(str::split_whitespace).collect();
    terms.starts_with('[').then_some(terms)
}

fn check_erlang(
    path: &str,
    terms: &str,
    errors: &mut Vec<ConfigError>,
    warnings: &mut Vec<String>,
) {
    let has = |term: &&str| terms.contains(&format!("{{{term},"));
    let restricts_users = terms.contains("{loopback_users,[<<");
    let refused = REFUSED_TERMS.into_iter().find(has);
    if let Some(term) = refused.or_else(|| restricts_users.then_some("loopback_users")) {
        errors.push(ConfigError {
            source: Source::File(path.to_owned()),
            problem: format!(
                "Tanda reads no Erlang terms, and `{term}` can restrict access or load \
                 definitions; move it to rabbitmq.conf or to Tanda's options"
            ),
        });
    } else if terms != "[]." {
        warnings.push(format!(
            "{path} has no effect, because Tanda reads no Erlang terms"
        ));
    }
}
