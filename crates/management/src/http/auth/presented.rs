//! Parses the `Authorization` header.

use axum::http::{HeaderMap, HeaderValue, header};
use tanda_runtime::credentials::GUEST;
use tanda_wire::base64;

/// The credentials of a request. Both are `None` when the header is malformed.
#[derive(Default)]
pub(crate) struct Presented {
    /// The user name of `Basic`, if any.
    pub(super) user: Option<String>,
    pub(super) secret: Option<String>,
}

impl Presented {
    /// Whether this is guest's default login, which any web page can know.
    pub(crate) fn is_default_login(&self) -> bool {
        self.user.as_deref() == Some(GUEST) && self.secret.as_deref() == Some(GUEST)
    }
}

/// `None` when the request has no credentials.
pub(crate) fn presented(headers: &HeaderMap) -> Option<Presented> {
    let value = headers.get(header::AUTHORIZATION);
    let value = value.filter(|value| !value.is_empty())?;
    Some(read(value).unwrap_or_default())
}

fn read(value: &HeaderValue) -> Option<Presented> {
    let value = value.to_str().ok()?;
    let (scheme, rest) = value.split_once(' ')?;
    let rest = rest.trim();
    if scheme.eq_ignore_ascii_case("bearer") {
        let secret = Some(rest.to_owned());
        return Some(Presented { user: None, secret });
    }
    if scheme.eq_ignore_ascii_case("basic") {
        let pair = String::from_utf8(base64::decode_leniently(rest)?).ok()?;
        let (user, secret) = pair.split_once(':')?;
        return Some(Presented {
            user: Some(user.to_owned()).filter(|user| !user.is_empty()),
            secret: Some(secret.to_owned()),
        });
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_come_as_bearer_or_as_a_password() {
        let secret = |value: &'static str| {
            let mut headers = HeaderMap::new();
            headers.insert(header::AUTHORIZATION, HeaderValue::from_static(value));
            presented(&headers)?.secret
        };
        assert_eq!(secret("Bearer key").as_deref(), Some("key"));
        assert_eq!(secret("bearer  key ").as_deref(), Some("key"));
        // anybody:key, and :key
        assert_eq!(secret("Basic YW55Ym9keTprZXk=").as_deref(), Some("key"));
        assert_eq!(secret("basic OmtleQ==").as_deref(), Some("key"));
        for none in ["", "key", "Bearer", "Digest key", "Basic !", "Basic a2V5"] {
            assert_eq!(secret(none), None, "{none}");
        }
        assert!(presented(&HeaderMap::new()).is_none());
    }
}
