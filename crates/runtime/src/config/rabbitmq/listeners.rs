//! The entries for listeners and TLS.
//!
//! Tanda's other messaging protocols reach the same queues, so a restriction of the AMQP listener
//! applies to their listeners too.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use super::{entries::Entry, translation::Translation};

/// The other messaging listeners, with their plain and TLS ports.
const OTHERS: [(&str, u16, u16); 3] = [
    ("fila", 5555, 5556),
    ("firemq", 5673, 5674),
    ("amaquet", 7272, 7273),
];
const LOOPBACK: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

/// Returns whether clients are asked for certificates.
pub(super) fn translate(to: &mut Translation<'_>) -> bool {
    let bind = to.value("bind").and_then(|it| it.parse().ok());
    let bind = bind.unwrap_or(LOOPBACK);
    messaging(to, "listeners.tcp", "", bind);
    messaging(to, "listeners.ssl", "_tls", bind);
    let has_https = management(to, "management.ssl", "http_tls", (bind, 15671));
    let has_http = ["management.tcp", "management.listener"]
        .map(|prefix| management(to, prefix, "http", (bind, 15672)));
    if let (Some(entry), [None, None]) = (has_https, has_http) {
        // RabbitMQ then has no plain listener. Health checks need one on loopback.
        to.require(&entry, "http", "127.0.0.1:15672");
    }
    if let Some(entry) = to.entries.take("proxy_protocol").filter(Entry::is_true)
        && to.value("proxy_protocol.trusted").is_none()
    {
        let why = "Tanda also needs its options proxy_protocol.listeners and .trusted";
        to.refuse(&entry, why);
    }
    certificate(to);
    client_certificates(to)
}

fn messaging(to: &mut Translation<'_>, prefix: &str, suffix: &str, bind: IpAddr) {
    let mut entries = to.entries.take_all(prefix).into_iter();
    let Some(entry) = entries.next() else { return };
    for other in entries {
        to.warn(&other, "has no effect: Tanda has one listener of this kind");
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
    to.require(&entry, &format!("amqp{suffix}"), &address.to_string());
    if bind.is_unspecified() && !address.ip().is_unspecified() {
        for (name, plain, tls) in OTHERS {
            let other = SocketAddr::new(address.ip(), if suffix.is_empty() { plain } else { tls });
            to.require(&entry, &format!("{name}{suffix}"), &other.to_string());
        }
        to.require(&entry, "no_http_upgrades", "true");
    }
}

/// Returns one of the listener's entries, if it has any.
fn management(
    to: &mut Translation<'_>,
    prefix: &str,
    option: &str,
    (bind, default_port): (IpAddr, u16),
) -> Option<Entry> {
    let [host, port] = ["ip", "port"].map(|it| to.entries.take(&format!("{prefix}.{it}")));
    let entry = host.as_ref().or(port.as_ref())?.clone();
    let host = host.map_or(Some(bind), |it| ip(&it.value));
    let port = port.map_or(Some(default_port), |it| it.value.parse().ok());
    match host.zip(port).map(SocketAddr::from) {
        Some(address) => to.require(&entry, option, &address.to_string()),
        None => to.refuse(&entry, "expected an IP address and a port"),
    }
    Some(entry)
}

fn ip(text: &str) -> Option<IpAddr> {
    match text.trim_matches(['[', ']']) {
        "localhost" => Some(LOOPBACK),
        text => text.parse().ok(),
    }
}

fn certificate(to: &mut Translation<'_>) {
    for (name, option) in [("certfile", "tls.certificate"), ("keyfile", "tls.key")] {
        let [amqp, http] = ["ssl_options", "management.ssl"]
            .map(|prefix| to.entries.take(&format!("{prefix}.{name}")));
        if let Some(entry) = amqp.as_ref().or(http.as_ref()) {
            to.require(entry, option, &entry.value);
        }
        if let Some((amqp, http)) = amqp.zip(http)
            && amqp.value != http.value
        {
            to.warn(&http, "has no effect: all listeners share one certificate");
        }
    }
    for prefix in ["ssl_options.versions", "management.ssl.versions"] {
        let versions = to.entries.take_all(prefix);
        match versions.first() {
            Some(entry) if versions.iter().all(|it| it.value == "tlsv1.3") => {
                to.refuse(entry, "Tanda also accepts TLS 1.2");
            }
            Some(entry) => to.warn(entry, "has no effect: Tanda accepts TLS 1.2 and 1.3"),
            None => {}
        }
    }
}

fn client_certificates(to: &mut Translation<'_>) -> bool {
    let [verify, ca, is_required] = ["verify", "cacertfile", "fail_if_no_peer_cert"]
        .map(|name| to.entries.take(&format!("ssl_options.{name}")));
    let Some(verify) = verify.filter(|it| it.value != "verify_none") else {
        return false;
    };
    match ca {
        Some(ca) => to.require(&ca, "tls.client_ca", &ca.value),
        None if to.value("tls.client_ca").is_some() => {}
        None => to.refuse(&verify, "it needs ssl_options.cacertfile"),
    }
    let is_required = is_required.is_some_and(|it| !it.is_false());
    let mode = if is_required { "required" } else { "optional" };
    to.require(&verify, "tls.client_auth", mode);
    if is_required {
        // The HTTPS listener then requires a certificate too.
        to.entries.take("management.ssl.verify");
        to.entries.take("management.ssl.fail_if_no_peer_cert");
    }
    true
}
