//! A token's access to the current types of the exchanges.

use std::fmt;

use tanda_model::ExchangeKind;
use tokio::sync::watch;

use crate::credentials::Principals;

#[derive(Clone)]
pub(crate) struct Exchanges(watch::Receiver<Principals>);

impl Exchanges {
    /// `None` if permissions do not depend on the types.
    pub(crate) fn of(principals: &watch::Receiver<Principals>) -> Option<Self> {
        let is_published = principals.borrow().exchanges.is_some();
        is_published.then(|| Self(principals.clone()))
    }

    /// `None` if the exchange does not exist, or this node does not know it yet.
    pub(super) fn kind(&self, vhost: &str, name: &str) -> Option<ExchangeKind> {
        self.0.borrow().exchanges.as_ref()?.find(vhost, name)
    }
}

impl fmt::Debug for Exchanges {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Exchanges").finish_non_exhaustive()
    }
}
