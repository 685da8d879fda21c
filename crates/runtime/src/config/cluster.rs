//! Checks of the `cluster.*` options, and the addresses that follow from them.

use std::net::{IpAddr, SocketAddr};

use tanda_text::{Endpoint, redact_url};

use super::{Config, options::is_default, setting::Setting};

/// The longest name in DNS.
const HOST_BYTES_MAX: usize = 253;
/// The longest value of a Kubernetes label.
const ZONE_BYTES_MAX: usize = 63;

/// The address of a node's cluster listener, as other nodes dial it.
#[derive(Debug)]
pub struct PeerAddress {
    /// In lower case; an IPv6 address has brackets.
    pub host: String,
    /// The advertised port, or else the bound one.
    pub port: u16,
}

impl Config {
    /// The address that other nodes dial, given the one that the cluster listener is bound to.
    pub fn cluster_address(&self, bound: SocketAddr) -> PeerAddress {
        let (host, port) =
            parse(&self.cluster_advertise).unwrap_or_else(|_empty| (host_of(bound.ip()), None));
        let port = port.unwrap_or_else(|| bound.port());
        PeerAddress { host, port }
    }

    /// The distinct addresses in `cluster.join`. It may list `own`, so that all nodes can share it.
    pub fn cluster_peers(&self, own: &str) -> Vec<String> {
        let parsed = self.cluster_join.iter().filter_map(|it| parse(it).ok());
        let peers = parsed.filter_map(|(host, port)| Some(format!("{host}:{}", port?)));
        let mut peers: Vec<_> = peers.filter(|peer| peer != own).collect();
        peers.sort();
        peers.dedup();
        peers
    }
}

/// Returns one message per conflict, with its fix.
pub(super) fn contradictions(config: &Config) -> Vec<String> {
    let Some(listen) = config.cluster_listen else {
        return without_listener(config);
    };
    let mut problems = Vec::new();
    if config.cluster_secret_file.is_none() {
        problems.push(
            "cluster.listen is set but cluster.secret_file is not: give every node a file with \
             the same secret, such as the output of `openssl rand -hex 32`"
                .to_owned(),
        );
    }
    let advertise = &config.cluster_advertise;
    if advertise.is_empty() && listen.ip().is_unspecified() {
        problems.push(format!(
            "cluster.listen = \"{listen}\" is a wildcard address, which other nodes cannot dial: \
             set cluster.advertise to this node's host name or IP address"
        ));
    }
    if let (false, Err(problem)) = (advertise.is_empty(), parse(advertise)) {
        let shown = redact_url(advertise);
        problems.push(format!("cluster.advertise = {shown:?}: {problem}"));
    }
    let zone = &config.cluster_zone;
    let is_allowed = |it: char| it.is_ascii_alphanumeric() || "._-".contains(it);
    if zone.len() > ZONE_BYTES_MAX || !zone.chars().all(is_allowed) {
        problems.push(format!(
            "cluster.zone = {zone:?}: use at most {ZONE_BYTES_MAX} letters, digits, `.`, `_` and \
             `-`, such as eu-west-1a"
        ));
    }
    for peer in &config.cluster_join {
        problems.extend(address_problem("cluster.join has", peer));
    }
    let http = &config.advertised_http_addr;
    if !http.is_empty() {
        problems.extend(address_problem("advertised_http_addr =", http));
    }
    problems
}

fn address_problem(subject: &str, address: &str) -> Option<String> {
    let problem = match parse(address) {
        Ok((_, Some(_))) => return None,
        Ok((_, None)) => "the port is missing; use HOST:PORT".to_owned(),
        Err(problem) => problem,
    };
    Some(format!("{subject} {:?}: {problem}", redact_url(address)))
}

/// An empty or default value is no conflict, so that one template can serve both kinds of broker.
fn without_listener(config: &Config) -> Vec<String> {
    fn changed<T: Setting + PartialEq>(key: &'static str, value: &T) -> Option<&'static str> {
        (!is_default(key, value)).then_some(key)
    }
    let keys = [
        changed("cluster.advertise", &config.cluster_advertise),
        changed("cluster.secret_file", &config.cluster_secret_file),
        changed("cluster.init", &config.cluster_init),
        changed("cluster.join", &config.cluster_join),
        changed("cluster.replication", &config.cluster_replication),
        changed("cluster.zone", &config.cluster_zone),
        changed("cluster.replace_after", &config.cluster_replace_after),
        changed("cluster.log_retention", &config.cluster_log_retention),
        changed("cluster.snapshot_rate", &config.cluster_snapshot_rate),
    ];
    let keys = keys.into_iter().flatten();
    keys.map(|key| {
        format!(
            "{key} is set but cluster.listen is not: set cluster.listen to the address for the \
             other nodes, such as 10.0.0.1:5560, or remove {key}"
        )
    })
    .collect()
}

/// Parses `HOST[:PORT]`. Nodes are known by address, so each host has one spelling.
fn parse(text: &str) -> Result<(String, Option<u16>), String> {
    let endpoint = Endpoint::parse(text).map_err(|error| error.to_string())?;
    if endpoint.scheme.is_some() || endpoint.userinfo.is_some() || !endpoint.path.is_empty() {
        return Err("expected HOST:PORT without a scheme, user or path".to_owned());
    }
    if endpoint.port == Some(0) {
        return Err("a node cannot dial port 0".to_owned());
    }
    let bracketed = endpoint.host.strip_prefix('[');
    let bracketed = bracketed.and_then(|it| it.strip_suffix(']'));
    let host = match bracketed.unwrap_or(endpoint.host).parse::<IpAddr>() {
        Ok(ip) if ip.is_unspecified() => {
            return Err("a node cannot dial a wildcard address; name one host".to_owned());
        }
        Ok(ip) => host_of(ip),
        Err(_) if endpoint.host.len() > HOST_BYTES_MAX || endpoint.host.contains(['[', ']']) => {
            return Err("the host is neither a name nor an IP address".to_owned());
        }
        Err(_) => endpoint.host.to_ascii_lowercase(),
    };
    Ok((host, endpoint.port))
}

fn host_of(ip: IpAddr) -> String {
    match ip {
        IpAddr::V4(ip) => ip.to_string(),
        IpAddr::V6(ip) => format!("[{ip}]"),
    }
}

#[cfg(test)]
mod tests {
    use crate::config::{Config, Sources, load};

    fn config(key: &str, value: &str) -> Config {
        let flags = [
            ("cluster.listen", "[::1]:0"),
            ("cluster.secret_file", "secret"),
            (key, value),
        ];
        let sources = Sources {
            flags: flags.map(|it| (it.0.to_owned(), it.1.to_owned())).into(),
            ..Sources::default()
        };
        load(&sources).unwrap().config
    }

    #[test]
    fn the_advertised_address_defaults_to_the_bound_host_and_port() {
        for (advertise, host, port) in [
            ("", "[::1]", 7),
            ("Node-1.example", "node-1.example", 7),
            ("10.0.0.1:5560", "10.0.0.1", 5560),
            ("[fd00:0::1]:5560", "[fd00::1]", 5560),
        ] {
            let config = config("cluster.advertise", advertise);
            let address = config.cluster_address("[::1]:7".parse().unwrap());
            assert_eq!((address.host.as_str(), address.port), (host, port));
        }
    }

    #[test]
    fn the_peers_exclude_the_node_itself_and_repeats() {
        let config = config("cluster.join", "b:1, A:1,B:1,c:1");
        assert_eq!(config.cluster_peers("a:1"), ["b:1", "c:1"]);
    }
}
