//! The nodes that a client knows, and the order in which it tries them.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::lookup_host;

use super::dial::TcpDial;

/// The most addresses that a client keeps besides those that it was given.
const LEARNED_MAX: usize = 16;
/// How long a client ignores redirects to a node that it could not reach.
const UNREACHABLE_MS: u64 = 2_000;

/// The node that should serve the next requests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Redirect {
    /// The leader, at this `host:port`.
    To(Arc<str>),
    /// Any other node.
    Elsewhere,
}

/// Finds the IP addresses of a `host:port`.
pub(crate) type Resolver =
    fn(Arc<str>) -> Pin<Box<dyn Future<Output = io::Result<Vec<SocketAddr>>> + Send>>;

pub(crate) const SYSTEM_RESOLVER: Resolver =
    |address| Box::pin(async move { Ok(lookup_host(&*address).await?.collect()) });

/// Addresses, and the way to dial them. The first is the node that the client uses.
pub(crate) struct Nodes<D> {
    order: VecDeque<Arc<str>>,
    seeds: Vec<Arc<str>>,
    dial: Box<dyn Fn(TcpDial) -> D + Send>,
    pub(super) resolver: Resolver,
    /// The IP address that the client chose last.
    pub(super) last_ip: Option<SocketAddr>,
    /// The last target of a redirect that failed, and when to try it again.
    unreachable: Option<(Arc<str>, u64)>,
}

impl<D> Nodes<D> {
    /// `addresses` is a list of `host:port`, separated by commas.
    pub(crate) fn new(
        addresses: &str,
        resolver: Resolver,
        dial: impl Fn(TcpDial) -> D + Send + 'static,
    ) -> Self {
        let seeds: Vec<_> = addresses
            .split(',')
            .map(|it| Arc::from(it.trim()))
            .collect();
        Self {
            order: seeds.iter().cloned().collect(),
            seeds,
            dial: Box::new(dial),
            resolver,
            last_ip: None,
            unreachable: None,
        }
    }

    pub(super) fn addresses(&self) -> impl Iterator<Item = Arc<str>> {
        self.order.iter().cloned()
    }

    pub(super) fn transport(
        &self,
        address: &str,
        resolved: Option<SocketAddr>,
        keepalive: Duration,
    ) -> D {
        (self.dial)(TcpDial {
            resolved,
            keepalive,
            ..TcpDial::new(address.to_owned())
        })
    }

    /// Makes a node the first, because the client has connected to it.
    pub(super) fn select(&mut self, address: &str, ip: Option<SocketAddr>) {
        let index = self.order.iter().position(|it| **it == *address);
        self.order.rotate_left(index.unwrap_or(0));
        self.last_ip = ip;
    }

    /// Moves the first node to the end, because it has failed.
    pub(super) fn skip(&mut self) {
        self.order.rotate_left(1);
    }

    /// Makes the target of a redirect the second node, and returns its address. `None` if the
    /// client should stay.
    pub(super) fn prepare(&mut self, redirect: Redirect, now_ms: u64) -> Option<Arc<str>> {
        let address = match redirect {
            Redirect::To(address) => address,
            Redirect::Elsewhere => Arc::clone(self.order.get(1)?),
        };
        let failed = self.unreachable.as_ref();
        if self.order.front() == Some(&address)
            || failed.is_some_and(|(it, until_ms)| *it == address && now_ms < *until_ms)
        {
            return None;
        }
        self.order.retain(|it| *it != address);
        if self.order.len() >= self.seeds.len() + LEARNED_MAX
            && let Some(oldest) = self.order.iter().rposition(|it| !self.seeds.contains(it))
        {
            self.order.remove(oldest);
        }
        self.order.insert(1, Arc::clone(&address));
        Some(address)
    }

    /// Whether the prepared node satisfies this redirect.
    pub(super) fn is_prepared(&self, redirect: &Redirect) -> bool {
        !matches!(redirect, Redirect::To(address) if self.order.get(1) != Some(address))
    }

    /// Moves the prepared node to the end, and returns its address.
    pub(super) fn on_unreachable(&mut self, now_ms: u64) -> Option<Arc<str>> {
        let address = self.order.remove(1)?;
        self.order.push_back(Arc::clone(&address));
        self.unreachable = Some((Arc::clone(&address), now_ms + UNREACHABLE_MS));
        Some(address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn to(address: &str) -> Redirect {
        Redirect::To(address.into())
    }

    #[test]
    fn a_redirect_to_the_present_or_an_unreachable_node_is_ignored() {
        let mut nodes = Nodes::new("a:1, b:1", SYSTEM_RESOLVER, drop);
        assert_eq!(nodes.prepare(to("a:1"), 0), None);
        assert_eq!(nodes.prepare(to("c:1"), 0).as_deref(), Some("c:1"));
        nodes.on_unreachable(0);
        assert_eq!(nodes.prepare(to("c:1"), UNREACHABLE_MS - 1), None);
        assert_eq!(
            nodes.prepare(Redirect::Elsewhere, 1).as_deref(),
            Some("b:1")
        );
        assert!(nodes.prepare(to("c:1"), UNREACHABLE_MS).is_some());
    }

    #[test]
    fn learned_addresses_are_limited_and_seeds_are_kept() {
        let mut nodes = Nodes::new("a:1,b:1", SYSTEM_RESOLVER, drop);
        for port in 0..100 {
            nodes.prepare(to(&format!("c:{port}")), 0).unwrap();
            nodes.skip();
        }
        assert_eq!(
            (nodes.order.len(), &*nodes.order[0]),
            (2 + LEARNED_MAX, "c:99")
        );
        assert!(nodes.seeds.iter().all(|it| nodes.order.contains(it)));
    }
}
