//! User and permission records (docs/formats/records.md).

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Users;
use crate::record::reader::Reader;
use crate::record::{Kind, begin, put_short};
use crate::{
    Millis, PasswordHash, QueueId, ReplayError, TopicPermissions, User, UserId, VhostPermissions,
};

/// Subkinds of the `User` record.
mod what {
    pub(crate) const USER: u8 = 1;
    pub(crate) const DELETED: u8 = 2;
    pub(crate) const COUNTERS: u8 = 3;
}

/// Subkinds of the `Permission` record.
mod of {
    pub(crate) const VHOST: u8 = 1;
    pub(crate) const VHOST_CLEARED: u8 = 2;
    pub(crate) const TOPIC: u8 = 3;
    pub(crate) const TOPIC_CLEARED: u8 = 4;
}

fn begin_user(out: &mut Vec<u8>, now: Millis, subkind: u8) {
    begin(out, Kind::User, QueueId(0), now);
    out.push(subkind);
}

fn put_texts(out: &mut Vec<u8>, texts: &[&str]) {
    for text in texts {
        put_short(out, text.as_bytes());
    }
}

/// Encodes a user without its permissions.
pub(crate) fn encode_user(out: &mut Vec<u8>, now: Millis, user: &User) {
    begin_user(out, now, what::USER);
    out.extend_from_slice(&user.id.0.to_be_bytes());
    out.extend_from_slice(&user.password_version.to_be_bytes());
    let password = user.password.as_ref().map_or("", PasswordHash::reveal);
    put_texts(out, &[&user.name, password]);
    out.push(u8::try_from(user.tags.len()).unwrap_or(u8::MAX));
    for tag in user.tags.iter().take(usize::from(u8::MAX)) {
        put_short(out, tag.as_bytes());
    }
}

pub(crate) fn encode_user_deleted(out: &mut Vec<u8>, now: Millis, name: &str) {
    begin_user(out, now, what::DELETED);
    put_short(out, name.as_bytes());
}

fn begin_permission(out: &mut Vec<u8>, now: Millis, of: u8) {
    begin(out, Kind::Permission, QueueId(0), now);
    out.push(of);
}

/// Encodes a user's permissions in a virtual host; `None` clears them.
pub(crate) fn encode_permissions(
    out: &mut Vec<u8>,
    now: Millis,
    (user, vhost): (&str, &str),
    permissions: Option<&VhostPermissions>,
) {
    let Some(it) = permissions else {
        begin_permission(out, now, of::VHOST_CLEARED);
        return put_texts(out, &[user, vhost]);
    };
    begin_permission(out, now, of::VHOST);
    put_texts(out, &[user, vhost, &it.configure, &it.write, &it.read]);
}

/// Encodes a user's topic permissions for an exchange; `None` clears them.
pub(crate) fn encode_topic_permissions(
    out: &mut Vec<u8>,
    now: Millis,
    (user, vhost, exchange): (&str, &str, &str),
    permissions: Option<&TopicPermissions>,
) {
    let Some(it) = permissions else {
        begin_permission(out, now, of::TOPIC_CLEARED);
        return put_texts(out, &[user, vhost, exchange]);
    };
    begin_permission(out, now, of::TOPIC);
    put_texts(out, &[user, vhost, exchange, &it.write, &it.read]);
}

impl Users {
    /// Encodes the state that outlives deleted users: the next id and the seeded flag.
    fn encode_counters(&self, out: &mut Vec<u8>, now: Millis) {
        begin_user(out, now, what::COUNTERS);
        out.extend_from_slice(&self.next_id.to_be_bytes());
        out.push(u8::from(self.table.is_seeded));
    }

    /// Marks the initial user as created and encodes that.
    pub(crate) fn encode_seeded(&mut self, out: &mut Vec<u8>, now: Millis) {
        self.table.is_seeded = true;
        self.is_changed = true;
        self.encode_counters(out, now);
    }

    /// Writes the user following `after`, preceded by the counters on the first call. Returns its
    /// name, or `None` when done.
    pub(crate) fn snapshot(
        &self,
        now: Millis,
        after: Option<&str>,
        out: &mut Vec<Vec<u8>>,
    ) -> Option<Arc<str>> {
        let mut add = |encode: &dyn Fn(&mut Vec<u8>)| {
            let mut record = Vec::new();
            encode(&mut record);
            out.push(record);
        };
        if after.is_none() {
            add(&|record| self.encode_counters(record, now));
        }
        let user = self.table.after(after)?;
        add(&|record| encode_user(record, now, user));
        for (vhost, it) in &user.permissions {
            add(&|record| encode_permissions(record, now, (&user.name, vhost), Some(it)));
        }
        for ((vhost, exchange), it) in &user.topics {
            let scope = (&*user.name, &**vhost, &**exchange);
            add(&|record| encode_topic_permissions(record, now, scope, Some(it)));
        }
        Some(Arc::clone(&user.name))
    }

    /// Applies a `User` record.
    pub(crate) fn apply_user(&mut self, reader: &mut Reader<'_>) -> Result<(), ReplayError> {
        match reader.u8()? {
            what::USER => {
                let user = read_user(reader)?;
                self.insert(user);
            }
            what::DELETED => {
                let name = reader.short()?;
                self.remove(name);
            }
            what::COUNTERS => {
                self.next_id = self.next_id.max(reader.u64()?);
                self.table.is_seeded |= reader.u8()? != 0;
                self.is_changed = true;
            }
            n => return Err(reader.problem(&format!("unknown User record subkind ({n})"))),
        }
        Ok(())
    }

    /// Applies a `Permission` record. An unknown user is ignored: its deletion follows in the log.
    pub(crate) fn apply_permission(&mut self, reader: &mut Reader<'_>) -> Result<(), ReplayError> {
        let kind = reader.u8()?;
        let (user, vhost) = (reader.short()?, reader.short()?);
        match kind {
            of::VHOST => {
                let permissions = VhostPermissions {
                    configure: reader.short()?.into(),
                    write: reader.short()?.into(),
                    read: reader.short()?.into(),
                };
                self.change(user, |user| {
                    user.permissions.insert(vhost.into(), permissions);
                });
            }
            of::VHOST_CLEARED => self.change(user, |user| {
                user.permissions.remove(vhost);
            }),
            of::TOPIC => {
                let exchange = reader.short()?;
                let permissions = TopicPermissions {
                    write: reader.short()?.into(),
                    read: reader.short()?.into(),
                };
                self.change(user, |user| {
                    user.topics
                        .insert((vhost.into(), exchange.into()), permissions);
                });
            }
            of::TOPIC_CLEARED => {
                let scope = (Arc::from(vhost), Arc::from(reader.short()?));
                self.change(user, |user| {
                    user.topics.remove(&scope);
                });
            }
            n => return Err(reader.problem(&format!("unknown Permission record subkind ({n})"))),
        }
        Ok(())
    }
}

fn read_user(reader: &mut Reader<'_>) -> Result<User, ReplayError> {
    let id = UserId(reader.u64()?);
    let password_version = reader.u64()?;
    let name = reader.short()?.into();
    let password = Some(reader.short()?).filter(|text| !text.is_empty());
    let count = reader.u8()?;
    let mut tags = Vec::new();
    for _ in 0..count {
        tags.push(reader.short()?.into());
    }
    Ok(User {
        id,
        name,
        password: password.map(PasswordHash::new),
        password_version,
        tags: tags.into(),
        permissions: BTreeMap::new(),
        topics: BTreeMap::new(),
    })
}
