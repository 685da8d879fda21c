//! The enabled plugins.

use super::{
    RabbitMqEnvironment,
    entries::Entry,
    erlang::{self, Term},
    translation::Translation,
};
use crate::config::Source;

const BUILT_IN: [&str; 8] = [
    "amqp_client",
    "rabbitmq_auth_backend_oauth2",
    "rabbitmq_auth_mechanism_ssl",
    "rabbitmq_consistent_hash_exchange",
    "rabbitmq_delayed_message_exchange",
    "rabbitmq_management",
    "rabbitmq_management_agent",
    "rabbitmq_web_dispatch",
];

/// Call this before the listeners are translated.
pub(super) fn translate(to: &mut Translation<'_>, environment: &RabbitMqEnvironment) {
    let Some((plugins, source)) = read(to, environment) else {
        return;
    };
    let entry = |name: &str| Entry::new(&format!("the plugin {name}"), String::new(), &source);
    for name in plugins.iter().filter(|it| !BUILT_IN.contains(&it.as_str())) {
        match name.as_str() {
            "rabbitmq_trust_store" if to.entries.first("listeners.ssl").is_some() => {
                to.refuse(&entry(name), "Tanda accepts every certificate of its CAs");
            }
            "rabbitmq_prometheus" => to.warn(
                &entry(name),
                "has no port of its own; scrape /metrics of the HTTP listener, and remove the name",
            ),
            "ALL" => to.warnings.push(format!(
                "{source} enables all plugins, of which Tanda lacks most; name those that you need"
            )),
            _ => to.warn(
                &entry(name),
                "is missing in Tanda; check that no client needs it, and remove the name",
            ),
        }
    }
    if !plugins.iter().any(|it| serves_management(it)) && !to.is_own("http") {
        close_management(to, &entry("rabbitmq_management"));
    }
}

/// The variable wins over the file. `None` if neither has a list.
fn read(
    to: &mut Translation<'_>,
    environment: &RabbitMqEnvironment,
) -> Option<(Vec<String>, Source)> {
    if let Some((names, source)) = environment.value("ENABLED_PLUGINS") {
        let names = tanda_text::split_list(names).map(str::to_owned);
        return Some((names.collect(), source.clone()));
    }
    let (path, text) = environment.plugins_file.as_ref()?;
    let terms = erlang::list(text).inspect_err(|error| {
        let warning = format!("{path} has no effect, because {error}; correct it");
        to.warnings.push(warning);
    });
    let names = Vec::from_iter(Term::leaves(&terms.ok()?).into_iter().map(str::to_owned));
    Some((names, Source::File(path.clone())))
}

/// Whether the plugin is `rabbitmq_management` or depends on it.
fn serves_management(plugin: &str) -> bool {
    plugin.ends_with("_management") || ["ALL", "rabbitmq_top", "rabbitmq_tracing"].contains(&plugin)
}

/// RabbitMQ then has no HTTP listener. Health checks need one on loopback.
fn close_management(to: &mut Translation<'_>, plugin: &Entry) {
    to.require(plugin, "http", "127.0.0.1:15672");
    to.warn(
        plugin,
        "is not enabled, so HTTP serves only this machine or container; add the plugin, or set \
         Tanda's option http",
    );
    for prefix in ["management.listener", "management.ssl", "management.tcp"] {
        for entry in to.entries.take_all(prefix) {
            to.warn(
                &entry,
                "has no effect without the plugin rabbitmq_management; enable it",
            );
        }
    }
}
