//! Opens a client's connections: the first, those after a loss, and those that follow a redirect.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::time::timeout;

use super::clock::Clock;
use super::config::TaskConfig;
use super::dial::Dial;
use super::listed_hosts::ListedHosts;
use super::nodes::{Nodes, Redirect};
use super::protocol::{ConnectionCore, OpenError};
use super::round::Round;
use super::stream::BufferedStream;
use crate::token::RENEWAL_FAILED;

/// A connection after its handshake.
pub(super) type Opened<D, E> = (BufferedStream<<D as Dial>::Stream>, E);
pub(super) type OpenResult<D, E> = Result<Opened<D, E>, <E as ConnectionCore>::OpenError>;
type Opening<D, E> = Pin<Box<dyn Future<Output = OpenResult<D, E>> + Send>>;

/// After this time, a redirect to another leader replaces one whose node has not answered.
const REDIRECT_PATIENCE_MS: u64 = 1_000;

/// Where a client connects.
pub(crate) enum Servers<D> {
    /// The one server of a transport.
    One(D),
    /// The nodes that a URL names.
    Listed(ListedHosts<D>),
    /// Any node of a cluster.
    Cluster(Nodes<D>),
}

pub(super) struct Connector<D: Dial, E: ConnectionCore> {
    servers: Servers<D>,
    pub(super) config: Arc<TaskConfig<E::Config>>,
    clock: Clock,
    /// A redirect's connection. It is opened while the present one still serves, because the
    /// client may be unable to reach the address that a node advertises.
    opening: Option<Opening<D, E>>,
    opening_since_ms: u64,
    opened: Option<Opened<D, E>>,
}

impl<D: Dial, E: ConnectionCore> Connector<D, E> {
    pub(super) fn new(servers: Servers<D>, config: TaskConfig<E::Config>, clock: Clock) -> Self {
        Self {
            servers,
            config: Arc::new(config),
            clock,
            opening: None,
            opening_since_ms: 0,
            opened: None,
        }
    }

    /// Tries each server once.
    pub(super) async fn open(&mut self) -> OpenResult<D, E> {
        let nodes = match &mut self.servers {
            Servers::One(dial) => return open(dial, &self.config, self.clock).await,
            Servers::Listed(hosts) => return open(hosts.any(), &self.config, self.clock).await,
            Servers::Cluster(nodes) => nodes,
        };
        let config = &*self.config;
        let clock = self.clock;
        with_login::<D, E, _>(config, |settings| {
            Box::pin(Round::new(nodes, config, settings, clock).run())
        })
        .await
    }

    /// Starts to connect to another node, unless a redirect is in progress.
    pub(super) fn follow(&mut self, redirect: Redirect) {
        let now_ms = self.clock.now_ms();
        let is_overdue = now_ms >= self.opening_since_ms + REDIRECT_PATIENCE_MS;
        let dial = match &mut self.servers {
            _ if self.opened.is_some() => None,
            Servers::Listed(hosts) => hosts.prepare(redirect),
            Servers::Cluster(nodes)
                if self.opening.is_none() || (is_overdue && !nodes.is_prepared(&redirect)) =>
            {
                let address = nodes.prepare(redirect, now_ms);
                address.map(|it| nodes.transport(&it, None, self.config.tcp_keepalive))
            }
            Servers::One(_) | Servers::Cluster(_) => None,
        };
        if let Some(mut dial) = dial {
            self.opening_since_ms = now_ms;
            let (config, clock) = (Arc::clone(&self.config), self.clock);
            self.opening = Some(Box::pin(
                async move { open(&mut dial, &config, clock).await },
            ));
        }
    }

    /// Completes when a redirect's connection has opened, or with the reason why it has not.
    pub(super) fn poll_redirect(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), String>> {
        let Some(opening) = &mut self.opening else {
            return Poll::Pending;
        };
        let result = std::task::ready!(opening.as_mut().poll(cx));
        self.opening = None;
        let result = result.map(|opened| self.opened = Some(opened));
        Poll::Ready(result.map_err(|error| {
            let address = match &mut self.servers {
                Servers::One(_) => None,
                Servers::Listed(hosts) => hosts.on_unreachable(),
                Servers::Cluster(nodes) => nodes.on_unreachable(self.clock.now_ms()),
            };
            format!("{}: {error}", address.unwrap_or_default())
        }))
    }

    pub(super) const fn is_redirecting(&self) -> bool {
        self.opening.is_some() || self.is_moving()
    }

    /// Whether a redirect's connection waits for the present one to end.
    pub(super) const fn is_moving(&self) -> bool {
        self.opened.is_some()
    }

    /// Notes that the present connection has ended, and completes a redirect that is in progress.
    pub(super) async fn take_redirected(&mut self) -> Option<Opened<D, E>> {
        if let Servers::Cluster(nodes) = &mut self.servers {
            nodes.skip();
        }
        match self.opening.take() {
            Some(opening) => opening.await.ok(),
            None => self.opened.take(),
        }
    }
}

async fn open<D: Dial, E: ConnectionCore>(
    dial: &mut D,
    config: &TaskConfig<E::Config>,
    clock: Clock,
) -> OpenResult<D, E> {
    with_login::<D, E, _>(config, |settings| {
        handshake(dial, settings, config.connect_timeout_ms, clock)
    })
    .await
}

/// Connects with the current token, if the client uses tokens.
async fn with_login<D: Dial, E: ConnectionCore, F: Future<Output = OpenResult<D, E>>>(
    config: &TaskConfig<E::Config>,
    connect: impl FnOnce(E::Config) -> F,
) -> OpenResult<D, E> {
    let Some(tokens) = &config.tokens else {
        return connect(config.connection.clone()).await;
    };
    let warn = |error| config.log.write(RENEWAL_FAILED, error);
    let token = Box::pin(tokens.current(warn)).await?;
    let settings = E::with_token(&config.connection, token.reveal());
    let mut result = connect(settings).await;
    match &mut result {
        Ok((_, connection)) => connection.token_login().token = Some(token),
        Err(error) if error.is_login_refused() => tokens.invalidate(&token),
        Err(_) => {}
    }
    result
}

async fn handshake<D: Dial, E: ConnectionCore>(
    dial: &mut D,
    settings: E::Config,
    timeout_ms: u64,
    clock: Clock,
) -> OpenResult<D, E> {
    let opening = async {
        let stream = dial.dial().await?;
        BufferedStream::open(stream, &settings, clock.now_ms()).await
    };
    // The handshake's state would otherwise enlarge the futures of the application.
    let opened = timeout(Duration::from_millis(timeout_ms), Box::pin(opening)).await;
    opened.unwrap_or_else(|_elapsed| Err(E::OpenError::timed_out(timeout_ms)))
}
