//! Handles user and permission requests.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::leader::Cx;
use crate::state::topology::DEFAULT_VHOST;
use crate::state::users::record::{
    encode_permissions, encode_topic_permissions, encode_user, encode_user_deleted,
};
use crate::{
    Engine, NewTopicPermissions, NewUser, NewVhostPermissions, PasswordChange, PasswordHash,
    PermissionError, PutUserError, User, UserId, UserNotFound, UserReply, UserRequest, UserTable,
    VhostPermissions,
};

/// Applies to user names, tags and exchange names.
const NAME_BYTES_MAX: usize = 255;
/// Maximum tags per user.
const TAGS_MAX: usize = 16;
const HASH_BYTES_MAX: usize = 1024;

impl Engine {
    /// Returns the user table if it changed since the last call. Use it only once the journal is
    /// durable up to its current end.
    #[must_use]
    pub fn take_users(&mut self) -> Option<Arc<UserTable>> {
        core::mem::take(&mut self.state.users.is_changed)
            .then(|| Arc::new(self.state.users.table.clone()))
    }

    pub(crate) fn on_user(&mut self, cx: &mut Cx<'_>, request: UserRequest) -> UserReply {
        match request {
            UserRequest::Put(new) => UserReply::Put(self.put_user(cx, *new)),
            UserRequest::Seed(new) => UserReply::Seeded(self.seed_user(cx, *new)),
            UserRequest::Rehash { user, from, to } => {
                UserReply::Rehashed(self.rehash_password(cx, &user, (&from, to)))
            }
            UserRequest::Delete { name } => UserReply::Deleted(self.delete_user(cx, &name)),
            UserRequest::SetPermissions(new) => {
                UserReply::PermissionsChanged(self.set_permissions(cx, *new))
            }
            UserRequest::ClearPermissions { user, vhost } => {
                UserReply::PermissionsChanged(self.clear_permissions(cx, (&user, &vhost)))
            }
            UserRequest::SetTopicPermissions(new) => {
                UserReply::PermissionsChanged(self.set_topic_permissions(cx, &new))
            }
            UserRequest::ClearTopicPermissions {
                user,
                vhost,
                exchange,
            } => {
                let scope = (user.as_str(), vhost.as_str());
                let cleared = self.clear_topic_permissions(cx, scope, exchange.as_deref());
                UserReply::PermissionsChanged(cleared)
            }
        }
    }

    /// Creates or updates a user; returns true if it is new.
    fn put_user(&mut self, cx: &mut Cx<'_>, new: NewUser) -> Result<bool, PutUserError> {
        check(&new)?;
        let before = self.state.users.table.find(&new.name).map(Arc::clone);
        if before.is_none() {
            self.check_user_capacity()?;
        }
        let is_new = before.is_none();
        let next = self.state.users.next_id;
        let mut user = before.map_or_else(
            || User {
                id: UserId(next),
                name: new.name.as_str().into(),
                password: None,
                password_version: next,
                tags: [].into(),
                permissions: BTreeMap::new(),
                topics: BTreeMap::new(),
            },
            |user| User::clone(&user),
        );
        match new.password {
            PasswordChange::Keep => {}
            PasswordChange::Remove => {
                user.password = None;
                user.password_version = next;
            }
            PasswordChange::Set(hash) => {
                user.password = Some(hash);
                user.password_version = next;
            }
        }
        if let Some(tags) = new.tags {
            user.tags = tags.into_iter().map(String::into_boxed_str).collect();
        }
        self.write_user(cx, user);
        Ok(is_new)
    }

    fn write_user(&mut self, cx: &mut Cx<'_>, user: User) {
        encode_user(&mut self.record, cx.now, &user);
        cx.journal.append(&self.record);
        self.state.users.insert(user);
    }

    fn check_user_capacity(&self) -> Result<(), PutUserError> {
        if self.space.is_full {
            return Err(PutUserError::Storage);
        }
        let max = self.config.limits.users_max;
        if self.state.users.table.len() >= max as usize {
            return Err(PutUserError::TooMany { max });
        }
        Ok(())
    }

