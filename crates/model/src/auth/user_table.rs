//! An immutable table of users.

use core::fmt;
use core::ops::Bound::{Excluded, Unbounded};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// The default user's name and password.
pub const GUEST: &str = "guest";

/// A user's id. Never reused, so a recreated user differs from a deleted one with the same name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct UserId(pub u64);

impl UserId {
    /// The ID of a data directory's first user. It stays unused if the directory starts with none.
    pub const FIRST: Self = Self(1);
}

/// A password hash, opaque to the engine and redacted in `Debug` output.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct PasswordHash(Arc<str>);

impl PasswordHash {
    /// Wraps a hash.
    #[must_use]
    pub fn new(text: &str) -> Self {
        Self(text.into())
    }

    /// The hash string, for password verification.
    #[must_use]
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for PasswordHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PasswordHash(..)")
    }
}

/// A user's permissions in one virtual host, as regular expressions over exchange and queue names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct VhostPermissions {
    /// Resources that may be created and deleted.
    pub configure: Arc<str>,
    /// Resources that may be written to.
    pub write: Arc<str>,
    /// Resources that may be read from.
    pub read: Arc<str>,
}

/// The routing keys that a user may use with one exchange, as regular expressions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TopicPermissions {
    /// When publishing.
    pub write: Arc<str>,
    /// When binding.
    pub read: Arc<str>,
}

/// A user.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct User {
    /// The id.
    pub id: UserId,
    /// The name: 1 to 255 bytes.
    pub name: Arc<str>,
    /// `None` if the user can log in only with a certificate.
    pub password: Option<PasswordHash>,
    /// Changes with the password, but not on a rehash.
    pub password_version: u64,
    /// Tags such as `administrator`.
    pub tags: Arc<[Box<str>]>,
    /// By virtual host.
    pub permissions: BTreeMap<Arc<str>, VhostPermissions>,
    /// By virtual host and exchange.
    pub topics: BTreeMap<(Arc<str>, Arc<str>), TopicPermissions>,
}

impl User {
    /// Whether this is the guest that the data directory has had from its start.
    #[must_use]
    pub fn is_initial_guest(&self) -> bool {
        &*self.name == GUEST && self.id == UserId::FIRST
    }

    /// Whether this is the initial guest with its initial password. A new user's password version
    /// is its ID.
    #[must_use]
    pub fn is_unchanged_guest(&self) -> bool {
        self.is_initial_guest() && self.password_version == self.id.0
    }

    /// Whether the user has `tag`.
    #[must_use]
    pub fn has_tag(&self, tag: &str) -> bool {
        self.tags.iter().any(|it| &**it == tag)
    }

    /// Whether the user has permissions or topic permissions in a virtual host.
    pub fn has_permissions_in(&self, vhost: &str) -> bool {
        self.permissions.contains_key(vhost) || self.topics.keys().any(|(of, _)| &**of == vhost)
    }

    /// The total length of the user's strings, for memory accounting.
    pub fn text_bytes(&self) -> usize {
        let all = self.permissions.iter();
        let all = all
            .map(|(vhost, it)| vhost.len() + it.configure.len() + it.write.len() + it.read.len());
        let topics = self.topics.iter();
        let topics = topics.map(|((vhost, exchange), it)| {
            vhost.len() + exchange.len() + it.write.len() + it.read.len()
        });
        all.sum::<usize>() + topics.sum::<usize>()
    }
}

/// An immutable version of all users; cheap to share.
#[derive(Clone, Debug, Default, Hash)]
pub struct UserTable {
    by_name: BTreeMap<Arc<str>, Arc<User>>,
    /// See [`Self::effective()`].
    effective: BTreeMap<Arc<str>, Arc<User>>,
    /// See [`Self::is_seeded()`].
    pub is_seeded: bool,
}

impl FromIterator<User> for UserTable {
    fn from_iter<T: IntoIterator<Item = User>>(users: T) -> Self {
        let users = users
            .into_iter()
            .map(|user| (Arc::clone(&user.name), Arc::new(user)));
        Self {
            by_name: users.collect(),
            ..Self::default()
        }
    }
}

impl UserTable {
    /// Finds a user by name.
    #[must_use]
    pub fn find(&self, name: &str) -> Option<&Arc<User>> {
        self.by_name.get(name)
    }

    /// The user without the topic permissions that have no effect. A user from another version of
    /// the table keeps them all.
    #[must_use]
    pub fn effective<'a>(&'a self, user: &'a Arc<User>) -> &'a Arc<User> {
        let is_current = || {
            self.find(&user.name)
                .is_some_and(|it| Arc::ptr_eq(it, user))
        };
        self.effective
            .get(&user.name)
            .filter(|_| is_current())
            .unwrap_or(user)
    }

    /// Makes the topic permissions for these virtual hosts and exchanges ineffective.
    pub fn ignore_topics(&mut self, exchanges: &BTreeSet<(Arc<str>, Arc<str>)>) {
        for (name, user) in &mut self.by_name {
            if user.topics.keys().any(|it| exchanges.contains(it)) {
                let mut effective = User::clone(user);
                effective.topics.retain(|it, _| !exchanges.contains(it));
                self.effective.insert(Arc::clone(name), Arc::new(effective));
                // Connections notice a change by the user's address.
                *user = Arc::new(User::clone(user));
            }
        }
    }

    /// All users, by name.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<User>> {
        self.by_name.values()
    }

    /// Number of users.
    #[must_use]
    pub fn len(&self) -> usize {
        self.by_name.len()
    }

    /// Whether there are no users.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    /// Whether the initial user was ever created, even if it was since deleted.
    #[must_use]
    pub const fn is_seeded(&self) -> bool {
        self.is_seeded
    }

    /// Whether there has ever been no user guest. A guest that is created later has another ID, so
    /// this stays true.
    #[must_use]
    pub fn has_lacked_guest(&self) -> bool {
        self.is_seeded && !self.find(GUEST).is_some_and(|it| it.is_initial_guest())
    }

    /// The next user in name order, or the first if `name` is `None`.
    pub fn after(&self, name: Option<&str>) -> Option<&Arc<User>> {
        let from = name.map_or(Unbounded, Excluded);
        let mut rest = self.by_name.range::<str, _>((from, Unbounded));
        rest.next().map(|(_, user)| user)
    }

    /// Adds a user, and returns the one that it replaces.
    pub fn insert(&mut self, user: Arc<User>) -> Option<Arc<User>> {
        self.by_name.insert(Arc::clone(&user.name), user)
    }

    /// Removes a user and returns it.
    pub fn remove(&mut self, name: &str) -> Option<Arc<User>> {
        self.by_name.remove(name)
    }
}
