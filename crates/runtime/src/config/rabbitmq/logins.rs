//! The entries for the first user, and for who may log in and how.

use super::{
    entries::Entry,
    translation::{NO_EQUIVALENT, Translation},
};
use crate::{
    config::{Kind, OPTIONS, default_user},
    credentials::GUEST,
};

const DEFAULT_USER: [(&str, &str); 3] = [
    ("default_user", default_user::USER),
    ("default_pass", default_user::PASS),
    ("default_vhost", default_user::VHOST),
];

/// Replaces `auth_backends` for the management API.
const HTTP_BACKENDS: &str = "http_dispatch.auth_backends";

/// The checks of tokens and of their provider that Tanda always makes.
const OAUTH_CHECKS: [&str; 3] = [
    "auth_oauth2.discovery.verify_https_endpoints",
    "auth_oauth2.discovery.verify_issuer",
    "auth_oauth2.require_exp",
];

pub(super) struct Context<'a> {
    pub(super) env: &'a [(String, String)],
    pub(super) is_in_image: bool,
    /// The entry that loads definitions. RabbitMQ then creates no default user, so the files do not
    /// mean guest's default login.
    pub(super) definitions: Option<Entry>,
    pub(super) verifies_clients: bool,
}

/// Returns whether an entry has added to the first user.
pub(super) fn translate(to: &mut Translation<'_>, context: &Context<'_>) -> bool {
    loopback_users(to, context);
    backends(to);
    mechanisms(to, context);
    let adds_to_user = first_user(to, context);
    if let Some(entry) = &context.definitions
        && !to.is_own("load_definitions")
    {
        skip_first_user(to, entry);
    }
    adds_to_user
}

fn skip_first_user(to: &mut Translation<'_>, definitions: &Entry) {
    if to.layers.default_user.is_some() {
        to.warn(
            definitions,
            "keeps RABBITMQ_DEFAULT_USER and default_user from creating a user, as in RabbitMQ; \
             the definitions must have that user",
        );
    }
    to.layers.default_user.get_or_insert_default().is_skipped = true;
}

fn loopback_users(to: &mut Translation<'_>, context: &Context<'_>) {
    let entries = to.entries.take_all("loopback_users");
    let Some(first) = entries.first() else { return };
    let name = |it: &'_ Entry| Some(it.key.split_once('.')?.1.to_owned());
    let local = entries.iter().filter(|it| !it.is_false());
    let mut names = Vec::from_iter(local.filter_map(name));
    let lifting = entries.iter().find(|it| match name(it) {
        Some(name) => name == GUEST && it.is_false(),
        None => it.value == "none",
    });
    if lifting.is_none() && !names.iter().any(|it| it == GUEST) {
        names.push(GUEST.to_owned());
    }
    to.require(first, "auth.loopback_users", &names.join(","));
    match lifting {
        Some(entry) if context.definitions.is_some() => to.warn(
            entry,
            "does not admit guest's default password, because the definitions may lack that \
             user; to admit it, set Tanda's option auth.guest",
        ),
        Some(entry) => {
            to.require(entry, "auth.guest", "true");
            let risk = "lets guest log in from other machines; outside of tests, use another user";
            to.warn(entry, risk);
        }
        None => {}
    }
}

/// The variables win, as in RabbitMQ's image.
fn first_user(to: &mut Translation<'_>, context: &Context<'_>) -> bool {
    let mut variables = context.env.to_vec();
    variables.retain(|it| !it.1.trim().is_empty());
    let mut used = None;
    for (key, variable) in DEFAULT_USER {
        let is_set = variables.iter().any(|it| it.0 == variable);
        if let Some(entry) = to.entries.take(key).filter(|_| !is_set) {
            if entry.value.starts_with("encrypted:") {
                to.refuse(&entry, "Tanda cannot decrypt it");
            }
            variables.push((variable.to_owned(), entry.value.clone()));
            used.get_or_insert(entry);
        }
    }
    let mut errors = Vec::new();
    let user = default_user::read(&variables, &mut errors, &mut Vec::new());
    let is_remote = (to.layers.default_user.as_ref()).is_some_and(|it| it.is_remote);
    match used.as_ref().zip(user) {
        Some((entry, _)) if !errors.is_empty() => {
            to.refuse(entry, "the first user needs a valid name and a password");
        }
        Some((_, mut user)) => {
            let local = to.value("auth.loopback_users").unwrap_or_default();
            let is_local = tanda_text::split_list(local).any(|it| it == user.name);
            let is_meant = context.is_in_image && context.definitions.is_none();
            user.is_remote &= is_remote || !is_local && (is_meant || user.name != GUEST);
            to.layers.default_user = Some(user);
        }
        None => {}
    }
    for entry in to.entries.take_all("default_permissions") {
        if entry.value != ".*" {
            to.refuse(&entry, "the first user gets all permissions");
        }
    }
    let tags = to.entries.take_all("default_user_tags");
    let is_administrator = |it: &Entry| it.key.ends_with(".administrator") && it.is_true();
    if let Some(entry) = tags.first().filter(|_| !tags.iter().any(is_administrator)) {
        to.refuse(entry, "the first user is an administrator");
    }
    used.is_some()
}

