//! Users, their credentials and their per-virtual-host permissions.
//!
//! The server authorizes clients with an immutable copy of the [`UserTable`]. Password hashes and
//! regular expressions are opaque strings here.

pub(crate) mod published;

use std::sync::Arc;

use tanda_model::{User, UserTable};

use crate::record::users::UserRecord;

/// The catalog of users.
#[derive(Debug)]
pub(crate) struct Users {
    table: UserTable,
    /// The next user id or password version; never reused.
    next_id: u64,
    /// Starts at 1 and grows with each change.
    version: u64,
    /// Total size of all permission strings.
    text_bytes: usize,
}

impl Users {
    pub(super) fn new() -> Self {
        Self {
            table: UserTable::default(),
            next_id: 1,
            version: 1,
            text_bytes: 0,
        }
    }

    pub(crate) const fn table(&self) -> &UserTable {
        &self.table
    }

    pub(crate) const fn next_id(&self) -> u64 {
        self.next_id
    }

    pub(crate) const fn version(&self) -> u64 {
        self.version
    }

    pub(crate) const fn text_bytes(&self) -> usize {
        self.text_bytes
    }

    /// Ignores unknown users: a snapshot can be newer than the records that follow it.
    pub(super) fn apply(&mut self, record: UserRecord) {
        self.version += 1;
        match record {
            UserRecord::Put(user) => self.insert(Arc::unwrap_or_clone(user)),
            UserRecord::Deleted(name) => {
                if let Some(user) = self.table.remove(&name) {
                    self.text_bytes -= user.text_bytes();
                }
            }
            UserRecord::Counters { next_id, is_seeded } => {
                self.next_id = self.next_id.max(next_id);
                self.table.is_seeded |= is_seeded;
            }
            UserRecord::Permissions {
                user,
                vhost,
                permissions,
            } => self.change(&user, |user| {
                match permissions {
                    Some(permissions) => user.permissions.insert(vhost, permissions),
                    None => user.permissions.remove(&vhost),
                };
            }),
            UserRecord::TopicPermissions {
                user,
                vhost,
                exchange,
                permissions,
            } => self.change(&user, |user| {
                match permissions {
                    Some(permissions) => user.topics.insert((vhost, exchange), permissions),
                    None => user.topics.remove(&(vhost, exchange)),
                };
            }),
        }
    }

    /// Emits the records of the user that follows `after`, preceded by the counters on the first
    /// call. Returns its name, or `None` when done.
    pub(super) fn snapshot(
        &self,
        after: Option<&str>,
        mut emit: impl FnMut(UserRecord),
    ) -> Option<Arc<str>> {
        if after.is_none() {
            emit(UserRecord::Counters {
                next_id: self.next_id,
                is_seeded: self.table.is_seeded,
            });
        }
        let user = self.table.after(after)?;
        emit(UserRecord::Put(Arc::clone(user)));
        for (vhost, permissions) in &user.permissions {
            emit(UserRecord::Permissions {
                user: Arc::clone(&user.name),
                vhost: Arc::clone(vhost),
                permissions: Some(permissions.clone()),
            });
        }
        for ((vhost, exchange), permissions) in &user.topics {
            emit(UserRecord::TopicPermissions {
                user: Arc::clone(&user.name),
                vhost: Arc::clone(vhost),
                exchange: Arc::clone(exchange),
                permissions: Some(permissions.clone()),
            });
        }
        Some(Arc::clone(&user.name))
    }

    /// Adds or updates a user. A user with the same name and another id is replaced,
    /// and its permissions are dropped.
    fn insert(&mut self, mut user: User) {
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
    }

    /// Modifies a user, if it exists.
    fn change(&mut self, name: &str, change: impl FnOnce(&mut User)) {
        let Some(user) = self.table.find(name) else {
            return;
        };
        let mut changed = User::clone(user);
        change(&mut changed);
        self.replace(changed);
    }

    /// Removes all permissions for a deleted virtual host.
    pub(super) fn forget_vhost(&mut self, vhost: &str) {
        let names: Vec<Arc<str>> = self
            .table
            .iter()
            .filter(|user| user.has_permissions_in(vhost))
            .map(|user| Arc::clone(&user.name))
            .collect();
        for name in names {
            self.version += 1;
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
