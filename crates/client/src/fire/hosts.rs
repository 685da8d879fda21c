//! A URL with one or more hosts, such as `fire://user:password@a:5673,b/vhost`.

use tanda_wire::firemq::url::{Scheme, Url, UrlError};

use super::error::ConnectError;

pub(super) struct Hosts {
    /// The URL with only its first host.
    pub(super) url: Url,
    /// A list of `host:port`, separated by commas.
    pub(super) addresses: String,
}

impl Hosts {
    pub(super) fn parse(text: &str) -> Result<Self, ConnectError> {
        // The second URL and its password would become the name of the virtual host.
        if Scheme::ALL
            .iter()
            .any(|it| text.contains(&format!(",{}://", it.name())))
        {
            let problem = "the URL contains another URL; use scheme://host1,host2";
            return Err(ConnectError::InvalidOption(problem.to_owned()));
        }
        Self::split(text).map_err(ConnectError::Url)
    }

    fn split(text: &str) -> Result<Self, UrlError> {
        let (scheme, rest) = text.split_once("://").ok_or(UrlError::NoScheme)?;
        let (authority, target) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        let (user, hosts) = authority.split_at(authority.rfind('@').map_or(0, |at| at + 1));
        let parse = |host| format!("{scheme}://{user}{host}{target}").parse();
        let urls: Vec<Url> = hosts.split(',').map(parse).collect::<Result<_, _>>()?;
        Ok(Self {
            addresses: urls.iter().map(address).collect::<Vec<_>>().join(","),
            url: urls.into_iter().next().ok_or(UrlError::NoHost)?,
        })
    }
}

/// `host:port`, with the brackets of an IPv6 address.
fn address(Url { host, port, .. }: &Url) -> String {
    if host.contains(':') {
        format!("[{host}]:{port}")
    } else {
        format!("{host}:{port}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_commas_between_hosts_separate_addresses() {
        let Hosts { url, addresses } = Hosts::parse("fires://u:p,w@a:1,b,[::1]:2/v,h").unwrap();
        assert_eq!(addresses, "a:1,b:5674,[::1]:2");
        assert_eq!((&*url.password, &*url.vhost), ("p,w", "v,h"));
        let list = Hosts::parse("fire://a,fire://b");
        assert!(matches!(list, Err(ConnectError::InvalidOption(_))));
        for text in ["fire://a,", "fire://,a", "ws://a,,b?vhost=x"] {
            assert_eq!(Hosts::split(text).err(), Some(UrlError::NoHost));
        }
    }
}
