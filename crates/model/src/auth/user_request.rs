//! Request and reply types for users.

use serde::{Deserialize, Serialize};

use crate::{PasswordHash, Removal, TopicPermissions, VhostPermissions};

/// A user management request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum UserRequest {
    /// Create or update a user.
    Put(Box<NewUser>),
    /// Create the initial user, with full permissions on the default virtual host, unless that was
    /// done before. An empty name records that there is no initial user.
    Seed(Box<NewUser>),
    /// Replace a password's hash with a new hash of the same password.
    Rehash {
        /// The user's name.
        user: String,
        /// The expected current hash.
        from: PasswordHash,
        /// The new hash.
        to: PasswordHash,
    },
    /// Delete a user with all its permissions.
    Delete {
        /// The user's name.
        name: String,
    },
    /// Set a user's permissions in a virtual host.
    SetPermissions(Box<NewVhostPermissions>),
    /// Revoke a user's access to a virtual host.
    ClearPermissions {
        /// The user's name.
        user: String,
        /// The virtual host's name.
        vhost: String,
    },
    /// Restrict the routing keys that a user may use with an exchange.
    SetTopicPermissions(Box<NewTopicPermissions>),
    /// Remove a user's routing key restrictions.
    ClearTopicPermissions {
        /// The user's name.
        user: String,
        /// The virtual host's name.
        vhost: String,
        /// The exchange's name; `None` = all exchanges of the virtual host.
        exchange: Option<String>,
    },
}

impl UserRequest {
    /// Approximate size of the request's strings.
    #[must_use]
    pub fn weight_bytes(&self) -> usize {
        match self {
            Self::Put(new) | Self::Seed(new) => {
                let tags = new
                    .tags
                    .iter()
                    .flatten()
                    .map(|tag| size_of::<String>() + tag.len());
                new.name.len() + hash_bytes(&new.password) + tags.sum::<usize>()
            }
            Self::Rehash { user, from, to } => user.len() + from.reveal().len() + to.reveal().len(),
            Self::SetPermissions(new) => {
                let it = &new.permissions;
                let patterns = it.configure.len() + it.write.len() + it.read.len();
                new.user.len() + new.vhost.len() + patterns
            }
            Self::SetTopicPermissions(new) => {
                let it = &new.permissions;
                let names = new.user.len() + new.vhost.len() + new.exchange.len();
                names + it.write.len() + it.read.len()
            }
            Self::ClearPermissions { user, vhost } => user.len() + vhost.len(),
            Self::ClearTopicPermissions {
                user,
                vhost,
                exchange,
            } => user.len() + vhost.len() + exchange.as_ref().map_or(0, String::len),
            Self::Delete { name } => name.len(),
        }
    }
}

fn hash_bytes(change: &PasswordChange) -> usize {
    match change {
        PasswordChange::Keep | PasswordChange::Remove => 0,
        PasswordChange::Set(hash) => hash.reveal().len(),
    }
}

/// The reply to a [`UserRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UserReply {
    /// True if the user was created rather than updated.
    Put(Result<bool, PutUserError>),
    /// True if the initial user was created now.
    Seeded(Result<bool, PutUserError>),
    /// Whether the hash was replaced.
    Rehashed(bool),
    /// The user was deleted.
    Deleted(Removal),
    /// The permissions were set or cleared.
    PermissionsChanged(Result<(), PermissionError>),
}

/// A user to create or update.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewUser {
    /// The name: 1 to 255 bytes without control characters.
    pub name: String,
    /// The password change.
    pub password: PasswordChange,
    /// At most 16 tags of 1 to 255 bytes; `None` keeps the current ones.
    pub tags: Option<Vec<String>>,
}

/// A change to a user's password.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PasswordChange {
    /// Keep the current password; a new user gets none.
    Keep,
    /// Disable password login.
    Remove,
    /// Set a new password; clients using the old one must log in again.
    Set(PasswordHash),
}

/// Replaces a user's permissions in a virtual host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewVhostPermissions {
    /// The user's name.
    pub user: String,
    /// The virtual host's name.
    pub vhost: String,
    /// The new permissions.
    pub permissions: VhostPermissions,
}

/// Replaces a user's topic permissions for an exchange.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewTopicPermissions {
    /// The user's name.
    pub user: String,
    /// The virtual host's name.
    pub vhost: String,
    /// The exchange's name.
    pub exchange: String,
    /// The new permissions.
    pub permissions: TopicPermissions,
}

/// Why a user was not created or updated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PutUserError {
    /// The name, a tag or the hash is invalid, or the last administrator would lose its tag.
    Invalid {
        /// What is wrong and what is allowed.
        problem: String,
    },
    /// `limits.users_max` is reached.
    TooMany {
        /// The limit.
        max: u32,
    },
    /// The disk is full.
    Storage,
}

/// Why permissions were not changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PermissionError {
    /// The user does not exist.
    UserNotFound,
    /// The virtual host does not exist.
    VhostNotFound,
    /// A name or pattern is too long.
    Invalid {
        /// What is wrong and what is allowed.
        problem: String,
    },
    /// A per-user or total limit would be exceeded.
    TooMany {
        /// The limit and its value.
        problem: String,
    },
    /// The disk is full.
    Storage,
}
