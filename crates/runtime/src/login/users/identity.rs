//! A user's compiled permissions.

use std::{collections::BTreeMap, sync::Arc};

use tanda_model::{Subject, User};
use tanda_session::login::{Identity, Permission, Role, TopicAccess};

use crate::credentials::pattern::{Pattern, topic_variables};

/// A user and their permissions, shared by all their connections.
///
/// Decisions are not cached: sessions ask once per channel and exchange, and an expression without
/// look-around takes tens of nanoseconds.
#[derive(Debug)]
pub(super) struct UserIdentity {
    user: Arc<User>,
    vhosts: BTreeMap<Arc<str>, Allowed>,
    may_impersonate: bool,
    role: Role,
}

/// The permissions in one virtual host.
#[derive(Debug)]
struct Allowed {
    configure: Pattern,
    write: Pattern,
    read: Pattern,
    /// The write and read patterns for routing keys, by exchange.
    topics: BTreeMap<Arc<str>, (Pattern, Pattern)>,
}

impl UserIdentity {
    pub(super) fn new(user: &Arc<User>) -> Self {
        let vhosts = user.permissions.iter().map(|(vhost, it)| {
            let topics = user.topics.iter().filter(|((of, _), _)| of == vhost);
            let topics = topics.map(|((_, exchange), it)| {
                let compile = |text| Pattern::checked(text, &topic_variables(&user.name, vhost));
                (
                    Arc::clone(exchange),
                    (compile(&it.write), compile(&it.read)),
                )
            });
            let allowed = Allowed {
                configure: Pattern::checked(&it.configure, &[]),
                write: Pattern::checked(&it.write, &[]),
                read: Pattern::checked(&it.read, &[]),
                topics: topics.collect(),
            };
            (Arc::clone(vhost), allowed)
        });
        Self {
            vhosts: vhosts.collect(),
            may_impersonate: user.has_tag("impersonator"),
            role: Role::of(user),
            user: Arc::clone(user),
        }
    }

    /// The version of the user that this was compiled from.
    pub(super) const fn user(&self) -> &Arc<User> {
        &self.user
    }

    fn topic(&self, vhost: &str, exchange: &str) -> Option<&(Pattern, Pattern)> {
        self.vhosts.get(vhost)?.topics.get(exchange)
    }
}

impl Identity for UserIdentity {
    fn needs_no_renewal(&self) -> bool {
        true
    }

    fn name(&self) -> &str {
        &self.user.name
    }

    fn role(&self) -> Role {
        self.role
    }

    fn may_impersonate(&self) -> bool {
        self.may_impersonate
    }

    fn subject(&self) -> Option<Subject> {
        Some(Subject::User(Arc::clone(&self.user.name)))
    }

    fn may_open(&self, vhost: &str) -> bool {
        self.vhosts.contains_key(vhost)
    }

    fn may(&self, permission: Permission, vhost: &str, name: &str) -> bool {
        let Some(allowed) = self.vhosts.get(vhost) else {
            return false;
        };
        let pattern = match permission {
            Permission::Configure => &allowed.configure,
            Permission::Write => &allowed.write,
            Permission::Read => &allowed.read,
        };
        pattern.matches(name)
    }

    fn restricts_keys(&self, vhost: &str, exchange: &str) -> bool {
        self.topic(vhost, exchange).is_some()
    }

    fn may_use_key(&self, access: TopicAccess<'_>) -> bool {
        let Some((write, read)) = self.topic(access.vhost, access.exchange) else {
            return true;
        };
        match access.permission {
            Permission::Write => write.matches(access.key),
            Permission::Read => read.matches(access.key),
            Permission::Configure => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use tanda_model::{TopicPermissions, UserId, VhostPermissions};

    use super::*;

    fn anna() -> UserIdentity {
        let shop = VhostPermissions {
            configure: "".into(),
            write: "^(amq\\.default|orders)$".into(),
            read: ".*".into(),
        };
        let topic = TopicPermissions {
            write: "^{username}\\.{vhost}\\.".into(),
            read: "".into(),
        };
        UserIdentity::new(&Arc::new(User {
            id: UserId(1),
            name: "a.a".into(),
            password: None,
            password_version: 1,
            tags: ["impersonator".into()].into(),
            permissions: [("shop".into(), shop)].into(),
            topics: [(("shop".into(), "t".into()), topic)].into(),
        }))
    }

    #[test]
    fn permissions_are_of_one_virtual_host() {
        use Permission::{Configure, Read, Write};
        let anna = anna();
        assert!(anna.may_open("shop") && !anna.may_open("/"));
        assert!(!anna.may(Read, "/", "orders"));
        assert!(anna.may(Read, "shop", "anything"));
        assert!(anna.may(Write, "shop", "orders") && !anna.may(Write, "shop", "orders2"));
        assert!(anna.may(Write, "shop", "amq.default"));
        assert!(!anna.may(Configure, "shop", "orders"));
        assert!(anna.may_impersonate() && !anna.is_unrestricted());
    }

    #[test]
    fn topic_permissions_restrict_only_their_exchange() {
        let anna = anna();
        let access = |permission, exchange, key| {
            anna.may_use_key(TopicAccess {
                vhost: "shop",
                exchange,
                key,
                permission,
            })
        };
        assert!(anna.restricts_keys("shop", "t"));
        assert!(!anna.restricts_keys("shop", "u") && !anna.restricts_keys("/", "t"));
        assert!(access(Permission::Write, "t", "a.a.shop.x"));
        // The user name is matched literally.
        assert!(!access(Permission::Write, "t", "aXa.shop.x"));
        assert!(!access(Permission::Read, "t", "a.a.shop.x"));
        assert!(access(Permission::Write, "u", "x"));
    }
}
