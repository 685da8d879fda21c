//! API key records (docs/development/formats/records.md).

use std::sync::Arc;

use tanda_model::{
    ApiKey, ApiKeyHash, ApiKeyId, Grant, Millis, Permission, QueueId, ReplayError, VhostId,
    VhostInfo,
};

use super::reader::Reader;
use super::{Kind, begin, put_len, put_short};

/// Subkinds of the `ApiKey` record.
mod subkind {
    pub(crate) const KEY: u8 = 1;
    pub(crate) const REVOKED: u8 = 2;
    pub(crate) const COUNTERS: u8 = 3;
}

/// API key flags.
mod flag {
    pub(crate) const SUPERADMIN: u8 = 1;
    pub(crate) const BOOTSTRAP: u8 = 2;
}

/// Maximum permissions accepted in one record.
const GRANTS_MAX: usize = 1 << 20;

/// A change to the API keys.
#[derive(Clone, Debug)]
pub(crate) enum ApiKeyRecord {
    /// A key was created. Its permissions are in an `Acl` record.
    Created(Arc<ApiKey>),
    Revoked(ApiKeyId),
    /// The state that outlives revoked keys.
    Counters {
        next_id: u64,
        bootstrap: Option<ApiKeyHash>,
    },
    /// A key's permissions were replaced.
    Acl(ApiKeyId, Arc<[Grant]>),
}

impl ApiKeyRecord {
    pub(crate) fn encode(&self, out: &mut Vec<u8>, now: Millis) {
        match self {
            Self::Created(key) => encode_api_key(out, now, key),
            Self::Revoked(id) => {
                begin_key(out, now, subkind::REVOKED);
                out.extend_from_slice(&id.0.to_be_bytes());
            }
            Self::Counters { next_id, bootstrap } => {
                begin_key(out, now, subkind::COUNTERS);
                out.extend_from_slice(&next_id.to_be_bytes());
                out.push(u8::from(bootstrap.is_some()));
                if let Some(hash) = bootstrap {
                    out.extend_from_slice(hash.bytes());
                }
            }
            Self::Acl(id, grants) => encode_acl(out, now, *id, grants),
        }
    }

    pub(super) fn decode_key(reader: &mut Reader<'_>) -> Result<Self, ReplayError> {
        Ok(match reader.u8()? {
            subkind::KEY => Self::Created(Arc::new(read_key(reader)?)),
            subkind::REVOKED => Self::Revoked(ApiKeyId(reader.u64()?)),
            subkind::COUNTERS => Self::Counters {
                next_id: reader.u64()?,
                bootstrap: (reader.u8()? != 0).then(|| read_hash(reader)).transpose()?,
            },
            n => return Err(reader.problem(&format!("unknown ApiKey record subkind ({n})"))),
        })
    }

    pub(super) fn decode_bound_key(reader: &mut Reader<'_>) -> Result<Self, ReplayError> {
        let (id, name) = (VhostId(reader.u32()?), reader.short()?.to_owned());
        let mut key = read_key(reader)?;
        if key.is_superadmin {
            return Err(reader.problem("a superadmin key is bound to a virtual host"));
        }
        key.vhost = Some(VhostInfo { id, name });
        Ok(Self::Created(key.into()))
    }

    pub(super) fn decode_acl(reader: &mut Reader<'_>) -> Result<Self, ReplayError> {
        let id = ApiKeyId(reader.u64()?);
        let count = reader.u32()? as usize;
        if count > GRANTS_MAX {
            return Err(reader.problem(&format!("{count} permissions in one record")));
        }
        let grants = (0..count).map(|_| read_grant(reader));
        Ok(Self::Acl(id, grants.collect::<Result<_, _>>()?))
    }
}

fn begin_key(out: &mut Vec<u8>, now: Millis, subkind: u8) {
    begin(out, Kind::ApiKey, QueueId(0), now);
    out.push(subkind);
}

/// Encodes an API key without its permissions.
fn encode_api_key(out: &mut Vec<u8>, now: Millis, key: &ApiKey) {
    if let Some(vhost) = &key.vhost {
        begin(out, Kind::BoundApiKey, QueueId(0), now);
        out.extend_from_slice(&vhost.id.0.to_be_bytes());
        put_short(out, vhost.name.as_bytes());
    } else {
        begin_key(out, now, subkind::KEY);
    }
    out.extend_from_slice(&key.id.0.to_be_bytes());
    put_short(out, key.name.as_bytes());
    out.extend_from_slice(&key.created_at.0.to_be_bytes());
    let expires_at = key.expires_at.unwrap_or(Millis(0));
    out.extend_from_slice(&expires_at.0.to_be_bytes());
    out.push(
        (u8::from(key.is_superadmin) * flag::SUPERADMIN)
            | (u8::from(key.is_bootstrap) * flag::BOOTSTRAP),
    );
    out.extend_from_slice(key.hash.bytes());
}

fn encode_acl(out: &mut Vec<u8>, now: Millis, id: ApiKeyId, grants: &[Grant]) {
    begin(out, Kind::Acl, QueueId(0), now);
    out.extend_from_slice(&id.0.to_be_bytes());
    put_len(out, grants.len());
    for grant in grants {
        out.push(grant.permission as u8);
        put_short(out, grant.pattern.as_bytes());
    }
}

fn read_key(reader: &mut Reader<'_>) -> Result<ApiKey, ReplayError> {
    let id = ApiKeyId(reader.u64()?);
    let name = reader.short()?.into();
    let created_at = reader.millis()?;
    let expires_at = Some(reader.millis()?).filter(|at| at.0 > 0);
    let flags = reader.u8()?;
    if flags & !(flag::SUPERADMIN | flag::BOOTSTRAP) != 0 {
        return Err(reader.problem(&format!("a key with unknown flags ({flags})")));
    }
    Ok(ApiKey {
        id,
        name,
        created_at,
        expires_at,
        is_superadmin: flags & flag::SUPERADMIN != 0,
        is_bootstrap: flags & flag::BOOTSTRAP != 0,
        grants: [].into(),
        hash: read_hash(reader)?,
        vhost: None,
    })
}

fn read_hash(reader: &mut Reader<'_>) -> Result<ApiKeyHash, ReplayError> {
    let (high, low) = (reader.u128()?, reader.u128()?);
    let mut bytes = [0; 32];
    let (first, second) = bytes.split_at_mut(16);
    first.copy_from_slice(&high.to_be_bytes());
    second.copy_from_slice(&low.to_be_bytes());
    Ok(ApiKeyHash::from_bytes(bytes))
}

fn read_grant(reader: &mut Reader<'_>) -> Result<Grant, ReplayError> {
    let byte = reader.u8()?;
    Ok(Grant {
        permission: Permission::from_byte(byte)
            .ok_or_else(|| reader.problem(&format!("permission {byte} is unknown")))?,
        pattern: reader.short()?.into(),
    })
}
