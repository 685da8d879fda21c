//! Listener addresses that are written as URLs or follow `bind`. The CLI also reads `TANDA_HTTP`
//! and similar variables, so one value must work for both.

use tanda_text::{Endpoint, redact_url};

use super::{
    Config, Kind, OPTIONS, Source,
    load::{ConfigError, Layers},
};

/// Each URL scheme with the option whose listener it names, and its default port if it has one.
const SCHEMES: [(&str, &str, Option<u16>); 8] = [
    ("fila", "fila", Some(5555)),
    ("amqp", "amqp", Some(5672)),
    ("amqps", "amqp_tls", Some(5671)),
    ("fire", "firemq", Some(5673)),
    ("fires", "firemq_tls", Some(5674)),
    ("amaquet", "amaquet", Some(7272)),
    ("http", "http", None),
    ("https", "http_tls", None),
];

/// The options whose variables the CLI reads too.
const SHARED: [&str; 5] = ["fila", "fila_tls", "http", "firemq", "amaquet"];

/// Moves the plaintext listeners that have no address of their own to the host of `bind`.
pub(super) fn follow_bind(config: &mut Config, layers: &mut Layers) {
    let (Some(host), Some((_, source))) = (config.bind, layers.values.get("bind").cloned()) else {
        return;
    };
    for (key, address) in [
        ("fila", &mut config.fila),
        ("amqp", &mut config.amqp),
        ("firemq", &mut config.firemq),
        ("amaquet", &mut config.amaquet),
        ("http", &mut config.http),
    ] {
        if !layers.values.contains_key(key) {
            address.set_ip(host);
            let value = (address.to_string(), source.clone());
            layers.values.insert(key.to_owned(), value);
        }
    }
}

/// Replaces each address that is a URL with `HOST:PORT`, under the option that its scheme names.
/// When a variable's URL names another listener, the value in `file` applies again.
pub(super) fn resolve_urls(
    layers: &mut Layers,
    file: &Layers,
    mistakes: &mut Vec<ConfigError>,
    warnings: &mut Vec<String>,
) {
    for spec in OPTIONS.iter().filter(|spec| spec.kind == Kind::Address) {
        let is_variable = matches!(layers.values.get(spec.key), Some((_, Source::Env(_))));
        warnings.extend(resolve_host_name(layers, file, spec.key));
        mistakes.extend(resolve_url(layers, spec.key, warnings).err());
        if is_variable
            && !layers.values.contains_key(spec.key)
            && let Some(value) = file.values.get(spec.key)
        {
            layers.values.insert(spec.key.to_owned(), value.clone());
            mistakes.extend(resolve_url(layers, spec.key, warnings).err());
        }
    }
}

/// A host name in a variable tells the CLI where to connect. It is not resolved, since it could
/// name a public interface: the listener keeps the file's address, or else listens on loopback.
fn resolve_host_name(layers: &mut Layers, file: &Layers, key: &str) -> Option<String> {
    let (text, source) = layers.values.get(key).cloned()?;
    let host = Endpoint::parse(&text).ok()?.host;
    let is_name = host.contains(char::is_alphabetic)
        && !host.contains(':')
        && !host.eq_ignore_ascii_case("localhost");
    if !is_name || !SHARED.contains(&key) || !matches!(source, Source::Env(_)) {
        return None;
    }
    let (option, address) = listener(key, &text, &source).ok()??;
    layers.values.remove(key);
    let outcome = if option == key && !file.values.contains_key(key) {
        let address = address.replacen(host, "127.0.0.1", 1);
        let outcome = format!("{key} listens on {address}");
        let value = (address, source.clone());
        layers.values.insert(key.to_owned(), value);
        outcome
    } else {
        format!("it does not set {option}")
    };
    Some(format!(
        "{source} has the host name {host:?}, which only the CLI uses: {outcome}; set {option} to \
         IP:PORT in the file or as a flag to choose the listener's address"
    ))
}

fn resolve_url(
    layers: &mut Layers,
    key: &str,
    warnings: &mut Vec<String>,
) -> Result<(), ConfigError> {
    let value = layers.values.get(key).cloned();
    let Some((url, source)) = value.filter(|(text, _)| text.contains(['/', '@'])) else {
        return Ok(());
    };
    layers.values.remove(key);
    let outcome = match listener(key, &url, &source) {
        Ok(Some((option, address))) => insert(layers, option, address, &source),
        Ok(None) => {
            warnings.push(format!(
                "{source} is a WebSocket URL, which only the CLI uses: the HTTP listener serves \
                 it, and it does not set {key}"
            ));
            Ok(())
        }
        Err(problem) => Err(problem),
    };
    outcome.map_err(|problem| ConfigError {
        source,
        problem: format!("{key} = {:?}: {problem}", redact_url(&url)),
    })
}

/// The option and address that a URL given for `key` sets; `None` for a WebSocket URL.
fn listener(key: &str, url: &str, source: &Source) -> Result<Option<(String, String)>, String> {
    let endpoint = Endpoint::parse(url).map_err(|error| error.to_string())?;
    // Only the environment is shared with the CLI, which uses the rest of a URL.
    let is_shared = matches!(source, Source::Env(_));
    let scheme = endpoint.scheme.as_deref().unwrap_or("tcp");
    if is_shared && key == "firemq" && matches!(scheme, "ws" | "wss") {
        return Ok(None);
    }
    if !is_shared && (endpoint.userinfo.is_some() || !endpoint.path.is_empty()) {
        return Err("a listener has no user, password or path; remove them".to_owned());
    }
    let fits = |option: &str| option == key || option.strip_suffix("_tls") == Some(key);
    let known = SCHEMES
        .iter()
        .find(|(name, option, _)| *name == scheme && fits(option));
    let (option, port) = match known {
        Some((_, option, port)) => (*option, *port),
        None if scheme == "tcp" => (key, None),
        None => {
            return Err(format!(
                "this listener does not serve {scheme}://; use IP:PORT"
            ));
        }
    };
    let port = endpoint.port.or(port).ok_or("the port is missing")?;
    Ok(Some((
        option.to_owned(),
        format!("{}:{port}", endpoint.host),
    )))
}

/// Sets an option unless it has a value, which is then the TLS listener's own setting.
fn insert(
    layers: &mut Layers,
    key: String,
    address: String,
    source: &Source,
) -> Result<(), String> {
    let port_of = |text: &str| Endpoint::parse(text).ok().and_then(|it| it.port);
    match layers.values.get(&key) {
        // The hosts may differ: the server listens on 0.0.0.0, and the CLI connects to a name.
        Some((own, _)) if port_of(own) == port_of(&address) => Ok(()),
        Some((_, other)) => Err(format!(
            "{other} sets {key} to another port; remove one of them"
        )),
        None => {
            layers.values.insert(key, (address, source.clone()));
            Ok(())
        }
    }
}