    /// Creates the initial user with full permissions on the default virtual host, only once even
    /// if it is later deleted. Returns false if that was done before or the name is taken.
    fn seed_user(&mut self, cx: &mut Cx<'_>, new: NewUser) -> Result<bool, PutUserError> {
        if self.state.users.table.is_seeded {
            return Ok(false);
        }
        let is_there = self.state.users.table.find(&new.name).is_some();
        if !is_there {
            let name = new.name.clone();
            self.put_user(cx, new)?;
            let all: Arc<str> = ".*".into();
            let permissions = VhostPermissions {
                configure: Arc::clone(&all),
                write: Arc::clone(&all),
                read: all,
            };
            self.write_permissions(cx, (&name, DEFAULT_VHOST), permissions);
        }
        self.state.users.encode_seeded(&mut self.record, cx.now);
        cx.journal.append(&self.record);
        Ok(!is_there)
    }

    /// Replaces a password's hash if it still equals `from`.
    fn rehash_password(
        &mut self,
        cx: &mut Cx<'_>,
        name: &str,
        (from, to): (&PasswordHash, PasswordHash),
    ) -> bool {
        let fits = (1..=HASH_BYTES_MAX).contains(&to.reveal().len());
        let user = self.state.users.table.find(name).filter(|_| fits);
        let Some(user) = user.filter(|user| user.password.as_ref() == Some(from)) else {
            return false;
        };
        let mut user = User::clone(user);
        user.password = Some(to);
        self.write_user(cx, user);
        true
    }

    fn delete_user(&mut self, cx: &mut Cx<'_>, name: &str) -> Result<(), UserNotFound> {
        self.state.users.table.find(name).ok_or(UserNotFound)?;
        encode_user_deleted(&mut self.record, cx.now, name);
        cx.journal.append(&self.record);
        self.state.users.remove(name);
        Ok(())
    }

    fn set_permissions(
        &mut self,
        cx: &mut Cx<'_>,
        new: NewVhostPermissions,
    ) -> Result<(), PermissionError> {
        let it = &new.permissions;
        let user = self.check_permission(
            (&new.user, &new.vhost),
            &[&it.configure, &it.write, &it.read],
        )?;
        let had = user.permissions.get(new.vhost.as_str());
        let had = had.map_or(0, |it| {
            new.vhost.len() + it.configure.len() + it.write.len() + it.read.len()
        });
        let more = new.vhost.len() + it.configure.len() + it.write.len() + it.read.len();
        self.check_permission_capacity(had, more)?;
        self.write_permissions(cx, (&new.user, &new.vhost), new.permissions);
        Ok(())
    }

    fn write_permissions(
        &mut self,
        cx: &mut Cx<'_>,
        (user, vhost): (&str, &str),
        permissions: VhostPermissions,
    ) {
        encode_permissions(&mut self.record, cx.now, (user, vhost), Some(&permissions));
        cx.journal.append(&self.record);
        self.state.users.change(user, |user| {
            user.permissions.insert(vhost.into(), permissions);
        });
    }

    /// Idempotent.
    fn clear_permissions(
        &mut self,
        cx: &mut Cx<'_>,
        (name, vhost): (&str, &str),
    ) -> Result<(), PermissionError> {
        let user = self.check_user_and_vhost(name, vhost)?;
        if user.permissions.contains_key(vhost) {
            encode_permissions(&mut self.record, cx.now, (name, vhost), None);
            cx.journal.append(&self.record);
            self.state.users.change(name, |user| {
                user.permissions.remove(vhost);
            });
        }
        Ok(())
    }

    fn set_topic_permissions(
        &mut self,
        cx: &mut Cx<'_>,
        new: &NewTopicPermissions,
    ) -> Result<(), PermissionError> {
        let it = &new.permissions;
        let user = self.check_permission((&new.user, &new.vhost), &[&it.write, &it.read])?;
        let len = new.exchange.len();
        if len > NAME_BYTES_MAX {
            let problem = format!(
                "an exchange name may have at most {NAME_BYTES_MAX} bytes, but this \
                     one has {len}"
            );
            return Err(PermissionError::Invalid { problem });
        }
        let scope = (Arc::from(new.vhost.as_str()), Arc::from(&*new.exchange));
        let names = new.vhost.len() + len;
        let had = user.topics.get(&scope);
        let max = self.config.limits.topic_permissions_max;
        if had.is_none() && user.topics.len() >= max {
            let problem = format!("a user may have topic permissions for at most {max} exchanges");
            return Err(PermissionError::TooMany { problem });
        }
        let had = had.map_or(0, |it| names + it.write.len() + it.read.len());
        self.check_permission_capacity(had, names + it.write.len() + it.read.len())?;
        let texts = (&*new.user, &*new.vhost, &*new.exchange);
        encode_topic_permissions(&mut self.record, cx.now, texts, Some(it));
        cx.journal.append(&self.record);
        self.state.users.change(&new.user, |user| {
            user.topics.insert(scope, it.clone());
        });
        Ok(())
    }

