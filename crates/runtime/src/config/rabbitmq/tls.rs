//! The entries for the certificate, and for the verification of clients.

use super::{entries::Entry, translation::Translation};

const PREFIXES: [&str; 2] = ["ssl_options", "management.ssl"];

/// The TLS listeners that RabbitMQ would open.
#[derive(Clone, Copy)]
pub(super) struct Listed {
    pub(super) amqp: bool,
    pub(super) http: bool,
}

/// Returns whether clients are asked for certificates.
pub(super) fn translate(to: &mut Translation<'_>, listed: Listed) -> bool {
    let file = |prefix| to.entries.first(&format!("{prefix}.certfile")).cloned();
    let file = PREFIXES.into_iter().find_map(file);
    // Tanda's own certificate opens every TLS listener.
    if let Some(entry) = file.filter(|_| !to.is_own("tls.certificate"))
        && !close_unlisted(to, &entry, listed)
    {
        for entry in PREFIXES.map(|it| to.entries.take_all(it)).concat() {
            to.warn(
                &entry,
                "has no effect without a TLS listener; add listeners.ssl.default",
            );
        }
        // Without a certificate, these would be errors.
        for option in ["tls.key", "tls.client_ca"] {
            to.layers.values.remove(option);
        }
        return false;
    }
    certificate(to);
    client_certificates(to)
}

/// Closes the TLS listeners that neither the files nor Tanda's options name. Returns false, and
/// changes nothing, if that would close them all.
fn close_unlisted(to: &mut Translation<'_>, certificate: &Entry, listed: Listed) -> bool {
    let has = |option: &str| to.value(option).is_some_and(|it| !it.is_empty());
    let proxied = to.value("proxy_protocol.listeners").unwrap_or_default();
    let is_open = |name: &&str| {
        let is_listed = if *name == "http_tls" {
            listed.http
        } else {
            listed.amqp
        };
        let is_named = has(name) || proxied.replace('-', "_").contains(name);
        to.flag(&format!("no_{name}"))
            .map_or(is_listed || is_named, |is_off| !is_off)
    };
    let all = [
        "fila_tls",
        "amqp_tls",
        "firemq_tls",
        "amaquet_tls",
        "http_tls",
    ];
    let (open, closed): (Vec<_>, Vec<_>) = all.into_iter().partition(is_open);
    // An address without a certificate is an error, even if its listener is disabled.
    if open.is_empty() && !has("amaquet_native_tls") && !all.into_iter().any(has) {
        return false;
    }
    for name in closed {
        to.require(certificate, &format!("no_{name}"), "true");
    }
    true
}

fn certificate(to: &mut Translation<'_>) {
    for (name, option) in [("certfile", "tls.certificate"), ("keyfile", "tls.key")] {
        let [amqp, http] = PREFIXES.map(|prefix| to.entries.take(&format!("{prefix}.{name}")));
        if let Some(entry) = amqp.as_ref().or(http.as_ref()) {
            to.require(entry, option, &entry.value);
        }
        if let Some((amqp, http)) = amqp.zip(http)
            && amqp.value != http.value
        {
            to.warn(
                &http,
                "has no effect: all listeners share one certificate; remove it",
            );
        }
    }
    for prefix in ["ssl_options.versions", "management.ssl.versions"] {
        let versions = to.entries.take_all(prefix);
        match versions.first() {
            Some(entry) if versions.iter().all(|it| it.value == "tlsv1.3") => {
                to.refuse(entry, "Tanda also accepts TLS 1.2");
            }
            Some(entry) => to.warn(
                entry,
                "has no effect: Tanda accepts TLS 1.2 and 1.3; remove it",
            ),
            None => {}
        }
    }
}

fn client_certificates(to: &mut Translation<'_>) -> bool {
    let [verify, ca, fails] = ["verify", "cacertfile", "fail_if_no_peer_cert"]
        .map(|name| to.entries.take(&format!("ssl_options.{name}")));
    let Some(verify) = verify.filter(|it| it.value != "verify_none") else {
        return false;
    };
    match &ca {
        Some(ca) => to.require(ca, "tls.client_ca", &ca.value),
        None if to.value("tls.client_ca").is_some() => {}
        None => to.refuse(&verify, "it needs ssl_options.cacertfile"),
    }
    // Erlang's default is true.
    let is_required = fails.is_none_or(|it| !it.is_false());
    let mode = if is_required { "required" } else { "optional" };
    to.require(&verify, "tls.client_auth", mode);
    if is_required {
        require_for_https(to, &verify, ca.as_ref());
    }
    true
}

/// All TLS listeners verify their clients in the same way.
fn require_for_https(to: &mut Translation<'_>, verify: &Entry, ca: Option<&Entry>) {
    let [https_verify, https_ca, fails] = ["verify", "cacertfile", "fail_if_no_peer_cert"]
        .map(|name| to.entries.take(&format!("management.ssl.{name}")));
    let verifies = https_verify.is_some_and(|it| it.value != "verify_none");
    if let Some((ca, https_ca)) = ca.zip(https_ca).filter(|_| verifies)
        && ca.value != https_ca.value
    {
        to.refuse(
            &https_ca,
            "all listeners trust the CAs of ssl_options.cacertfile",
        );
    }
    let is_meant = verifies && fails.is_none_or(|it| !it.is_false());
    let is_optional =
        (to.value("tls.client_auth")).is_some_and(|it| it.eq_ignore_ascii_case("optional"));
    if !is_meant && !is_optional && to.flag("no_http_tls") != Some(true) {
        to.warn(
            verify,
            "also applies to HTTPS, which locks out browsers without a client certificate; give \
             them one, or let a proxy with TLS pass them to the HTTP listener",
        );
    }
}
