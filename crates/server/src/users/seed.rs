//! The default user.

use tanda_engine::{NewUser, PasswordChange, PasswordHash, admin_call};
use tanda_node::Node;
use tanda_wal::Disk;

use super::password;
use crate::keys::ask;

/// The default user's name and password.
pub(crate) const GUEST: &str = "guest";

/// Creates the default user, once per data directory. Writes to the log, so call it before the
/// node's threads start. Returns false if it cannot be stored.
pub(crate) fn seed<D: Disk>(node: &mut Node<D>) -> bool {
    if node.users().is_seeded() {
        return true;
    }
    let Some(hash) = password::hash(GUEST.as_bytes()) else {
        return false;
    };
    let guest = NewUser {
        name: GUEST.to_owned(),
        password: PasswordChange::Set(PasswordHash::new(&hash)),
        tags: Some(vec!["administrator".to_owned()]),
    };
    matches!(ask(node, admin_call::SeedUser { new: guest }), Some(Ok(_)))
}
