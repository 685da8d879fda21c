//! Users, their credentials and their per-virtual-host permissions.
//!
//! Maintains the catalog, its records and limits, and an immutable [`UserTable`] that the server
//! uses to authorize clients locally. Password hashes and regular expressions are opaque strings
//! here.
//!
//! ```text
//!  AdminRequest ──► on_users ──► records (User, Permission) ──► Journal
//!                       │
//!                       └──► UserTable ──► (once durable) listeners
//! ```

pub(crate) mod record;

use std::sync::Arc;

use crate::{User, UserTable};

/// The catalog of users.
#[derive(Debug)]
pub(crate) struct Users {
    pub(crate) table: UserTable,
    /// The next user id or password version; never reused.
    pub(crate) next_id: u64,
    /// The table has changed since it was last taken.
    pub(crate) is_changed: bool,
    /// Total size of all permission strings.
    pub(crate) text_bytes: usize,
}

impl Users {
    pub(crate) fn new() -> Self {
        Self {
            table: UserTable::default(),
            next_id: 1,
            is_changed: true,
            text_bytes: 0,
        }
    }

    /// Adds or updates a user. A user with the same name and another id is replaced,
    /// and its permissions are dropped.
    pub(crate) fn insert(&mut self, mut user: User) {
        let newest = user.id.0.max(user.password_version);
        self.next_id = self.next_id.max(newest.saturating_add(1));
        let before = self.table.find(&user.name);
        if let Some(before) = before.filter(|before| before.id == user.id) {
            user.permissions = before.permissions.clone();
            user.topics = before.topics.clone();
        }
        self.replace(user);
    }

    fn replace(&mut self, user: User) {
        self.text_bytes += user.text_bytes();
        if let Some(before) = self.table.insert(Arc::new(user)) {
            self.text_bytes -= before.text_bytes();
        }
        self.is_changed = true;
    }

    /// Removes a user and its permissions. The user may be unknown if the start of the
    /// log was truncated.
    pub(crate) fn remove(&mut self, name: &str) {
        if let Some(user) = self.table.remove(name) {
            self.text_bytes -= user.text_bytes();
            self.is_changed = true;
        }
    }

    /// Modifies a user, if it exists.
    pub(crate) fn change(&mut self, name: &str, change: impl FnOnce(&mut User)) {
        let Some(user) = self.table.find(name) else {
            return;
        };
        let mut changed = User::clone(user);
        change(&mut changed);
        self.replace(changed);
    }

    /// Removes all permissions for a deleted virtual host.
    pub(crate) fn forget_vhost(&mut self, vhost: &str) {
        let names: Vec<Arc<str>> = self
            .table
            .iter()
            .filter(|user| user.has_permissions_in(vhost))
            .map(|user| Arc::clone(&user.name))
            .collect();
        for name in names {
            self.change(&name, |user| {
                user.permissions.remove(vhost);
                user.topics.retain(|(of, _), _| &**of != vhost);
            });
        }
    }

    /// Approximate memory usage.
    pub(crate) fn memory_bytes(&self) -> usize {
        const USER: usize = 1024;
        self.table.len() * USER + self.text_bytes * 2
    }

    pub(crate) fn assert_invariants(&self) {
        let bytes: usize = self.table.iter().map(|user| user.text_bytes()).sum();
        assert_eq!(bytes, self.text_bytes, "bytes of permissions");
        for user in self.table.iter() {
            let newest = user.id.0.max(user.password_version);
            assert!(
                newest < self.next_id,
                "user {} has {newest}, {} is next",
                user.name,
                self.next_id
            );
        }
    }
}

#[cfg(test)]
mod tests;
