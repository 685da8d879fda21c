//! The settings of the client for named jobs.

use std::sync::Arc;
use std::time::Duration;
use std::{env, fmt};

use super::broker::Broker;
use super::client::Backend;
use super::hosts::Hosts;
use super::middleware::Chain;
use super::url::Url;
use super::{Definition, Fake, JobError, Jobs, Middleware, upgrade};
use crate::log::Log;
use crate::management::Management;
use crate::token::TokenCache;
use crate::{ClientBuilder, Tls};

const URL_DEFAULT: &str = "http://127.0.0.1:15672";
/// Short enough that a send can move on from a silent host.
const HTTP_TIMEOUT: Duration = Duration::from_secs(10);

/// The settings of [`Jobs`].
#[derive(Clone, Default)]
#[must_use = "call build() to create the client"]
pub struct JobsBuilder {
    url: Option<String>,
    api_key: Option<String>,
    tokens: Option<TokenCache>,
    vhost: Option<String>,
    tls: Option<Tls>,
    fila_address: Option<String>,
    name: Option<String>,
    log: Log,
    middleware: Chain,
    unique_queues: Vec<&'static str>,
}

impl JobsBuilder {
    /// Sets the URL of the HTTP port, as
    /// `http[s]://[USER:PASSWORD@]HOST:PORT[,HOST:PORT...][/PREFIX]`. A password without a user is
    /// an API key. The default is `TANDA_URL`, or else `http://127.0.0.1:15672`.
    pub fn url(mut self, url: impl Into<String>) -> Self {
        self.url = Some(url.into());
        self
    }

    /// Sets the API key, which replaces the URL's login. Without other credentials, the client
    /// uses `TANDA_API_KEY`.
    pub fn api_key(mut self, api_key: impl Into<String>) -> Self {
        self.api_key = Some(api_key.into());
        self
    }

    /// Logs in with tokens, and renews them. See [`ClientBuilder::token`].
    pub fn token<F, E>(mut self, callback: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<String, E>> + Send,
        E: fmt::Display,
    {
        self.tokens = Some(TokenCache::new(callback));
        self
    }

    /// Sets the virtual host. The default is that of a Fila connection with the same API key.
    pub fn vhost(mut self, vhost: impl Into<String>) -> Self {
        self.vhost = Some(vhost.into());
        self
    }

    /// Sets the TLS configuration. The default for an `https://` URL trusts the system's roots.
    pub fn tls(mut self, tls: Tls) -> Self {
        self.tls = Some(tls);
        self
    }

    /// Connects to Fila listeners, as [`ClientBuilder::address`] does, instead of upgrading an
    /// HTTP connection. The client uses TLS if the URL does, or if [`tls`](Self::tls) is set.
    /// A listener accepts no user's password, and the API key or token decides the virtual host,
    /// so [`build`](Self::build) refuses this together with [`vhost`](Self::vhost).
    pub fn fila_address(mut self, address: impl Into<String>) -> Self {
        self.fila_address = Some(address.into());
        self
    }

    /// Names the connection. See [`ClientBuilder::name`].
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.name = Some(name.into());
        self
    }

    /// Passes log lines to `sink` instead of standard error. See [`ClientBuilder::log`].
    pub fn log(mut self, sink: impl Fn(&str) + Send + Sync + 'static) -> Self {
        self.log = Log::new(sink);
        self
    }

    /// Adds a middleware. The first one is the outermost.
    pub fn middleware(mut self, middleware: impl Middleware) -> Self {
        self.middleware.push(Arc::new(middleware));
        self
    }

    /// Considers this definition when the client creates its queue, besides the definitions that
    /// it sends or handles. Name each [unique](Definition::unique) definition that shares a queue
    /// with others, because the client adds these settings to no existing queue.
    pub fn define<A, R>(mut self, definition: Definition<A, R>) -> Self {
        let queue = definition.unique.map(|_| definition.spec.queue);
        self.unique_queues.extend(queue);
        self
    }

    /// Creates the client, without contacting the broker.
    ///
    /// # Errors
    /// Fails if a setting is invalid.
    pub fn build(mut self) -> Result<Jobs, JobError> {
        if let Some(vhost) = self.vhost.as_ref().filter(|_| self.fila_address.is_some()) {
            return Err(JobError::Invalid(format!(
                "a Fila listener cannot select the virtual host {vhost:?}; remove fila_address, \
                 or replace vhost with an API key that is bound to it"
            )));
        }
        let url = self.url.take().or_else(|| variable("TANDA_URL"));
        let mut url = Url::parse(url.as_deref().unwrap_or(URL_DEFAULT))?;
        if self.api_key.is_some() || self.tokens.is_some() {
            url.login = None;
        } else if let Some((_, key)) = url.login.take_if(|(user, _)| user.is_empty()) {
            self.api_key = Some(key);
        } else if url.login.is_none() {
            self.api_key = variable("TANDA_API_KEY");
        }
        if url.is_https && self.tls.is_none() {
            let tls = Tls::builder().build();
            self.tls = Some(tls.map_err(|error| JobError::Invalid(error.to_string()))?);
        }
        let hosts = url.hosts.iter().map(|host| self.management(host, &url));
        let hosts = Hosts::new(hosts.collect::<Result<_, _>>()?);
        let broker = Broker::new(hosts, self.fila(&url), self.fila_address.is_none());
        for queue in self.unique_queues {
            broker.queues.get(queue, true);
        }
        let backend = Backend::Broker(Box::new(broker));
        Ok(Jobs::new(backend, self.middleware, self.log))
    }

    /// Creates a fake with this builder's middleware.
    pub fn fake(self) -> Fake {
        Fake::new(self.middleware, self.log)
    }

    fn management(&self, host: &str, url: &Url) -> Result<Management, JobError> {
        let mut builder = Management::builder(host).timeout(HTTP_TIMEOUT);
        builder.api_key.clone_from(&self.api_key);
        builder.login.clone_from(&url.login);
        builder.tokens.clone_from(&self.tokens);
        builder.vhost.clone_from(&self.vhost);
        builder.log = Some(self.log.clone());
        if url.is_https || self.fila_address.is_none() {
            builder.tls.clone_from(&self.tls);
        }
        Ok(builder.build()?)
    }

    fn fila(&self, url: &Url) -> ClientBuilder {
        let mut builder = ClientBuilder::default();
        if let Some(name) = &self.name {
            builder = builder.name(name);
        }
        builder
            .config
            .connection
            .core
            .api_key
            .clone_from(&self.api_key);
        // The client must renew the same token that the upgrade has sent.
        builder.config.tokens.clone_from(&self.tokens);
        builder.config.log = self.log.clone();
        builder.tls.clone_from(&self.tls);
        match &self.fila_address {
            Some(address) => builder.address(address),
            // Fila's handshake follows the upgrade of the last host.
            None => {
                let steps = u32::try_from(url.hosts.len() + 1).unwrap_or(u32::MAX);
                builder.connect_timeout(upgrade::TIMEOUT * steps)
            }
        }
    }
}

impl fmt::Debug for JobsBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Keep the secrets out of logs.
        f.debug_struct("JobsBuilder").finish_non_exhaustive()
    }
}

fn variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|it| !it.is_empty())
}
