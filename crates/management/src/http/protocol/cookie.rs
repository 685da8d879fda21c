//! The session cookie of the web UI.
//!
//! The cookie counts only together with the header [`UI_HEADER`]. A page of another origin cannot
//! send that header without a CORS preflight, which the broker never approves.

use axum::http::{HeaderMap, HeaderName, header};

use super::without_port;

const UI_HEADER: HeaderName = HeaderName::from_static("x-tanda-ui");

/// Whether a request arrived over TLS.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OverTls(pub(crate) bool);

pub(crate) fn is_from_ui(headers: &HeaderMap) -> bool {
    headers.contains_key(UI_HEADER)
}

/// The session token of a request.
pub(crate) fn token(headers: &HeaderMap) -> Option<&str> {
    if !is_from_ui(headers) {
        return None;
    }
    find(headers, "session")
}

/// The PKCE verifier of a login at the identity provider.
pub(crate) fn verifier(headers: &HeaderMap) -> Option<&str> {
    find(headers, "login")
}

fn find<'a>(headers: &'a HeaderMap, purpose: &str) -> Option<&'a str> {
    let prefix = format!("{}=", name(headers, purpose));
    // Other services on the same host may set cookies that are not ASCII.
    let lines = headers.get_all(header::COOKIE).iter();
    let mut cookies = lines.flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
    let token = cookies.find_map(|it| it.trim_ascii().strip_prefix(prefix.as_bytes()))?;
    str::from_utf8(token).ok()
}

/// The value of `Set-Cookie`. A lifetime of zero deletes the cookie.
pub(crate) fn set(request: &HeaderMap, tls: OverTls, token: &str, lifetime_seconds: u64) -> String {
    // Behind a proxy that terminates TLS, only the origin shows that the browser uses it.
    let origin = request.get(header::ORIGIN);
    let is_secure = tls.0 || origin.is_some_and(|it| it.as_bytes().starts_with(b"https://"));
    let secure = if is_secure { "; Secure" } else { "" };
    let name = name(request, "session");
    format!("{name}={token}; Path=/; Max-Age={lifetime_seconds}; HttpOnly; SameSite=Strict{secure}")
}

/// Like [`set`]. A browser would not send a `Strict` cookie with the provider's redirect.
pub(crate) fn set_verifier(
    request: &HeaderMap,
    tls: OverTls,
    verifier: &str,
    lifetime_seconds: u64,
) -> String {
    let (name, secure) = (name(request, "login"), if tls.0 { "; Secure" } else { "" });
    format!("{name}={verifier}; Max-Age={lifetime_seconds}; HttpOnly; SameSite=Lax{secure}")
}

/// Browsers share cookies between the ports of a host, so the name contains the port.
fn name(headers: &HeaderMap, purpose: &str) -> String {
    let host = headers.get(header::HOST).and_then(|it| it.to_str().ok());
    let host = host.unwrap_or_default();
    let port = host.strip_prefix(without_port(host)).unwrap_or_default();
    format!("tanda_{purpose}{}", port.replace(':', "_"))
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

    use super::*;

    #[test]
    fn the_token_is_found_among_the_cookies_of_other_services() {
        let cookies = b"name=\xff; tanda_session_1=other; tanda_session_15672=ours";
        let mut headers = HeaderMap::from_iter([
            (header::HOST, HeaderValue::from_static("[::1]:15672")),
            (header::COOKIE, HeaderValue::from_bytes(cookies).unwrap()),
        ]);
        assert_eq!(token(&headers), None);
        headers.insert(UI_HEADER, HeaderValue::from_static("1"));
        assert_eq!(token(&headers), Some("ours"));
    }

    #[test]
    fn the_cookie_is_secure_when_the_browser_uses_tls() {
        let is_secure = |origin, tls| {
            let headers =
                HeaderMap::from_iter([(header::ORIGIN, HeaderValue::from_static(origin))]);
            set(&headers, OverTls(tls), "token", 1).ends_with("; Secure")
        };
        assert!(is_secure("https://broker", false));
        assert!(is_secure("null", true));
        assert!(!is_secure("http://broker", false));
    }
}
