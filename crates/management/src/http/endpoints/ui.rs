//! Serves the web UI, and restricts what a browser does with any response.
//!
//! `npm run build` in the repository's `ui` folder generates the assets. They contain no data, so
//! they need no login and are served under any `Host`.

use std::sync::Arc;

use axum::{
    Router,
    http::{HeaderMap, HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
    routing::{MethodRouter, get},
};
use data_encoding::BASE64URL_NOPAD;
use sha2::{Digest, Sha256};

use crate::http::state::ApiState;

const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; \
     img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; \
     frame-ancestors 'none'; require-trusted-types-for 'script'";

pub(crate) fn router() -> Router<Arc<ApiState>> {
    macro_rules! asset {
        ($file:literal, $content_type:literal) => {
            asset(
                concat!($content_type, "; charset=utf-8"),
                include_bytes!(concat!("../../../assets/", $file)),
            )
        };
    }
    Router::new()
        .route("/", asset!("index.html", "text/html"))
        .route("/ui/app.js", asset!("app.js", "text/javascript"))
        .route("/ui/app.css", asset!("app.css", "text/css"))
        .route("/ui/icon.svg", asset!("icon.svg", "image/svg+xml"))
        .route("/ui/licenses.txt", asset!("licenses.txt", "text/plain"))
}

fn asset(content_type: &'static str, bytes: &'static [u8]) -> MethodRouter<Arc<ApiState>> {
    let etag = format!("\"{}\"", BASE64URL_NOPAD.encode(&Sha256::digest(bytes)));
    get(async move |request: HeaderMap| {
        let known = request.get(header::IF_NONE_MATCH);
        let known = known.and_then(|it| it.to_str().ok()).unwrap_or_default();
        // `no-cache` has the browser revalidate, so that it never runs the UI of an older version.
        let caching = [(header::ETAG, &*etag), (header::CACHE_CONTROL, "no-cache")];
        if known.contains(&etag) {
            return (StatusCode::NOT_MODIFIED, caching).into_response();
        }
        (caching, [(header::CONTENT_TYPE, content_type)], bytes).into_response()
    })
}

/// Adds the security headers, unless the response has its own.
pub(crate) async fn add_security_headers(mut response: Response) -> Response {
    for (name, value) in [
        (header::CONTENT_SECURITY_POLICY, CONTENT_SECURITY_POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "same-origin"),
        (header::CACHE_CONTROL, "no-store"),
    ] {
        let entry = response.headers_mut().entry(name);
        entry.or_insert(HeaderValue::from_static(value));
    }
    response
}
