//! The first user of a data directory, and the rules for guest that follow from it.

use tanda_engine::{
    NewUser, NewVhostPermissions, PasswordChange, PasswordHash, VhostPermissions, admin_call,
};
use tanda_node::Node;
use tanda_wal::Disk;

use super::password::{self, Verdict};
use crate::{
    config::{Authenticate, Config, DefaultUser},
    keys::ask,
};

/// The default user's name and password.
pub(crate) const GUEST: &str = "guest";

/// Creates the first user, once per data directory. Writes to the log, so call it before the
/// node's threads start. Returns false if the user cannot be stored.
pub(crate) fn seed<D: Disk>(node: &mut Node<D>, configured: Option<&DefaultUser>) -> bool {
    if node.users().is_seeded() {
        if configured.is_some() {
            tracing::info!(
                "RABBITMQ_DEFAULT_USER, _PASS and _VHOST are not applied, because the data \
                 directory already has users; change users with `tanda user`"
            );
        }
        return true;
    }
    let user = configured.cloned().unwrap_or_default();
    let is_stored = create(node, &user).is_some();
    if is_stored && configured.is_some() {
        tracing::info!(
            user = user.name,
            vhost = user.vhost,
            "created the default user"
        );
    }
    is_stored
}

fn create<D: Disk>(node: &mut Node<D>, user: &DefaultUser) -> Option<()> {
    let hash = password::hash(user.password.as_bytes())?;
    let new = || NewUser {
        name: user.name.clone(),
        password: PasswordChange::Set(PasswordHash::new(&hash)),
        tags: Some(vec!["administrator".to_owned()]),
    };
    if user.vhost != "/" {
        let name = user.vhost.clone();
        ask(node, admin_call::CreateVhost { name })?.ok()?;
        ask(node, admin_call::PutUser { new: new() })?.ok()?;
        let new = NewVhostPermissions {
            user: user.name.clone(),
            vhost: user.vhost.clone(),
            permissions: VhostPermissions {
                configure: ".*".into(),
                write: ".*".into(),
                read: ".*".into(),
            },
        };
        ask(node, admin_call::SetPermissions { new })?.ok()?;
    }
    // This marks the directory as seeded, so it comes last: after a crash, every step is repeated.
    // It creates the user, with all permissions on `/`, only if the user does not exist.
    ask(node, admin_call::SeedUser { new: new() })?
        .ok()
        .map(drop)
}

/// Adapts `auth.loopback_users` and `auth.guest = auto` to the default user and to `bind`.
pub(crate) fn apply_guest_rules<D: Disk>(node: &Node<D>, config: &mut Config) {
    let named = config.default_user.as_ref();
    let default_login = match named.filter(|user| user.is_remote && user.name == GUEST) {
        Some(user) if user.is_default_login() || !has_default_password(node) => {
            tracing::warn!(
                "guest may log in from other machines, because RABBITMQ_DEFAULT_USER or _PASS is \
                 set for guest; outside of tests, use another user with a strong password"
            );
            config.auth_loopback_users.retain(|name| name != GUEST);
            // A definitions file may still set the default password after this check.
            if user.is_default_login() {
                Authenticate::True
            } else {
                Authenticate::False
            }
        }
        Some(_) => {
            tracing::warn!(
                "RABBITMQ_DEFAULT_PASS does not let guest log in from other machines, because \
                 guest still has the default password; change it with `tanda user`, and restart"
            );
            local_default_login(node, config)
        }
        None => local_default_login(node, config),
    };
    if config.auth_guest == Authenticate::Auto {
        config.auth_guest = default_login;
    }
}

/// Without a bootstrap key, guest on loopback may be the only way into a broker that `bind` closed.
fn local_default_login<D: Disk>(node: &Node<D>, config: &Config) -> Authenticate {
    let is_local = config.auth_loopback_users.iter().any(|name| name == GUEST);
    if is_local && config.bind_requires_credentials() && !node.keys().was_bootstrapped() {
        Authenticate::True
    } else {
        Authenticate::Auto
    }
}

fn has_default_password<D: Disk>(node: &Node<D>) -> bool {
    let users = node.users();
    let hash = users.find(GUEST).and_then(|user| user.password.as_ref());
    password::verify(hash.map(PasswordHash::reveal), GUEST.as_bytes()) != Verdict::Wrong
}
