//! User and permission records (docs/development/formats/records.md).

use std::collections::BTreeMap;
use std::sync::Arc;

use tanda_model::{
    Millis, PasswordHash, QueueId, ReplayError, TopicPermissions, User, UserId, VhostPermissions,
};

use super::reader::Reader;
use super::{Kind, begin, put_short};

/// Subkinds of the `User` record.
mod user_subkind {
    pub(crate) const USER: u8 = 1;
    pub(crate) const DELETED: u8 = 2;
    pub(crate) const COUNTERS: u8 = 3;
}

/// Subkinds of the `Permission` record.
mod permission_subkind {
    pub(crate) const VHOST: u8 = 1;
    pub(crate) const VHOST_CLEARED: u8 = 2;
    pub(crate) const TOPIC: u8 = 3;
    pub(crate) const TOPIC_CLEARED: u8 = 4;
}

/// A change to the users or their permissions.
#[derive(Clone, Debug)]
pub(crate) enum UserRecord {
    /// A user was created or updated. Its permissions are in records of their own.
    Put(Arc<User>),
    Deleted(Arc<str>),
    /// The state that outlives deleted users.
    Counters {
        next_id: u64,
        is_seeded: bool,
    },
    /// A user's permissions in a virtual host were set, or cleared with `None`.
    Permissions {
        user: Arc<str>,
        vhost: Arc<str>,
        permissions: Option<VhostPermissions>,
    },
    /// A user's permissions for a topic exchange were set, or cleared with `None`.
    TopicPermissions {
        user: Arc<str>,
        vhost: Arc<str>,
        exchange: Arc<str>,
        permissions: Option<TopicPermissions>,
    },
}

impl UserRecord {
    pub(crate) fn encode(&self, out: &mut Vec<u8>, now: Millis) {
        use permission_subkind::{TOPIC, TOPIC_CLEARED, VHOST, VHOST_CLEARED};
        let mut put = |subkind, texts: &[&str]| {
            begin(out, Kind::Permission, QueueId(0), now);
            out.push(subkind);
            put_texts(out, texts);
        };
        match self {
            Self::Put(user) => encode_user(out, now, user),
            Self::Deleted(name) => {
                begin_user(out, now, user_subkind::DELETED);
                put_short(out, name.as_bytes());
            }
            Self::Counters { next_id, is_seeded } => {
                begin_user(out, now, user_subkind::COUNTERS);
                out.extend_from_slice(&next_id.to_be_bytes());
                out.push(u8::from(*is_seeded));
            }
            Self::Permissions {
                user,
                vhost,
                permissions,
            } => match permissions {
                Some(it) => put(VHOST, &[user, vhost, &it.configure, &it.write, &it.read]),
                None => put(VHOST_CLEARED, &[user, vhost]),
            },
            Self::TopicPermissions {
                user,
                vhost,
                exchange,
                permissions,
            } => match permissions {
                Some(it) => put(TOPIC, &[user, vhost, exchange, &it.write, &it.read]),
                None => put(TOPIC_CLEARED, &[user, vhost, exchange]),
            },
        }
    }

    pub(super) fn decode_user(reader: &mut Reader<'_>) -> Result<Self, ReplayError> {
        Ok(match reader.u8()? {
            user_subkind::USER => Self::Put(Arc::new(read_user(reader)?)),
            user_subkind::DELETED => Self::Deleted(reader.short()?.into()),
            user_subkind::COUNTERS => Self::Counters {
                next_id: reader.u64()?,
                is_seeded: reader.u8()? != 0,
            },
            n => return Err(reader.problem(&format!("unknown User record subkind ({n})"))),
        })
    }

    pub(super) fn decode_permission(reader: &mut Reader<'_>) -> Result<Self, ReplayError> {
        use permission_subkind::{TOPIC, TOPIC_CLEARED, VHOST, VHOST_CLEARED};
        let subkind = reader.u8()?;
        let mut text = || reader.short().map(Arc::from);
        let (user, vhost) = (text()?, text()?);
        Ok(match subkind {
            VHOST | VHOST_CLEARED => Self::Permissions {
                user,
                vhost,
                permissions: match subkind {
                    VHOST => Some(VhostPermissions {
                        configure: text()?,
                        write: text()?,
                        read: text()?,
                    }),
                    _ => None,
                },
            },
            TOPIC | TOPIC_CLEARED => Self::TopicPermissions {
                user,
                vhost,
                exchange: text()?,
                permissions: match subkind {
                    TOPIC => Some(TopicPermissions {
                        write: text()?,
                        read: text()?,
                    }),
                    _ => None,
                },
            },
            n => return Err(reader.problem(&format!("unknown Permission record subkind ({n})"))),
        })
    }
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
fn encode_user(out: &mut Vec<u8>, now: Millis, user: &User) {
    begin_user(out, now, user_subkind::USER);
    out.extend_from_slice(&user.id.0.to_be_bytes());
    out.extend_from_slice(&user.password_version.to_be_bytes());
    let password = user.password.as_ref().map_or("", PasswordHash::reveal);
    put_texts(out, &[&user.name, password]);
    out.push(u8::try_from(user.tags.len()).unwrap_or(u8::MAX));
    for tag in user.tags.iter().take(usize::from(u8::MAX)) {
        put_short(out, tag.as_bytes());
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
