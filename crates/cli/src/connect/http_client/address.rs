//! The address of the HTTP API.

use tanda_text::{Endpoint, redact_url};

/// A parsed HTTP address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HttpAddress {
    pub(crate) is_encrypted: bool,
    /// `host:port`.
    pub(crate) authority: String,
}

impl HttpAddress {
    /// Parses `http://HOST:PORT`, `https://HOST:PORT` or `HOST:PORT`. Also returns any
    /// `user:password`.
    pub(crate) fn parse(url: &str) -> Result<(Self, Option<&str>), String> {
        let wrong = |problem: &str| {
            let url = redact_url(url);
            format!("cannot use the HTTP address {url:?}: {problem}; expected http://HOST:PORT")
        };
        let endpoint = Endpoint::parse(url).map_err(|error| wrong(&error.to_string()))?;
        let is_encrypted = match endpoint.scheme.as_deref() {
            None | Some("http" | "tcp") => false,
            Some("https") => true,
            Some(_) => return Err(wrong("the scheme is neither http nor https")),
        };
        if !endpoint.path.is_empty() {
            return Err(wrong("it has a path (a / in a password is written %2F)"));
        }
        if endpoint.port.is_none() {
            return Err(wrong("the port is missing"));
        }
        let address = Self {
            is_encrypted,
            authority: endpoint.connect_address(),
        };
        Ok((address, endpoint.userinfo))
    }

    pub(super) fn host(&self) -> &str {
        let host = self.authority.rsplit_once(':');
        host.map_or(self.authority.as_str(), |(host, _)| host)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_a_url_or_host_and_port() {
        let urls = [
            ("http://127.0.0.1:15672", false, "127.0.0.1"),
            ("http://localhost:80/", false, "localhost"),
            ("0.0.0.0:9", false, "127.0.0.1"),
            ("[::1]:9", false, "[::1]"),
            ("https://a.example:443", true, "a.example"),
        ];
        for (url, is_encrypted, host) in urls {
            let (address, _) = HttpAddress::parse(url).unwrap();
            assert_eq!((address.is_encrypted, address.host()), (is_encrypted, host));
        }
        let bad = [
            "",
            "ftp://a:1",
            "http://a",
            "http://127.0.0.1:b",
            "http://:1",
            "http://a b:1",
            "a/b:1",
        ];
        for url in bad {
            let error = HttpAddress::parse(url).unwrap_err();
            assert!(error.contains(&format!("{url:?}")), "{error}");
        }
    }
}
