//! The hosts of a URL. A client connects to no other, whatever a broker's hint names.

use std::sync::Arc;

use super::nodes::Redirect;

type Lookup<D> = Box<dyn Fn(&str) -> Option<D> + Send>;

pub(crate) struct ListedHosts<D> {
    any: D,
    lookup: Lookup<D>,
    /// The host that the client uses, or connects to, because of a hint. A proxy there may lead to
    /// another node, whose hint must not cause another move.
    followed: Option<Arc<str>>,
}

impl<D: Clone + Send + 'static> ListedHosts<D> {
    /// `any` chooses among all hosts, and each of the `hosts` dials only its own `host:port`.
    pub(crate) fn new(any: D, hosts: Vec<(String, D)>) -> Self {
        let lookup = move |address: &str| {
            let found = hosts.iter().find(|it| it.0.eq_ignore_ascii_case(address));
            found.map(|it| it.1.clone())
        };
        Self {
            any,
            lookup: Box::new(lookup),
            followed: None,
        }
    }
}

impl<D> ListedHosts<D> {
    /// The transport for a connection that follows no hint.
    pub(super) fn any(&mut self) -> &mut D {
        self.followed = None;
        &mut self.any
    }

    /// The transport to the target of a redirect; `None` if the client should stay.
    pub(super) fn prepare(&mut self, redirect: Redirect) -> Option<D> {
        let Redirect::To(address) = redirect else {
            return None;
        };
        let dial = (self.lookup)(&address)?;
        (self.followed.replace(Arc::clone(&address)) != Some(address)).then_some(dial)
    }

    /// Returns the address of the failed redirect.
    pub(super) const fn on_unreachable(&mut self) -> Option<Arc<str>> {
        self.followed.take()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_listed_host_is_followed_and_only_once() {
        let mut hosts = ListedHosts::new(0, vec![("A:1".to_owned(), 1), ("b:1".to_owned(), 2)]);
        let to = |address: &str| Redirect::To(address.into());
        assert_eq!(hosts.prepare(to("a:2")), None);
        assert_eq!(hosts.prepare(to("c:1")), None);
        assert_eq!(hosts.prepare(to("a:1")), Some(1));
        assert_eq!(hosts.prepare(to("a:1")), None);
        hosts.on_unreachable();
        assert_eq!(hosts.prepare(to("a:1")), Some(1));
        hosts.any();
        assert_eq!(hosts.prepare(to("a:1")), Some(1));
        assert_eq!(hosts.prepare(to("b:1")), Some(2));
    }
}
