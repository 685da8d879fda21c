//! The rules for the identity provider's URLs.

use std::net::IpAddr;

use hyper::Uri;

/// Parses a URL whose traffic others cannot change: HTTPS, or HTTP to this machine.
pub(crate) fn parse_url(text: &str) -> Option<Uri> {
    let url: Uri = text.parse().ok()?;
    let host = host(&url);
    let is_local = host == "localhost" || host.parse().is_ok_and(|it: IpAddr| it.is_loopback());
    let is_safe = is_https(&url) || is_local && url.scheme_str() == Some("http");
    (is_safe && !url.authority()?.as_str().contains('@')).then_some(url)
}

pub(crate) fn is_https(url: &Uri) -> bool {
    url.scheme_str() == Some("https")
}

pub(crate) fn host(url: &Uri) -> &str {
    url.host().unwrap_or_default().trim_matches(['[', ']'])
}
