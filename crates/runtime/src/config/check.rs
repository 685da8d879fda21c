//! Checks for options that are valid on their own but conflict.

use std::net::{Ipv4Addr, SocketAddr};

use super::{Authenticate, ClientAuth, Config, cluster, setting::word};

/// An enabled listener.
#[derive(Clone, Debug)]
struct ListenerAddress {
    /// The option's key.
    name: String,
    tls: bool,
    addr: SocketAddr,
}

impl Config {
    /// Returns one message per conflict, with its fix.
    pub(super) fn contradictions(&self, changed_keys: &[&str]) -> Vec<String> {
        let mut problems = Vec::new();
        let listeners = self.listeners();
        problems.extend(listeners.iter().filter_map(|it| self.exposed(it)));
        problems.extend(same_address(&listeners, self.cluster_listen));
        problems.extend(cluster::contradictions(self));
        if listeners.is_empty() {
            let remedy = if self.tls_certificate.is_some() {
                "no_fila_tls, no_amqp_tls, no_firemq_tls, no_amaquet_tls and no_http_tls are set \
                 too; unset one of them"
            } else {
                "unset one of them, or set tls.certificate and tls.key to enable TLS listeners"
            };
            problems.push(format!(
                "no listener would be enabled: no_fila, no_amqp, no_firemq, no_amaquet and \
                 no_http are all set; {remedy}"
            ));
        }
        if self.ephemeral && self.set_keys.iter().any(|key| key == "data_dir") {
            problems.push(format!(
                "ephemeral uses a temporary directory, but data_dir is set to {:?}: remove one \
                 (data_dir may come from --data-dir, TANDA_DATA_DIR or the configuration file)",
                self.data_dir
            ));
        }
        problems.extend(self.incomplete_tls());
        problems.extend(self.incomplete_proxy_protocol(&listeners));
        problems.extend(self.contradicting_keys());
        problems.extend(super::oauth::contradictions(self, changed_keys));
        problems.extend(
            self.default_user
                .iter()
                .flat_map(|user| user.conflicts(self)),
        );
        if self.limits_max_message > self.limits_max_body {
            problems.push(format!(
                "limits.max_message ({}) is above limits.max_body ({}): such a message could never \
                 arrive",
                self.limits_max_message, self.limits_max_body
            ));
        }
        if self.limits_max_frame > self.limits_max_body {
            problems.push(format!(
                "limits.max_frame ({}) is above limits.max_body ({}): a single frame must fit \
                 in a request body",
                self.limits_max_frame, self.limits_max_body
            ));
        }
        problems.extend(self.unreachable_payloads());
        if self.queue_backoff_initial > self.queue_backoff_max {
            problems.push(format!(
                "queue.backoff_initial ({:?}) is above queue.backoff_max ({:?})",
                self.queue_backoff_initial, self.queue_backoff_max
            ));
        }
        problems
    }

    fn unreachable_payloads(&self) -> impl Iterator<Item = String> {
        let reservation = self.amaquet_payload_reservation;
        let native = self.amaquet_native.or(self.amaquet_native_tls);
        let native = native.map(|_| ("native_max_payload", self.amaquet_native_max_payload));
        let limits = [("max_payload", self.amaquet_max_payload)].into_iter();
        let too_large = limits.chain(native).filter(move |it| it.1 > reservation);
        too_large.map(move |(key, size)| {
            format!(
                "amaquet.limits.{key} ({size}) is above amaquet.limits.payload_reservation \
                 ({reservation}): such a payload could never be accepted"
            )
        })
    }

