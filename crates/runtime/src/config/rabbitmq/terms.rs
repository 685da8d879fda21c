//! The settings of `advanced.config` and of Erlang's arguments.

use super::{
    entries::Entry,
    erlang::{self, Setting, SyntaxError, Term},
    translation::Translation,
};
use crate::{config::Source, credentials::GUEST};

const RABBIT: &str = "rabbit";
const MANAGEMENT: &str = "rabbitmq_management";
const DISPATCH: &str = "rabbitmq_web_dispatch";

/// Whether a value, given as its words and texts, restricts access or loads definitions.
type Restricts = fn(&[&str]) -> bool;

/// For the settings, or the values, that [`entries`] does not translate.
const RESTRICTIONS: [(&str, &str, Restricts); 20] = [
    (DISPATCH, "auth_backends", is_not_internal),
    (RABBIT, "auth_backends", is_not_internal),
    (RABBIT, "auth_mechanisms", |it| !it.contains(&"PLAIN")),
    (RABBIT, "credential_validator", is_set),
    (RABBIT, "default_pass", |_| true),
    (RABBIT, "default_permissions", |_| true),
    (RABBIT, "default_policies", is_set),
    (RABBIT, "default_user", |_| true),
    (RABBIT, "default_user_tags", |_| true),
    (RABBIT, "default_users", is_set),
    (RABBIT, "definitions", is_set),
    (RABBIT, "loopback_users", is_set),
    (RABBIT, "proxy_protocol", is_set),
    (RABBIT, "ssl_options", is_set),
    (RABBIT, "tcp_listeners", limits_addresses),
    (MANAGEMENT, "disable_basic_auth", is_set),
    (MANAGEMENT, "listener", |it| {
        has_address(it) || has(it, "ssl", "true")
    }),
    (MANAGEMENT, "restrictions", is_set),
    (MANAGEMENT, "ssl_config", is_set),
    (MANAGEMENT, "tcp_config", has_address),
];

const REMEDY: &str = "move it to rabbitmq.conf or to Tanda's options";

/// The settings that do not apply. Whether one restricts access can depend on the other entries.
#[derive(Default)]
pub(super) struct DroppedTerms(Vec<(Setting, Source)>);

impl DroppedTerms {
    /// Replaces entries by the settings that apply, and keeps the others. A later setting wins.
    /// A name or password applies only if `text` has it literally.
    pub(super) fn add(
        &mut self,
        to: &mut Translation<'_>,
        settings: Vec<Setting>,
        text: &str,
        from: &Source,
    ) {
        for setting in settings {
            let key = match setting.application.as_str() {
                RABBIT => Some(setting.key.as_str()),
                MANAGEMENT if setting.key == "load_definitions" => {
                    Some("management.load_definitions")
                }
                _ => None,
            };
            let found = key.and_then(|key| Some((key, entries(key, &setting.value, text)?)));
            let Some((key, entries)) = found else {
                self.0.push((setting, from.clone()));
                continue;
            };
            to.entries.take_all(key);
            for (key, value) in entries {
                to.entries.insert(Entry::new(&key, value, from));
            }
        }
    }

    /// Call this after all entries are translated.
    pub(super) fn report(self, to: &mut Translation<'_>) {
        for (setting, source) in self.0 {
            let name = format!("{}.{}", setting.application, setting.key);
            let entry = Entry::new(name.trim_end_matches('.'), String::new(), &source);
            if restricts(to, &setting) {
                let why = format!(
                    "Tanda does not read it from Erlang's syntax with this value, so {REMEDY}"
                );
                to.refuse(&entry, &why);
            } else if setting.application.starts_with(RABBIT) {
                to.warn(
                    &entry,
                    &format!("has no effect here; {REMEDY}, or remove it"),
                );
            } else {
                to.warn(
                    &entry,
                    "has no effect, because Tanda has no Erlang; remove it",
                );
            }
        }
    }
}

