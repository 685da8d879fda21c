//! The entries and variables for listeners.
//!
//! Tanda's other messaging protocols reach the same queues, so a restriction of the AMQP listener
//! applies to their listeners too.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use super::{RabbitMqEnvironment, entries::Entry, tls, translation::Translation};

/// The other messaging listeners, with their plain and TLS ports.
const OTHERS: [(&str, u16, u16); 3] = [
    ("fila", 5555, 5556),
    ("firemq", 5673, 5674),
    ("amaquet", 7272, 7273),
];
const HTTP: [&str; 2] = ["management.tcp", "management.listener"];
const LOOPBACK: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

/// Returns whether clients are asked for certificates.
pub(super) fn translate(to: &mut Translation<'_>, environment: &RabbitMqEnvironment) -> bool {
    let bind = to.value("bind").and_then(|it| it.parse().ok());
    let bind = bind.unwrap_or(LOOPBACK);
    node_address(to, environment, bind);
    // Any key below a prefix gives RabbitMQ that listener.
    let [amqps, https] =
        ["listeners.ssl", "management.ssl"].map(|it| to.entries.first(it).cloned());
    let has_http = HTTP.iter().any(|it| to.entries.first(it).is_some());
    messaging(to, "listeners.tcp", "", bind);
    messaging(to, "listeners.ssl", "_tls", bind);
    management(to, "management.ssl", "http_tls", (bind, 15671));
    for prefix in HTTP {
        management(to, prefix, "http", (bind, 15672));
    }
    if let Some(entry) = https.as_ref().filter(|_| !has_http) {
        // RabbitMQ then has no plain listener. Health checks need one on loopback.
        to.require(entry, "http", "127.0.0.1:15672");
    }
    if let Some(entry) = to.entries.take("proxy_protocol").filter(Entry::is_true)
        && to.value("proxy_protocol.trusted").is_none()
    {
        let why = "Tanda also needs its options proxy_protocol.listeners and .trusted";
        to.refuse(&entry, why);
    }
    let listed = tls::Listed {
        amqp: amqps.is_some(),
        http: https.is_some(),
    };
    let verifies_clients = tls::translate(to, listed);
    yield_ports(to);
    verifies_clients
}

/// The variables of the AMQP listener. As in RabbitMQ, the files win.
fn node_address(to: &mut Translation<'_>, environment: &RabbitMqEnvironment, bind: IpAddr) {
    let host = environment.entry("NODE_IP_ADDRESS");
    let port = environment.entry("NODE_PORT");
    if to.entries.first("listeners.tcp").is_some() {
        for entry in host.into_iter().chain(port) {
            to.warn(
                entry,
                "has no effect, because a file sets listeners.tcp; remove one of them",
            );
        }
        return;
    }
    let number = port.and_then(|entry| {
        let number = entry.value.parse::<u16>().ok();
        // Kubernetes puts a URL there if a service is named rabbitmq-node.
        if number.is_none() {
            to.warn(entry, "has no effect, because it is not a port; correct it");
        }
        number
    });
    let host = host.filter(|it| it.value != "auto");
    let Some(entry) = host.or_else(|| number.and(port)) else {
        return;
    };
    match host.map_or(Some(bind), |it| ip(&it.value)) {
        Some(host) => listen(to, entry, "", (host, number.unwrap_or(5672)).into(), bind),
        None => to.refuse(entry, "expected an IP address"),
    }
}

fn messaging(to: &mut Translation<'_>, prefix: &str, suffix: &str, bind: IpAddr) {
    let mut entries = to.entries.take_all(prefix).into_iter();
    let Some(entry) = entries.next() else { return };
    for other in entries {
        to.warn(
            &other,
            "has no effect: Tanda has one listener of this kind; remove it",
        );
    }
    if entry.value == "none" {
        for name in OTHERS.map(|it| it.0).into_iter().chain(["amqp"]) {
            to.require(&entry, &format!("no_{name}{suffix}"), "true");
        }
        if suffix.is_empty() {
            to.require(&entry, "no_http_upgrades", "true");
        }
        return;
    }
    let (host, port) = match entry.value.rsplit_once(':') {
        Some((host, port)) => (ip(host), port),
        None => (Some(bind), entry.value.as_str()),
    };
    let Some(address) = host.zip(port.parse::<u16>().ok()).map(SocketAddr::from) else {
        return to.refuse(&entry, "expected PORT or IP:PORT");
    };
    listen(to, &entry, suffix, address, bind);
}

fn listen(
    to: &mut Translation<'_>,
    entry: &Entry,
    suffix: &str,
    address: SocketAddr,
    bind: IpAddr,
) {
    to.require(entry, &format!("amqp{suffix}"), &address.to_string());
    // 0.0.0.0 leaves out IPv6.
    if bind.is_unspecified() && address.ip() != bind && address.ip() != Ipv6Addr::UNSPECIFIED {
        for (name, plain, tls) in OTHERS {
            let other = SocketAddr::new(address.ip(), if suffix.is_empty() { plain } else { tls });
            to.require(entry, &format!("{name}{suffix}"), &other.to_string());
        }
    }
    if bind.is_unspecified() && !address.ip().is_unspecified() {
        to.require(entry, "no_http_upgrades", "true");
    }
}

fn management(
    to: &mut Translation<'_>,
    prefix: &str,
    option: &str,
    (bind, default_port): (IpAddr, u16),
) {
    let [host, port] = ["ip", "port"].map(|it| to.entries.take(&format!("{prefix}.{it}")));
    let Some(entry) = host.as_ref().or(port.as_ref()).cloned() else {
        return;
    };
    let host = host.map_or(Some(bind), |it| ip(&it.value));
    let port = port.map_or(Some(default_port), |it| it.value.parse().ok());
    match host.zip(port).map(SocketAddr::from) {
        Some(address) => to.require(&entry, option, &address.to_string()),
        None => to.refuse(&entry, "expected an IP address and a port"),
    }
}

/// Closes each other listener whose default port RabbitMQ's settings give to AMQP or HTTP.
fn yield_ports(to: &mut Translation<'_>) {
    let has_tls = to.value("tls.certificate").is_some_and(|it| !it.is_empty());
    for option in ["amqp", "amqp_tls", "http", "http_tls"] {
        let value = to.layers.values.get(option).filter(|_| !to.is_own(option));
        let Some((Ok(address), source)) = value.map(|it| (it.0.parse::<SocketAddr>(), &it.1))
        else {
            continue;
        };
        let port = address.port();
        let entry = Entry::new(&format!("the port {port}"), String::new(), source);
        for (name, plain, tls) in OTHERS {
            let name = match port {
                _ if port == plain => name.to_owned(),
                _ if port == tls && has_tls => format!("{name}_tls"),
                _ => continue,
            };
            if !to.is_own(&name) && to.flag(&format!("no_{name}")).is_none() {
                to.require(&entry, &format!("no_{name}"), "true");
                let text = format!(
                    "goes to {option}, so the listener {name} is off; to use it, set Tanda's \
                     option {name} to another address"
                );
                to.warn(&entry, &text);
            }
        }
    }
}

fn ip(text: &str) -> Option<IpAddr> {
    match text.trim_matches(['[', ']']) {
        "localhost" => Some(LOOPBACK),
        text => text.parse().ok(),
    }
}
