//! An option that lists IP networks.

use std::net::IpAddr;

use ipnet::IpNet;

use super::setting::{Kind, Setting};

/// Networks in CIDR notation, or single addresses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Networks(Vec<IpNet>);

impl Networks {
    /// A listener on `[::]` sees an IPv4 peer as `::ffff:a.b.c.d`, so either form matches.
    pub(crate) fn contains(&self, ip: IpAddr) -> bool {
        let matches = |it: &IpNet| it.contains(&ip) || it.contains(&ip.to_canonical());
        self.0.iter().any(matches)
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Setting for Networks {
    const KIND: Kind = Kind::List;

    fn parse(text: &str) -> Result<Self, String> {
        let network = |it: &str| {
            let parsed = it.parse().or_else(|_| IpAddr::parse(it).map(IpNet::from));
            parsed.map_err(|_error| {
                format!("expected an IP address or a network like \"10.0.0.0/24\", not {it:?}")
            })
        };
        let networks: Result<_, _> = tanda_text::split_list(text).map(network).collect();
        networks.map(Self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn networks_and_single_addresses_match_in_both_families() {
        let networks = Networks::parse("10.1.2.3/16, 192.0.2.1, 2001:db8::/32").unwrap();
        for ip in ["10.1.9.9", "::ffff:10.1.0.1", "192.0.2.1", "2001:db8::7"] {
            assert!(networks.contains(ip.parse().unwrap()), "{ip}");
        }
        for ip in ["10.2.0.1", "192.0.2.2", "::1"] {
            assert!(!networks.contains(ip.parse().unwrap()), "{ip}");
        }
    }
}