/// The lines of `rabbitmq.conf` that replace those at and below `key`. `None` if the setting does
/// not apply with this value.
fn entries(key: &str, value: &[Term], text: &str) -> Option<Vec<(String, String)>> {
    let line = |value: &str| vec![(key.to_owned(), value.to_owned())];
    let enabled = |name: &&str| (format!("{key}.{name}"), "true".to_owned());
    let leaves = Term::leaves(value);
    Some(match (key, leaves.as_slice()) {
        ("consumer_timeout", ["undefined" | "infinity"]) => line("0"),
        ("consumer_timeout", _) => line(&leaves.join(" ").replace('_', "")),
        ("load_definitions" | "management.load_definitions", ["none"]) => Vec::new(),
        ("load_definitions" | "management.load_definitions", _) => line(&leaves.join(" ")),
        ("default_user" | "default_pass" | "default_vhost", _) => line(literal(value, text)?),
        ("default_permissions", [".*", ".*", ".*"]) => Vec::new(),
        ("default_user_tags", tags) if tags.contains(&"administrator") => Vec::new(),
        // Files with a first user often repeat this default, which keeps guest local.
        ("loopback_users", names) if names.contains(&GUEST) => names.iter().map(enabled).collect(),
        _ => return None,
    })
}

/// A name or password that `text` has without escapes. The parser does not decode all of them, and
/// another password must not take the place of the intended one.
fn literal<'a>(value: &'a [Term], text: &str) -> Option<&'a str> {
    let is_quoted =
        |it: &str| text.contains(&format!("\"{it}\"")) || text.contains(&format!("\\\"{it}\\\""));
    match value {
        [Term::Text(it)] if !it.is_empty() && is_quoted(it) => Some(it),
        [Term::Word(it)] if erlang::is_name(it) && text.contains(it.as_str()) => Some(it),
        _ => None,
    }
}

/// Reports a text that cannot be parsed. It stops the start if it may restrict access.
pub(super) fn report_unreadable(
    to: &mut Translation<'_>,
    text: &str,
    source: &Source,
    error: SyntaxError,
) {
    let is_file = matches!(source, Source::File(_));
    let code = text
        .lines()
        .filter_map(|it| it.split(|it| is_file && it == '%').next());
    let mut words = code.flat_map(|it| it.split(|it: char| !it.is_alphanumeric() && it != '_'));
    let is_key = |word: &&str| RESTRICTIONS.iter().any(|it| it.1 == *word);
    let why = format!("Erlang's terms cannot be read, because {error}");
    match words.find(|it| is_key(it) || *it == "load_definitions") {
        Some(key) => to.refuse(&Entry::new(key, String::new(), source), &why),
        None => to.warnings.push(format!(
            "{source}: {why}; none of them applies until you correct that"
        )),
    }
}

fn restricts(to: &Translation<'_>, setting: &Setting) -> bool {
    const OAUTH: &str = "oauth.resource_server_id";
    let has_tokens = to.value(OAUTH).is_some();
    let value = Term::leaves(&setting.value);
    match (setting.application.as_str(), setting.key.as_str()) {
        // The term would shut out the tokens that `rabbitmq.conf` admits.
        (RABBIT | DISPATCH, "auth_backends") if has_tokens && !to.is_own(OAUTH) => true,
        (RABBIT, "ssl_listeners") => to.value("amqp_tls").is_some() && limits_addresses(&value),
        (RABBIT, "tcp_listen_options") => has_address(&value),
        ("rabbitmq_auth_backend_oauth2", _) => has_tokens,
        name => (RESTRICTIONS.iter()).any(|it| (it.0, it.1) == name && it.2(&value)),
    }
}

fn is_not_internal(backends: &[&str]) -> bool {
    backends != ["rabbit_auth_backend_internal"]
}

fn is_set(value: &[&str]) -> bool {
    !matches!(value, [] | ["false" | "none"])
}

/// Whether a list of listeners is empty, or has an address. The parts of an address that is written
/// as a tuple are small numbers.
fn limits_addresses(value: &[&str]) -> bool {
    let is_port = |it: &str| it.parse::<u16>().is_ok_and(|it| it > 255);
    value.is_empty() || value.iter().any(|it| !is_port(it) && !is_wildcard(it))
}

fn has_address(options: &[&str]) -> bool {
    options.contains(&"ip") && !has(options, "ip", "0.0.0.0") && !has(options, "ip", "::")
}

fn is_wildcard(address: &str) -> bool {
    ["auto", "0.0.0.0", "::", "0"].contains(&address)
}

fn has(options: &[&str], key: &str, value: &str) -> bool {
    options.windows(2).any(|it| it == [key, value])
}
