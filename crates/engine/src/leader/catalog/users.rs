//! Handles user and permission requests.

use std::collections::BTreeMap;
use std::sync::Arc;

use tanda_model::{
    ADMINISTRATOR, Administrators, Millis, NewTopicPermissions, NewUser, NewVhostPermissions,
    PasswordChange, PasswordHash, PermissionError, PutUserError, Removal, User, UserId, UserReply,
    UserRequest, VhostPermissions,
};
use tanda_routing::DEFAULT_VHOST;

use super::{Decision, administrators};
use crate::leader::store::QueueStore;
use crate::record::users::UserRecord;

/// Applies to user names, tags and exchange names.
const NAME_BYTES_MAX: usize = 255;
/// Maximum tags per user.
const TAGS_MAX: usize = 16;
const HASH_BYTES_MAX: usize = 1024;

pub(crate) struct UserAdmin<'a>(pub(crate) &'a QueueStore);

impl UserAdmin<'_> {
    pub(crate) fn decide(&self, now: Millis, request: UserRequest) -> Decision<UserReply> {
        let changed = UserReply::PermissionsChanged;
        match request {
            UserRequest::Put(new) => {
                let checked = self.check_tags(now, &new);
                Decision::flatten(checked.and_then(|()| self.put(*new)), UserReply::Put)
            }
            UserRequest::Seed(new) => Decision::flatten(self.seed(*new), UserReply::Seeded),
            UserRequest::Rehash { user, from, to } => {
                let record = self.rehash(&user, &from, to);
                let reply = UserReply::Rehashed(record.is_some());
                Decision::new(record, reply)
            }
            UserRequest::Delete { name } => {
                let outcome = self.check_deletion(now, &name);
                let record =
                    (outcome == Removal::Done(())).then(|| UserRecord::Deleted(name.into()));
                Decision::new(record, UserReply::Deleted(outcome))
            }
            UserRequest::SetPermissions(new) => {
                Decision::flatten(self.set_permissions(*new), changed)
            }
            UserRequest::ClearPermissions { user, vhost } => {
                Decision::flatten(self.clear_permissions(&user, &vhost), changed)
            }
            UserRequest::SetTopicPermissions(new) => {
                Decision::flatten(self.set_topic_permissions(*new), changed)
            }
            UserRequest::ClearTopicPermissions {
                user,
                vhost,
                exchange,
            } => {
                let cleared = self.clear_topic_permissions(&user, &vhost, exchange.as_deref());
                Decision::flatten(cleared, changed)
            }
        }
    }

    /// Creates or updates a user. The reply is true if the user is new.
    fn put(&self, new: NewUser) -> Result<Decision<bool>, PutUserError> {
        check(&new)?;
        let before = self.0.users().table().find(&new.name);
        if before.is_none() {
            self.check_user_capacity()?;
        }
        let next = self.0.users().next_id();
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
            |user| User::clone(user),
        );
        match new.password {
            PasswordChange::Keep => {}
            // Several nodes may load the same definitions at once, while clients log in.
            PasswordChange::Set(hash) if user.password.as_ref() == Some(&hash) => {}
            PasswordChange::Remove => (user.password, user.password_version) = (None, next),
            PasswordChange::Set(hash) => {
                (user.password, user.password_version) = (Some(hash), next)
            }
        }
        if let Some(tags) = new.tags {
            user.tags = tags.into_iter().map(String::into_boxed_str).collect();
        }
        let record = UserRecord::Put(user.into());
        Ok(Decision::new([record], before.is_none()))
    }

    fn check_user_capacity(&self) -> Result<(), PutUserError> {
        if self.0.space().is_full {
            return Err(PutUserError::Storage);
        }
        let max = self.0.config().limits.users_max;
        if self.0.users().table().len() >= max as usize {
            return Err(PutUserError::TooMany { max });
        }
        Ok(())
    }

    /// Creates the initial user with full permissions on the default virtual host, only once even
    /// if it is later deleted. The reply is false if that was done before, or the name is taken or
    /// empty.
    fn seed(&self, new: NewUser) -> Result<Decision<bool>, PutUserError> {
        let mut decision = Decision::unchanged(false);
        if self.0.users().table().is_seeded() {
            return Ok(decision);
        }
        let mut next_id = self.0.users().next_id();
        if !new.name.is_empty() && self.0.users().table().find(&new.name).is_none() {
            let all = || ".*".into();
            let permissions = UserRecord::Permissions {
                user: new.name.as_str().into(),
                vhost: DEFAULT_VHOST.into(),
                permissions: Some(VhostPermissions {
                    configure: all(),
                    write: all(),
                    read: all(),
                }),
            };
            decision = self.put(new)?;
            decision.records.push(permissions.into());
            next_id += 1;
        }
        let seeded = UserRecord::Counters {
            // No later guest may pass for the initial one.
            next_id: next_id.max(UserId::FIRST.0 + 1),
            is_seeded: true,
        };
        decision.records.push(seeded.into());
        Ok(decision)
    }

    /// Replaces a password's hash if it still equals `from`.
    fn rehash(&self, name: &str, from: &PasswordHash, to: PasswordHash) -> Option<UserRecord> {
        let fits = (1..=HASH_BYTES_MAX).contains(&to.reveal().len());
        let mut user = User::clone(self.0.users().table().find(name).filter(|_| fits)?);
        let before = user.password.replace(to)?;
        (before == *from).then(|| UserRecord::Put(user.into()))
    }

    fn check_deletion(&self, now: Millis, name: &str) -> Removal {
        match self.0.users().table().find(name) {
            None => Removal::NotFound,
            Some(user) if self.is_needed(now, user) => Removal::LastAdministrator,
            Some(_) => Removal::Done(()),
        }
    }

    /// Refuses to take the tag from the last administrator.
    fn check_tags(&self, now: Millis, new: &NewUser) -> Result<(), PutUserError> {
        let lacks_tag = |tags: &Vec<String>| tags.iter().all(|it| it != ADMINISTRATOR);
        let before = self.0.users().table().find(&new.name);
        if new.tags.as_ref().is_some_and(lacks_tag)
            && before.is_some_and(|it| it.has_tag(ADMINISTRATOR) && self.is_needed(now, it))
        {
            let problem = format!("{}; {}", Administrators::NONE_LEFT, Administrators::HINT);
            return Err(PutUserError::Invalid { problem });
        }
        Ok(())
    }

    fn is_needed(&self, now: Millis, user: &User) -> bool {
        administrators(self.0, now).is_some_and(|all| all.depend_on_users(|it| it.id == user.id))
    }

    fn set_permissions(&self, new: NewVhostPermissions) -> Result<Decision, PermissionError> {
        let it = &new.permissions;
        let user =
            self.check_permission(&new.user, &new.vhost, &[&it.configure, &it.write, &it.read])?;
        let bytes = |it: &VhostPermissions| {
            new.vhost.len() + it.configure.len() + it.write.len() + it.read.len()
        };
        let old_bytes = user.permissions.get(new.vhost.as_str()).map_or(0, bytes);
        self.check_permission_capacity(old_bytes, bytes(it))?;
        let record = UserRecord::Permissions {
            user: new.user.into(),
            vhost: new.vhost.into(),
            permissions: Some(new.permissions),
        };
        Ok(Decision::new([record], ()))
    }

    /// Idempotent.
    fn clear_permissions(&self, name: &str, vhost: &str) -> Result<Decision, PermissionError> {
        let user = self.check_user_and_vhost(name, vhost)?;
        let record = user
            .permissions
            .get(vhost)
            .map(|_| UserRecord::Permissions {
                user: name.into(),
                vhost: vhost.into(),
                permissions: None,
            });
        Ok(Decision::new(record, ()))
    }

    fn set_topic_permissions(&self, new: NewTopicPermissions) -> Result<Decision, PermissionError> {
        let it = &new.permissions;
        let user = self.check_permission(&new.user, &new.vhost, &[&it.write, &it.read])?;
        let len = new.exchange.len();
        if len > NAME_BYTES_MAX {
            let problem = format!(
                "an exchange name may have at most {NAME_BYTES_MAX} bytes, but this one has {len}"
            );
            return Err(PermissionError::Invalid { problem });
        }
        let names = new.vhost.len() + len;
        let scope = (Arc::from(new.vhost), Arc::from(new.exchange));
        let old = user.topics.get(&scope);
        let max = self.0.config().limits.topic_permissions_max;
        if old.is_none() && user.topics.len() >= max {
            let problem = format!("a user may have topic permissions for at most {max} exchanges");
            return Err(PermissionError::TooMany { problem });
        }
        let old_bytes = old.map_or(0, |it| names + it.write.len() + it.read.len());
        self.check_permission_capacity(old_bytes, names + it.write.len() + it.read.len())?;
        let record = UserRecord::TopicPermissions {
            user: new.user.into(),
            vhost: scope.0,
            exchange: scope.1,
            permissions: Some(new.permissions),
        };
        Ok(Decision::new([record], ()))
    }

    /// Clears the permissions for one exchange or all exchanges of the virtual host. Idempotent.
    fn clear_topic_permissions(
        &self,
        name: &str,
        vhost: &str,
        exchange: Option<&str>,
    ) -> Result<Decision, PermissionError> {
        let scopes = self.check_user_and_vhost(name, vhost)?.topics.keys();
        let records = scopes
            .filter(|scope| *scope.0 == *vhost && exchange.is_none_or(|name| *name == *scope.1))
            .map(|(vhost, exchange)| UserRecord::TopicPermissions {
                user: name.into(),
                vhost: Arc::clone(vhost),
                exchange: Arc::clone(exchange),
                permissions: None,
            });
        Ok(Decision::new(records, ()))
    }

    /// Checks that the user and the virtual host exist.
    fn check_user_and_vhost(&self, user: &str, vhost: &str) -> Result<&Arc<User>, PermissionError> {
        let user = self.0.users().table().find(user);
        let user = user.ok_or(PermissionError::UserNotFound)?;
        let found = self.0.topology().find_vhost(vhost);
        found.ok_or(PermissionError::VhostNotFound)?;
        Ok(user)
    }

    fn check_permission(
        &self,
        user: &str,
        vhost: &str,
        patterns: &[&str],
    ) -> Result<&Arc<User>, PermissionError> {
        let user = self.check_user_and_vhost(user, vhost)?;
        if self.0.space().is_full {
            return Err(PermissionError::Storage);
        }
        let max = self.0.config().limits.regex_bytes_max;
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

    fn check_permission_capacity(
        &self,
        old_bytes: usize,
        new_bytes: usize,
    ) -> Result<(), PermissionError> {
        let max = self.0.config().limits.regex_total_bytes_max;
        if self.0.users().text_bytes() - old_bytes + new_bytes > max {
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
