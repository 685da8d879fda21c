//! The address of a listener as `HOST:PORT` or as a URL. The server and the CLI read the same
//! environment variables, so both accept both forms.

use std::{
    borrow::Cow,
    fmt,
    net::{Ipv4Addr, Ipv6Addr},
};

/// The parts of `[scheme://][user[:password]@]host[:port][/path]`, not percent-decoded.
#[derive(Clone, PartialEq, Eq)]
pub struct Endpoint<'a> {
    /// In lower case.
    pub scheme: Option<String>,
    /// `user` or `user:password`.
    pub userinfo: Option<&'a str>,
    /// A name or an IP address; an IPv6 address keeps its brackets.
    pub host: &'a str,
    /// The port, if one is given.
    pub port: Option<u16>,
    /// The path and query; empty when the URL has none or only `/`.
    pub path: &'a str,
}

/// Why an address is invalid. It never repeats the input, which may contain a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EndpointError {
    /// The host is empty or contains invalid characters.
    #[error("the host is missing or invalid")]
    Host,
    /// The port is not a `u16`.
    #[error("the port is not a number up to 65535")]
    Port,
}

impl<'a> Endpoint<'a> {
    /// Splits `text` into its parts.
    ///
    /// # Errors
    /// The host or the port is invalid.
    pub fn parse(text: &'a str) -> Result<Self, EndpointError> {
        let (scheme, rest) = split_scheme(text.trim());
        let (authority, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        let (userinfo, address) = match authority.rsplit_once('@') {
            Some((userinfo, address)) => (Some(userinfo), address),
            None => (None, authority),
        };
        let (host, port) = match address.rsplit_once(':') {
            Some((host, port)) if !port.contains(']') => (host, Some(port)),
            Some(_) | None => (address, None),
        };
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || ".-_[]:%".contains(c);
        let is_ipv6 = host.starts_with('[') || host.parse::<Ipv6Addr>().is_ok();
        if host.is_empty() || (host.contains(':') && !is_ipv6) || !host.chars().all(is_allowed) {
            return Err(EndpointError::Host);
        }
        let port = port.map(str::parse).transpose();
        Ok(Self {
            scheme: scheme.map(str::to_ascii_lowercase),
            userinfo,
            host,
            port: port.map_err(|_error| EndpointError::Port)?,
            path: if path == "/" { "" } else { path },
        })
    }

    /// `host[:port]` for a client. A server's wildcard address becomes the loopback address.
    #[must_use]
    pub fn connect_address(&self) -> String {
        let host = match self.host {
            "0.0.0.0" => "127.0.0.1",
            "[::]" => "[::1]",
            host => host,
        };
        self.port
            .map_or_else(|| host.to_owned(), |port| format!("{host}:{port}"))
    }
}

impl fmt::Debug for Endpoint<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Endpoint")
            .field("scheme", &self.scheme)
            .field("host", &self.host)
            .field("port", &self.port)
            .finish_non_exhaustive()
    }
}

/// Removes the user and password from an address, also from a malformed one.
#[must_use]
pub fn redact_url(text: &str) -> Cow<'_, str> {
    match (split_scheme(text).0, text.rsplit_once('@')) {
        (Some(scheme), Some((_, rest))) => format!("{scheme}://{rest}").into(),
        (None, Some((_, rest))) => rest.into(),
        (_, None) => hide_bad_port(text),
    }
}

/// In `http://anna:s3cret`, where `@host` was forgotten, the password is in the port's position.
fn hide_bad_port(text: &str) -> Cow<'_, str> {
    let Some((host, rest)) = split_scheme(text).1.split_once(':') else {
        return text.into();
    };
    let is_ip = host.is_empty() || host.starts_with('[') || host.parse::<Ipv4Addr>().is_ok();
    let port = rest.split(['/', '?']).next().unwrap_or_default();
    if is_ip || port.trim().parse::<u16>().is_ok() {
        return text.into();
    }
    format!("{}***", text.strip_suffix(rest).unwrap_or_default()).into()
}

fn split_scheme(text: &str) -> (Option<&str>, &str) {
    match text.split_once("://") {
        Some((scheme, rest)) if !scheme.contains([':', '@']) => (Some(scheme), rest),
        Some(_) | None => (None, text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_forms_give_the_address_to_connect_to() {
        for (text, scheme, address) in [
            ("broker:15672", None, "broker:15672"),
            ("0.0.0.0:5673\r", None, "127.0.0.1:5673"),
            ("HTTP://[::]:80/", Some("http"), "[::1]:80"),
            ("fire://[::1]", Some("fire"), "[::1]"),
        ] {
            let endpoint = Endpoint::parse(text).unwrap();
            assert_eq!(endpoint.scheme.as_deref(), scheme);
            assert_eq!((&*endpoint.connect_address(), endpoint.path), (address, ""));
        }
        let full = Endpoint::parse("ws://anna:p@ss@host:1/fire?vhost=a").unwrap();
        assert_eq!(full.userinfo, Some("anna:p@ss"));
        assert_eq!((full.host, full.path), ("host", "/fire?vhost=a"));
        assert_eq!(Endpoint::parse("http://:1"), Err(EndpointError::Host));
        assert_eq!(Endpoint::parse("anna:s3cret:1"), Err(EndpointError::Host));
        assert_eq!(Endpoint::parse("host:65536"), Err(EndpointError::Port));
    }

    #[test]
    fn a_redacted_address_has_no_user_or_password() {
        for (text, redacted) in [
            ("fire://anna:s3cret@host:5673/shop", "fire://host:5673/shop"),
            ("fires://anna:p@s/s@host/", "fires://host/"),
            ("anna:s3c://ret@host:1", "host:1"),
            ("fire://host:5673", "fire://host:5673"),
            ("http://anna:s3c/ret", "http://anna:***"),
            ("anna:s3cret:1", "anna:***"),
            ("http://[::1]:x", "http://[::1]:x"),
        ] {
            assert_eq!(redact_url(text), redacted);
        }
    }
}