fn backends(to: &mut Translation<'_>) {
    let accepts_tokens = check_backends(to, "auth_backends");
    let http = to.entries.first(HTTP_BACKENDS).cloned();
    if check_backends(to, HTTP_BACKENDS) != accepts_tokens
        && let Some(entry) = http
    {
        to.refuse(&entry, "HTTP accepts the same logins as auth_backends");
    }
    if accepts_tokens {
        return oauth(to);
    }
    for entry in to.entries.take_all("auth_oauth2") {
        to.warn(
            &entry,
            "has no effect, because auth_backends lacks oauth2; add it there",
        );
    }
}

/// Returns whether the list with this key has OAuth 2.0.
fn check_backends(to: &mut Translation<'_>, key: &str) -> bool {
    let backends = to.entries.take_all(key);
    let is = |entry: &Entry, name| entry.value.trim_start_matches("rabbit_auth_backend_") == name;
    let has = |name| backends.iter().any(|it| is(it, name));
    for entry in &backends {
        let is_split = entry.key.ends_with(".authn") || entry.key.ends_with(".authz");
        if is_split && !backends.iter().all(|it| is(it, "internal")) {
            to.refuse(entry, "Tanda authorizes a login where it authenticates it");
        } else if !is(entry, "internal") && !is(entry, "oauth2") {
            to.refuse(entry, "Tanda has only its own users and OAuth 2.0");
        } else if !has("internal") {
            to.refuse(entry, "Tanda always accepts its own users");
        }
    }
    has("oauth2")
}

fn oauth(to: &mut Translation<'_>) {
    if let Some(entry) = to.entries.take("auth_oauth2.jwks_url") {
        to.require(&entry, "oauth.jwks_uri", &entry.value);
    }
    for spec in OPTIONS.iter().filter(|it| it.key.starts_with("oauth.")) {
        let key = spec.key.replacen("oauth", "auth_oauth2", 1);
        let entries = to.entries.take_all(&key);
        let has_names = matches!(spec.key, "oauth.signing_keys" | "oauth.scope_aliases");
        let item = |it: &Entry| match it.key.get(key.len() + 1..) {
            Some(name) if has_names => format!("{name}={}", it.value),
            Some(_) | None => it.value.clone(),
        };
        match entries.as_slice() {
            [] => {}
            // The other form of an alias has two lines, `N.alias` and `N.scope`.
            [entry, _, ..] if spec.kind != Kind::List || entry.key.ends_with(".alias") => {
                to.refuse(entry, &format!("set Tanda's option {}", spec.key));
            }
            [entry, ..] => {
                let items = Vec::from_iter(entries.iter().map(item));
                to.require(entry, spec.key, &items.join(","));
            }
        }
    }
    for entry in to.entries.take_all("auth_oauth2") {
        match OAUTH_CHECKS.contains(&entry.key.as_str()) {
            true if entry.is_true() => {}
            true => to.refuse(&entry, "Tanda always makes this check"),
            false if entry.is_off() => to.warn(&entry, NO_EQUIVALENT),
            false => to.refuse(&entry, "Tanda has no equivalent"),
        }
    }
}

fn mechanisms(to: &mut Translation<'_>, context: &Context<'_>) {
    let mechanisms = to.entries.take_all("auth_mechanisms");
    let has = |name| mechanisms.iter().any(|it| it.value == name);
    if let Some(entry) = mechanisms.first().filter(|_| !has("PLAIN")) {
        to.refuse(entry, "Tanda always accepts passwords");
    }
    for entry in &mechanisms {
        if !["PLAIN", "AMQPLAIN", "EXTERNAL"].contains(&entry.value.as_str()) {
            to.warn(
                entry,
                "has no effect: Tanda lacks this mechanism; remove it",
            );
        }
    }
    let mut name = to.entries.take("ssl_cert_login_from");
    let is_off = context.verifies_clients && !has("EXTERNAL");
    if let Some(entry) = name.take_if(|_| is_off) {
        to.warn(
            &entry,
            "has no effect, because auth_mechanisms lacks EXTERNAL; add it there",
        );
    }
    if let Some(entry) = name {
        to.require(&entry, "auth.certificate_name", &entry.value);
    }
    // These are RabbitMQ's defaults. Tanda's own choice of a name asks for such logins.
    let source = to.layers.values.get("tls.client_ca").map(|it| it.1.clone());
    if let Some(source) = source.filter(|_| context.verifies_clients) {
        let logins = (is_off && !to.is_own("auth.certificate_name"))
            .then_some(("auth.certificate_logins", "false"));
        for (key, value) in logins
            .into_iter()
            .chain([("auth.certificate_name", "distinguished_name")])
        {
            let value = (value.to_owned(), source.clone());
            to.layers.values.entry(key.to_owned()).or_insert(value);
        }
    }
}