    /// Clears the permissions for one exchange or all exchanges of the virtual host. Idempotent.
    fn clear_topic_permissions(
        &mut self,
        cx: &mut Cx<'_>,
        (name, vhost): (&str, &str),
        exchange: Option<&str>,
    ) -> Result<(), PermissionError> {
        let user = self.check_user_and_vhost(name, vhost)?;
        let is_match = |of: &str, it: &str| of == vhost && exchange.is_none_or(|name| name == it);
        let scopes = user.topics.keys();
        let scopes: Vec<_> = scopes
            .filter(|(of, it)| is_match(of, it))
            .cloned()
            .collect();
        for scope in scopes {
            encode_topic_permissions(&mut self.record, cx.now, (name, vhost, &scope.1), None);
            cx.journal.append(&self.record);
            self.state.users.change(name, |user| {
                user.topics.remove(&scope);
            });
        }
        Ok(())
    }

    /// Checks that the user and the virtual host exist.
    fn check_user_and_vhost(&self, user: &str, vhost: &str) -> Result<&Arc<User>, PermissionError> {
        let user = self.state.users.table.find(user);
        let user = user.ok_or(PermissionError::UserNotFound)?;
        let found = self.state.topology.find_vhost(vhost);
        found.ok_or(PermissionError::VhostNotFound)?;
        Ok(user)
    }

    fn check_permission(
        &self,
        (user, vhost): (&str, &str),
        patterns: &[&str],
    ) -> Result<&Arc<User>, PermissionError> {
        let user = self.check_user_and_vhost(user, vhost)?;
        if self.space.is_full {
            return Err(PermissionError::Storage);
        }
        let max = self.config.limits.regex_bytes_max;
        let long = patterns.iter().find(|it| it.len() > max);
        if let Some(long) = long {
            let len = long.len();
            let problem = format!(
                "a regular expression may have at most {max} bytes, but this one has {len}"
            );
            return Err(PermissionError::Invalid { problem });
        }
        Ok(user)
    }

    fn check_permission_capacity(&self, had: usize, more: usize) -> Result<(), PermissionError> {
        let max = self.config.limits.regex_total_bytes_max;
        if self.state.users.text_bytes - had + more > max {
            let problem = format!("the permissions of all users may total at most {max} bytes");
            return Err(PermissionError::TooMany { problem });
        }
        Ok(())
    }
}

fn check(new: &NewUser) -> Result<(), PutUserError> {
    let invalid = |problem| Err(PutUserError::Invalid { problem });
    if let Some(problem) = name_problem("a user's name", &new.name) {
        return invalid(problem);
    }
    let tags = new.tags.as_deref().unwrap_or_default();
    if tags.len() > TAGS_MAX {
        let count = tags.len();
        return invalid(format!(
            "a user may have at most {TAGS_MAX} tags, but this one has {count}"
        ));
    }
    let problems = tags.iter().map(|tag| name_problem("a tag", tag));
    if let Some(problem) = problems.flatten().next() {
        return invalid(problem);
    }
    if let PasswordChange::Set(hash) = &new.password {
        let len = hash.reveal().len();
        if len == 0 || len > HASH_BYTES_MAX {
            return invalid(format!(
                "a password hash must have 1 to {HASH_BYTES_MAX} bytes, not {len}"
            ));
        }
    }
    Ok(())
}

fn name_problem(subject: &str, name: &str) -> Option<String> {
    let len = name.len();
    if len == 0 || len > NAME_BYTES_MAX {
        return Some(format!(
            "{subject} must have 1 to {NAME_BYTES_MAX} bytes, not {len}"
        ));
    }
    let bad = name.chars().find(|c| c.is_control())?;
    Some(format!(
        "{subject} must not contain control characters, but this one has {bad:?}"
    ))
}
