//! The key of the maps that find queues and exchanges by name.

use core::hash::{Hash, Hasher};
use std::sync::Arc;

use hashbrown::Equivalent;
use tanda_model::VhostId;

/// The name of a queue or an exchange in its virtual host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScopedName {
    /// The virtual host.
    pub vhost: VhostId,
    /// The name within it.
    pub name: Arc<str>,
}

/// A borrowed [`ScopedName`], for lookups.
#[derive(Clone, Copy, Debug)]
pub struct ScopedNameRef<'a>(pub VhostId, pub &'a str);

impl Hash for ScopedName {
    #[inline]
    fn hash<H: Hasher>(&self, state: &mut H) {
        ScopedNameRef(self.vhost, &self.name).hash(state);
    }
}

impl Hash for ScopedNameRef<'_> {
    #[inline]
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.hash(state);
        self.1.hash(state);
    }
}

impl Equivalent<ScopedName> for ScopedNameRef<'_> {
    #[inline]
    fn equivalent(&self, key: &ScopedName) -> bool {
        self.0 == key.vhost && self.1 == &*key.name
    }
}
