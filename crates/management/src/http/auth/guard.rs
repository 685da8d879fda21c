//! Keeps web pages from controlling the broker through an operator's browser.
//!
//! A page on `evil.example` can point its name at 127.0.0.1 (DNS rebinding). Its requests then
//! carry an unknown `Host`, as do those of a container that calls the broker by its service name.
//! `auth` tells the two apart: the page has no credentials, except guest's default password.
//!
//! A browser also sends stored credentials with every request, so a request that changes something
//! must not come from a page of another origin.

use std::net::IpAddr;

use axum::{
    extract::Request,
    http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header},
    middleware::Next,
    response::Response,
};

use crate::http::protocol::{Problem, without_port};
use crate::http::state::Api;

const SEC_FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");

/// Marks a request whose `Host` is not known as the broker's own.
#[derive(Clone, Debug)]
pub(crate) struct UnknownHost(String);

impl UnknownHost {
    /// The response when the request has no valid login.
    pub(crate) fn problem(&self) -> Problem {
        let hint = "log in with an API key or a password other than guest's default, use an IP \
                    address or localhost, or add the name to http_hosts";
        host_not_allowed(&self.0, hint)
    }
}

/// Refuses cross-site writes, and marks a request with an [`UnknownHost`].
pub(crate) async fn guard(
    state: Api,
    mut request: Request,
    next: Next,
) -> Result<Response, Problem> {
    let host = host_of(request.headers())?;
    check_origin(request.method(), request.headers()).map_or(Ok(()), Err)?;
    if !is_ours(host, &state.config.http_hosts) {
        let unknown = UnknownHost(host.to_owned());
        request.extensions_mut().insert(unknown);
    }
    Ok(next.run(request).await)
}

fn check_origin(method: &Method, headers: &HeaderMap) -> Option<Problem> {
    let reads = method == Method::GET || method == Method::HEAD;
    if !reads && is_from_another_site(headers) {
        return Some(Problem::new(
            StatusCode::FORBIDDEN,
            "cross_site",
            "the request comes from a web page of another origin",
            "use the command line or a program",
        ));
    }
    None
}

/// Refuses an unknown `Host` outright, for a WebSocket handshake, which comes before the login.
pub fn check_host(headers: &HeaderMap, names: &[String]) -> Option<Problem> {
    let hint = "use an IP address or localhost, or add the name to http_hosts";
    match host_of(headers) {
        Ok(host) => (!is_ours(host, names)).then(|| host_not_allowed(host, hint)),
        Err(problem) => Some(problem),
    }
}

fn host_of(headers: &HeaderMap) -> Result<&str, Problem> {
    let host = headers.get(header::HOST);
    host.and_then(|host| host.to_str().ok()).ok_or_else(|| {
        Problem::new(
            StatusCode::BAD_REQUEST,
            "host_missing",
            "the request has no Host header",
            "send HTTP/1.1 with a Host header",
        )
    })
}

fn host_not_allowed(host: &str, hint: &str) -> Problem {
    let message = format!("the Host {host:?} is not a known name of this broker");
    Problem::new(StatusCode::FORBIDDEN, "host_not_allowed", message, hint)
}

fn is_ours(host: &str, names: &[String]) -> bool {
    let name = without_port(host);
    let bare = name.trim_start_matches('[').trim_end_matches(']');
    bare.parse::<IpAddr>().is_ok()
        || name.eq_ignore_ascii_case("localhost")
        || names.iter().any(|ours| ours.eq_ignore_ascii_case(name))
}

fn is_from_another_site(headers: &HeaderMap) -> bool {
    let host = headers.get(header::HOST).map(HeaderValue::as_bytes);
    if let Some(origin) = headers.get(header::ORIGIN) {
        let same = origin
            .to_str()
            .ok()
            .and_then(|origin| origin.split_once("://"))
            .zip(host)
            .is_some_and(|((_, origin), host)| origin.as_bytes().eq_ignore_ascii_case(host));
        return !same;
    }
    // Browsers send one of these headers; other programs send neither.
    let site = headers.get(SEC_FETCH_SITE);
    site.is_some_and(|site| site != "same-origin" && site != "none")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(pairs: &[(HeaderName, &'static str)]) -> HeaderMap {
        let pair = |(name, value): &(HeaderName, &'static str)| {
            (name.clone(), HeaderValue::from_static(value))
        };
        pairs.iter().map(pair).collect()
    }

    #[test]
    fn hosts() {
        let names = ["broker.internal".to_owned()];
        for ours in [
            "127.0.0.1:15672",
            "127.0.0.1",
            "[::1]:15672",
            "localhost",
            "LocalHost:15672",
            "Broker.internal:15672",
        ] {
            assert!(is_ours(ours, &names), "{ours}");
        }
        for foreign in [
            "evil.example",
            "evil.example:15672",
            "localhost.evil.example",
            "",
        ] {
            assert!(!is_ours(foreign, &names), "{foreign}");
        }
    }

    #[test]
    fn a_page_of_another_origin_may_not_post() {
        let host = (header::HOST, "localhost:1");
        let cases = [
            (vec![host.clone()], true),
            (
                vec![host.clone(), (header::ORIGIN, "http://localhost:1")],
                true,
            ),
            (
                vec![host.clone(), (header::ORIGIN, "http://evil.example")],
                false,
            ),
            (vec![host.clone(), (header::ORIGIN, "null")], false),
            (vec![host.clone(), (SEC_FETCH_SITE, "same-origin")], true),
            (vec![host.clone(), (SEC_FETCH_SITE, "cross-site")], false),
        ];
        for (pairs, passes) in cases {
            let problem = check_origin(&Method::POST, &headers(&pairs));
            assert_eq!(problem.is_none(), passes, "{pairs:?}");
            let reading = check_origin(&Method::GET, &headers(&pairs));
            assert!(reading.is_none(), "{pairs:?}");
        }
    }

    #[test]
    fn a_request_without_a_host_is_refused() {
        assert!(host_of(&HeaderMap::new()).is_err());
    }
}
