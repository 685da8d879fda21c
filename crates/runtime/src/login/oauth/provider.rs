//! Fetches and caches the identity provider's signing keys and endpoints.

use std::{sync::Arc, time::Duration};

use hyper::Uri;
use serde::Deserialize;
use serde_json::Value;
use tokio::{
    sync::watch,
    time::{Instant, timeout},
};

use super::{http::HttpClient, signing_key::SigningKey};
use crate::config::{
    Config,
    oauth::url::{is_https, parse_url},
};

const REFRESH_INTERVAL: Duration = Duration::from_hours(1);
/// The time between retries, and between the fetches that clients cause.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) struct Provider {
    pub(super) http: HttpClient,
    /// `None` if nothing needs discovery.
    issuer: Option<String>,
    jwks_uri: Option<Uri>,
    state: watch::Sender<State>,
}

/// The last keys and endpoints that were found.
#[derive(Clone, Debug, Default)]
pub(super) struct Metadata {
    pub(super) keys: Vec<SigningKey>,
    pub(super) authorization_endpoint: Option<Uri>,
    pub(super) token_endpoint: Option<Uri>,
}

#[derive(Debug, Default)]
struct State {
    metadata: Arc<Metadata>,
    /// Why the last fetch failed.
    error: Option<String>,
    /// No fetch is running or due.
    is_idle: bool,
    /// When a client last caused a fetch.
    requested_at: Option<Instant>,
    /// The key ID that caused it.
    requested_key: Option<String>,
}

#[derive(Deserialize)]
struct Discovery {
    issuer: String,
    jwks_uri: String,
    authorization_endpoint: Option<String>,
    token_endpoint: Option<String>,
}

#[derive(Deserialize)]
struct KeySet {
    /// Parsed one by one, so that a key of an unknown type does not hide the others.
    keys: Vec<Value>,
}

impl Provider {
    /// `None` if all keys are in files.
    pub(super) fn of(config: &Config) -> Result<Option<Self>, String> {
        let jwks_uri = config.oauth_jwks_uri.as_deref().and_then(parse_url);
        let discovers = jwks_uri.is_none() || config.oauth_client_id.is_some();
        let issuer = config.oauth_issuer.as_deref().filter(|_| discovers);
        if issuer.is_none() && jwks_uri.is_none() {
            return Ok(None);
        }
        Ok(Some(Self {
            http: HttpClient::of(config)?,
            issuer: issuer.map(|it| it.trim_end_matches('/').to_owned()),
            jwks_uri,
            state: watch::Sender::default(),
        }))
    }

    pub(super) fn metadata(&self) -> Arc<Metadata> {
        Arc::clone(&self.state.borrow().metadata)
    }

    pub(super) fn is_failing(&self) -> bool {
        self.state.borrow().error.is_some()
    }

    /// Starts a fetch unless a client did so recently, and waits for any running fetch. Returns
    /// false if the cache may be too old to know `key_id`.
    pub(super) async fn refresh(&self, key_id: Option<&str>) -> bool {
        let mut is_current = false;
        self.state.send_if_modified(|state| {
            let is_recent = state
                .requested_at
                .is_some_and(|at| at.elapsed() < RETRY_INTERVAL);
            let starts = state.is_idle && !is_recent;
            if starts {
                (state.is_idle, state.requested_at) = (false, Some(Instant::now()));
                state.requested_key = key_id.map(str::to_owned);
            }
            is_current = !state.is_idle || state.requested_key.as_deref() == key_id;
            starts
        });
        drop(self.state.subscribe().wait_for(|it| it.is_idle).await);
        is_current
    }

    /// Runs all fetches, so that a client that disconnects cancels none. Never returns.
    pub(super) async fn run(&self) {
        let mut state = self.state.subscribe();
        loop {
            let mut metadata = Metadata::clone(&self.metadata());
            let fetched = self.fetch(&mut metadata).await;
            let pause = if fetched.is_ok() {
                REFRESH_INTERVAL
            } else {
                RETRY_INTERVAL
            };
            self.state
                .send_modify(|it| it.on_fetched(metadata, fetched.err()));
            drop(timeout(pause, state.wait_for(|it| !it.is_idle)).await);
            self.state.send_modify(|it| it.is_idle = false);
        }
    }

    /// Updates the parts of `metadata` that it finds.
    async fn fetch(&self, metadata: &mut Metadata) -> Result<(), String> {
        let url = match (self.discover(metadata).await, self.jwks_uri.clone()) {
            (found, None) => found?.ok_or("the provider's jwks_uri is not an HTTPS URL")?,
            (Ok(_), Some(url)) => url,
            (Err(error), Some(url)) => {
                tracing::warn!(error, "cannot discover the endpoints for single sign-on");
                url
            }
        };
        let KeySet { keys } = self.http.get(&url).await?;
        let keys: Vec<_> = keys.iter().filter_map(SigningKey::from_jwk).collect();
        if keys.is_empty() {
            // Otherwise one faulty reply would lock out every client.
            return Err(format!("{url}: the response has no public signing key"));
        }
        metadata.keys = keys;
        Ok(())
    }

    /// Updates the endpoints, and returns the URL of the keys.
    async fn discover(&self, metadata: &mut Metadata) -> Result<Option<Uri>, String> {
        let Some(issuer) = &self.issuer else {
            return Ok(None);
        };
        let url = parse_url(&format!("{issuer}/.well-known/openid-configuration"));
        let url = url.ok_or("oauth.issuer is not an HTTPS URL")?;
        let found: Discovery = self.http.get(&url).await?;
        if found.issuer.trim_end_matches('/') != issuer {
            return Err(format!(
                "{url} names the issuer {:?}: correct oauth.issuer",
                found.issuer
            ));
        }
        // A remote provider must not direct requests to this machine's plain HTTP ports.
        let parse = |text: &str| parse_url(text).filter(|it| is_https(it) || !is_https(&url));
        metadata.authorization_endpoint = found.authorization_endpoint.as_deref().and_then(parse);
        metadata.token_endpoint = found.token_endpoint.as_deref().and_then(parse);
        Ok(parse(&found.jwks_uri))
    }
}

impl State {
    fn on_fetched(&mut self, metadata: Metadata, error: Option<String>) {
        let cached_keys = metadata.keys.len();
        self.metadata = Arc::new(metadata);
        match error.as_deref() {
            _ if error == self.error => {}
            Some(error) => tracing::warn!(
                error,
                cached_keys,
                "cannot fetch the signing keys for tokens; keeping the cached keys"
            ),
            None => tracing::info!("fetched the signing keys for tokens"),
        }
        (self.error, self.is_idle) = (error, true);
    }
}
