//! Runtime configuration records (docs/development/formats/records.md).

use tanda_model::{ConfigChange, ConfigScope, Millis, QueueId, ReplayError, VhostId};

use super::reader::Reader;
use super::{Kind, begin, put_long, put_short};

const HAS_VHOST: u8 = 1;
const HAS_VALUE: u8 = 2;

pub(super) fn encode(change: &ConfigChange, out: &mut Vec<u8>, now: Millis) {
    match (change.scope, &change.value) {
        (ConfigScope::Default, Some(_)) => begin(out, Kind::Config, QueueId(0), now),
        (ConfigScope::Default, None) => {
            begin(out, Kind::VhostConfig, QueueId(0), now);
            out.push(0);
        }
        (ConfigScope::Vhost(vhost), value) => {
            begin(out, Kind::VhostConfig, QueueId(0), now);
            out.push(HAS_VHOST | (u8::from(value.is_some()) * HAS_VALUE));
            out.extend_from_slice(&vhost.0.to_be_bytes());
        }
    }
    put_short(out, change.key.as_bytes());
    if let Some(value) = &change.value {
        put_long(out, value.as_bytes());
    }
}

pub(super) fn decode(kind: Kind, reader: &mut Reader<'_>) -> Result<ConfigChange, ReplayError> {
    let flags = if kind == Kind::Config {
        HAS_VALUE
    } else {
        reader.u8()?
    };
    if flags & !(HAS_VHOST | HAS_VALUE) != 0 {
        return Err(reader.problem(&format!("an entry with unknown flags ({flags})")));
    }
    Ok(ConfigChange {
        scope: match flags & HAS_VHOST {
            0 => ConfigScope::Default,
            _ => ConfigScope::Vhost(VhostId(reader.u32()?)),
        },
        key: reader.short()?.to_owned(),
        value: match flags & HAS_VALUE {
            0 => None,
            _ => Some(reader.long()?.to_owned()),
        },
    })
}