    /// The plaintext and the TLS listener of each protocol: its name, and its address unless it is
    /// disabled.
    pub fn listener_addresses(&self) -> [[(&'static str, Option<SocketAddr>); 2]; 6] {
        let host = self.bind.unwrap_or_else(|| Ipv4Addr::LOCALHOST.into());
        let plain = |name, is_off: bool, addr| (name, (!is_off).then_some(addr));
        // A certificate enables the TLS listeners on their default ports.
        let tls = |name, is_off: bool, addr: Option<SocketAddr>, port: u16| {
            let is_on = self.tls_certificate.is_some() && !is_off;
            (
                name,
                is_on.then(|| addr.unwrap_or_else(|| (host, port).into())),
            )
        };
        [
            [
                plain("fila", self.no_fila, self.fila),
                tls("fila tls", self.no_fila_tls, self.fila_tls, 5556),
            ],
            [
                plain("amqp", self.no_amqp, self.amqp),
                tls("amqp tls", self.no_amqp_tls, self.amqp_tls, 5671),
            ],
            [
                plain("firemq", self.no_firemq, self.firemq),
                tls("firemq tls", self.no_firemq_tls, self.firemq_tls, 5674),
            ],
            [
                plain("amaquet", self.no_amaquet, self.amaquet),
                tls("amaquet tls", self.no_amaquet_tls, self.amaquet_tls, 7273),
            ],
            [
                ("amaquet-native", self.amaquet_native),
                ("amaquet-native tls", self.amaquet_native_tls),
            ],
            [
                plain("http", self.no_http, self.http),
                tls("http tls", self.no_http_tls, self.http_tls, 15671),
            ],
        ]
    }

    /// The enabled listeners.
    fn listeners(&self) -> Vec<ListenerAddress> {
        let all = self.listener_addresses().into_iter();
        let all = all.flat_map(|[plain, tls]| [(plain, false), (tls, true)]);
        all.filter_map(|((name, addr), tls)| {
            let name = name.replace([' ', '-'], "_");
            addr.map(|addr| ListenerAddress { name, tls, addr })
        })
        .collect()
    }

    fn exposed(&self, listener: &ListenerAddress) -> Option<String> {
        let ListenerAddress { name, tls, addr } = listener;
        // Required client certificates count as authentication.
        let required = self.tls_client_auth == ClientAuth::Required;
        let certified = *tls && required && self.tls_client_ca.is_some();
        // These protocols require a login, and guest cannot log in remotely.
        let has_logins = name.starts_with("amqp") || name.starts_with("firemq");
        let logs_in = has_logins && self.is_guest_local_only();
        let is_authenticated = certified || logs_in || self.requires_api_keys();
        let is_proxied = self.is_proxied(name);
        let is_local = addr.ip().is_loopback() && !is_proxied;
        if is_local || self.allow_unauthenticated || is_authenticated {
            return None;
        }
        if is_proxied {
            return Some(format!(
                "{name} is in proxy_protocol.listeners, so other machines can reach it without \
                 authentication: set auth.enabled or auth.bootstrap_apikey, or pass \
                 --allow-unauthenticated"
            ));
        }
        Some(format!(
            "{name} = \"{addr}\" can be reached from other machines without authentication: \
             set auth.enabled or auth.bootstrap_apikey, use a loopback address, or pass \
             --allow-unauthenticated"
        ))
    }

    /// Whether the listener with this key accepts the PROXY protocol.
    #[must_use]
    pub fn is_proxied(&self, key: &str) -> bool {
        self.proxy_protocol_listeners
            .iter()
            .any(|it| word(it) == key)
    }

    fn incomplete_proxy_protocol(&self, listeners: &[ListenerAddress]) -> Vec<String> {
        let (named, trusted) = (&self.proxy_protocol_listeners, &self.proxy_protocol_trusted);
        let keys: Vec<_> = listeners.iter().map(|it| it.name.as_str()).collect();
        let unknown = named.iter().filter(|it| !keys.contains(&&*word(it)));
        let unknown = unknown.map(|name| {
            format!(
                "proxy_protocol.listeners names {name:?}, which is not an enabled listener for \
                 clients: choose from {}",
                keys.join(", ")
            )
        });
        let unpaired = (named.is_empty() != trusted.is_empty()).then(|| {
            "only one of proxy_protocol.listeners and proxy_protocol.trusted is set: name both the \
             listeners and the networks of their proxies"
                .to_owned()
        });
        unknown.chain(unpaired).collect()
    }

    /// Whether the default guest login is unusable from other machines.
    fn is_guest_local_only(&self) -> bool {
        let is_bound = self.auth_loopback_users.iter().any(|name| name == "guest");
        is_bound || self.auth_guest == Authenticate::False
    }

    /// Whether the configuration requires API keys, regardless of the data directory.
    pub(crate) fn requires_api_keys(&self) -> bool {
        match self.auth_enabled {
            Authenticate::True => true,
            Authenticate::False => false,
            Authenticate::Auto => {
                self.has_bootstrap_key()
                    || self.accepts_tokens()
                    || self.bind_requires_credentials()
            }
        }
    }

    /// Whether `bind` opens the broker to other machines, and so turns `auth.enabled = auto` on.
    pub fn bind_requires_credentials(&self) -> bool {
        let is_public = self.bind.is_some_and(|host| !host.is_loopback());
        is_public && !self.allow_unauthenticated && self.auth_enabled == Authenticate::Auto
    }

    pub(crate) const fn has_bootstrap_key(&self) -> bool {
        self.auth_bootstrap_apikey.is_some() || self.auth_bootstrap_apikey_file.is_some()
    }

    fn contradicting_keys(&self) -> Vec<String> {
        let mut problems = Vec::new();
        if self.auth_enabled == Authenticate::False && self.has_bootstrap_key() {
            problems.push(
                "a bootstrap key is set but auth.enabled is false: no client would need the key"
                    .to_owned(),
            );
        }
        if self.auth_bootstrap_apikey.is_some() && self.auth_bootstrap_apikey_file.is_some() {
            problems.push(
                "auth.bootstrap_apikey and auth.bootstrap_apikey_file are both set: remove one"
                    .to_owned(),
            );
        }
        problems
    }

    /// TLS options that are set without the options they require.
    fn incomplete_tls(&self) -> Vec<String> {
        let mut problems = Vec::new();
        let certificate = self.tls_certificate.is_some();
        let needs = [
            ("tls.key", self.tls_key.is_some()),
            ("tls.client_ca", self.tls_client_ca.is_some()),
            ("fila_tls", self.fila_tls.is_some()),
            ("amqp_tls", self.amqp_tls.is_some()),
            ("firemq_tls", self.firemq_tls.is_some()),
            ("amaquet_tls", self.amaquet_tls.is_some()),
            ("amaquet_native_tls", self.amaquet_native_tls.is_some()),
            ("http_tls", self.http_tls.is_some()),
        ];
        for (option, is_set) in needs {
            if is_set && !certificate {
                problems.push(format!("{option} is set but tls.certificate is not"));
            }
        }
        if certificate && self.tls_key.is_none() {
            problems.push("tls.certificate is set but tls.key is not".to_owned());
        }
        if certificate && !self.listeners().iter().any(|listener| listener.tls) {
            problems.push(
                "tls.certificate is set but no listener uses it: remove no_fila_tls, \
                 no_amqp_tls, no_firemq_tls, no_amaquet_tls or no_http_tls"
                    .to_owned(),
            );
        }
        problems
    }
}

fn same_address(listeners: &[ListenerAddress], cluster: Option<SocketAddr>) -> Vec<String> {
    let cluster = cluster.map(|addr| ListenerAddress {
        name: "cluster.listen".to_owned(),
        tls: true,
        addr,
    });
    let listeners: Vec<_> = listeners.iter().chain(&cluster).collect();
    let mut problems = Vec::new();
    for (index, listener) in listeners.iter().enumerate() {
        let others = listeners.iter().skip(index + 1);
        let same = others.filter(|other| other.addr == listener.addr && listener.addr.port() != 0);
        problems.extend(same.map(|other| {
            let (name, other, addr) = (&listener.name, &other.name, listener.addr);
            format!("{name} and {other} are both {addr}: give one of them another port")
        }));
    }
    problems
}
