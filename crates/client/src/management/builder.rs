//! The settings of a management client, and their validation.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use data_encoding::BASE64;
use hyper::Uri;
use hyper::header::HeaderValue;
use tanda_http::Pool;

use super::http::{Http, RESPONSE_BYTES_MAX, segment};
use super::{Management, ManagementError};
use crate::Tls;
use crate::log::Log;
use crate::token::TokenCache;

/// The settings of a [`Management`] client.
#[derive(Clone)]
#[must_use = "call build() to create the client"]
pub struct ManagementBuilder {
    url: String,
    pub(crate) api_key: Option<String>,
    pub(crate) login: Option<(String, String)>,
    pub(crate) tokens: Option<TokenCache>,
    pub(crate) vhost: Option<String>,
    pub(crate) tls: Option<Tls>,
    timeout: Duration,
    pub(crate) log: Option<Log>,
}

impl ManagementBuilder {
    pub(super) const fn new(url: String) -> Self {
        Self {
            url,
            api_key: None,
            login: None,
            tokens: None,
            vhost: None,
            tls: None,
            timeout: Duration::from_secs(30),
            log: None,
        }
    }

    /// Authenticates with an API key.
    pub fn api_key(mut self, api_key: impl Into<String>) -> Self {
        self.api_key = Some(api_key.into());
        self
    }

    /// Logs in with tokens instead of an API key, and renews them. See
    /// [`ClientBuilder::token`](crate::ClientBuilder::token).
    pub fn token<F, E>(mut self, callback: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<String, E>> + Send,
        E: fmt::Display,
    {
        self.tokens = Some(TokenCache::new(callback));
        self
    }

    /// Authenticates as a user.
    pub fn login(mut self, username: impl Into<String>, password: impl Into<String>) -> Self {
        self.login = Some((username.into(), password.into()));
        self
    }

    /// Sets the virtual host. The default is that of a Fila connection with the same API key.
    pub fn vhost(mut self, vhost: impl Into<String>) -> Self {
        self.vhost = Some(vhost.into());
        self
    }

    /// Sets the TLS configuration for an `https://` URL. The default trusts the system's roots.
    pub fn tls(mut self, tls: Tls) -> Self {
        self.tls = Some(tls);
        self
    }

    /// Limits the time of each request, including its connection; 30 s by default. A request that
    /// waits for its turn fails once the broker has answered no other for this long.
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Passes the warnings about schedules to `sink` instead of standard error. It must not block.
    pub fn log(mut self, sink: impl Fn(&str) + Send + Sync + 'static) -> Self {
        self.log = Some(Log::new(sink));
        self
    }

    /// Creates the client, without contacting the broker.
    ///
    /// # Errors
    /// Fails if a setting is invalid.
    pub fn build(self) -> Result<Management, ManagementError> {
        // The error omits the URL, which may have a password.
        let bad_url = || invalid(BAD_URL);
        let url = self.url.parse::<Uri>().ok();
        let url = url
            .filter(|_| !self.url.contains(['@', '?', '#']))
            .ok_or_else(bad_url)?;
        let authority = url
            .authority()
            .filter(|it| !it.host().is_empty())
            .ok_or_else(bad_url)?;
        let (default_port, tls) = match (url.scheme_str(), self.tls.clone()) {
            (Some("http"), None) => (80, None),
            (Some("http"), Some(_)) => return Err(invalid("TLS settings need an https:// URL")),
            (Some("https"), None) => (443, Some(Tls::builder().build().map_err(invalid)?)),
            (Some("https"), tls) => (443, tls),
            _ => return Err(bad_url()),
        };
        let port = match authority.port_u16() {
            Some(port) => port,
            None if authority.as_str() == authority.host() => default_port,
            None => return Err(bad_url()),
        };
        if self.timeout.is_zero() {
            return Err(invalid("the timeout is zero: set a positive duration"));
        }
        let address = format!("{}:{port}", authority.host());
        // A proxy may route by the exact header, which usually lacks a default port.
        let host = if port == default_port {
            authority.host().to_owned()
        } else {
            address.clone()
        };
        let http = Http {
            address,
            host,
            prefix: url.path().trim_end_matches('/').to_owned(),
            authorization: self.authorization()?,
            tokens: self.tokens,
            tls,
            pool: Pool::new(self.timeout, RESPONSE_BYTES_MAX),
        };
        let vhost = self.vhost.map(|it| segment("virtual host", &it));
        Ok(Management {
            http: Arc::new(http),
            vhost: vhost.transpose()?.map(Arc::from),
            log: self.log.unwrap_or_default(),
        })
    }

    fn authorization(&self) -> Result<Option<HeaderValue>, ManagementError> {
        let text = match (&self.api_key, &self.login) {
            (None, None) => return Ok(None),
            _ if self.tokens.is_some() => {
                return Err(invalid(
                    "the credentials are ambiguous: set a token without an API key or a login",
                ));
            }
            (Some(_), Some(_)) => return Err(invalid("set an API key or a login, not both")),
            (Some(key), None) => format!("Bearer {key}"),
            (None, Some((username, _))) if username.contains(':') => {
                return Err(invalid(
                    "HTTP cannot send a user name with a colon: use an API key",
                ));
            }
            (None, Some((username, password))) => {
                let pair = format!("{username}:{password}");
                format!("Basic {}", BASE64.encode(pair.as_bytes()))
            }
        };
        let Ok(mut value) = HeaderValue::try_from(text) else {
            return Err(invalid(
                "the API key has a control character: remove any line break",
            ));
        };
        value.set_sensitive(true);
        Ok(Some(value))
    }
}

impl fmt::Debug for ManagementBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Keep the secrets out of logs.
        f.debug_struct("ManagementBuilder").finish_non_exhaustive()
    }
}

fn invalid(problem: impl fmt::Display) -> ManagementError {
    ManagementError::InvalidArgument(problem.to_string())
}

const BAD_URL: &str = "the management URL is invalid: use http://HOST:PORT or https://HOST:PORT, \
                       without credentials, a query or a fragment";
