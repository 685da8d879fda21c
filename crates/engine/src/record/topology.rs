//! Records of virtual hosts, exchanges and bindings (docs/development/formats/records.md).

use bytes::Bytes;
use tanda_model::ids::ExchangeId;
use tanda_model::topology::binding::{Binding, Target};
use tanda_model::{ExchangeKind, Millis, QueueId, ReplayError, VhostId};
use tanda_routing::{Declaration, TopologyRecord};

use super::reader::Reader;
use super::{Kind, begin, put_len, put_long, put_short};

// Subkinds. Only the `Vhost` record has `COUNTERS`.
const CREATED: u8 = 1;
const DELETED: u8 = 2;
const COUNTERS: u8 = 3;

/// Set in a binding's destination kind if a seed follows the destination.
const HAS_SEED: u8 = 0x80;

/// Exchange flags.
mod flag {
    pub(crate) const AUTO_DELETE: u8 = 1;
    pub(crate) const INTERNAL: u8 = 2;
    /// Only in a cluster.
    pub(crate) const TRANSIENT: u8 = 4;
    pub(crate) const IMPLICIT: u8 = 8;
    pub(crate) const ALL: u8 = 15;
}

pub(super) fn encode(record: &TopologyRecord, out: &mut Vec<u8>, now: Millis) {
    let mut start = |kind, subkind| {
        begin(out, kind, QueueId(0), now);
        out.push(subkind);
    };
    match record {
        TopologyRecord::VhostCreated(id, name) => {
            start(Kind::Vhost, CREATED);
            out.extend_from_slice(&id.0.to_be_bytes());
            put_short(out, name.as_bytes());
        }
        TopologyRecord::VhostDeleted(id) => {
            start(Kind::Vhost, DELETED);
            out.extend_from_slice(&id.0.to_be_bytes());
        }
        TopologyRecord::Counters {
            next_vhost,
            next_exchange,
        } => {
            start(Kind::Vhost, COUNTERS);
            out.extend_from_slice(&next_vhost.to_be_bytes());
            out.extend_from_slice(&next_exchange.to_be_bytes());
        }
        TopologyRecord::ExchangeDeclared(declaration) => {
            start(Kind::Exchange, CREATED);
            put_declaration(out, declaration);
        }
        TopologyRecord::ExchangesDeleted(exchanges) => {
            start(Kind::Exchange, DELETED);
            put_exchanges(out, exchanges);
        }
        TopologyRecord::Bound {
            source, binding, ..
        } => {
            start(Kind::Binding, CREATED);
            put_binding(out, *source, binding);
        }
        TopologyRecord::Unbound {
            source,
            binding,
            exchanges,
        } => {
            start(Kind::Binding, DELETED);
            put_binding(out, *source, binding);
            put_exchanges(out, exchanges);
        }
    }
}

pub(super) fn decode_vhost(reader: &mut Reader<'_>) -> Result<TopologyRecord, ReplayError> {
    Ok(match reader.u8()? {
        CREATED => TopologyRecord::VhostCreated(VhostId(reader.u32()?), reader.short()?.into()),
        DELETED => match VhostId(reader.u32()?) {
            VhostId::DEFAULT => {
                return Err(reader.problem("a record deletes the default virtual host"));
            }
            id => TopologyRecord::VhostDeleted(id),
        },
        COUNTERS => TopologyRecord::Counters {
            next_vhost: reader.u32()?,
            next_exchange: reader.u64()?,
        },
        n => return Err(reader.problem(&format!("unknown Vhost record subkind ({n})"))),
    })
}

pub(super) fn decode_exchange(reader: &mut Reader<'_>) -> Result<TopologyRecord, ReplayError> {
    match reader.u8()? {
        CREATED => read_declaration(reader).map(TopologyRecord::ExchangeDeclared),
        DELETED => read_exchanges(reader).map(TopologyRecord::ExchangesDeleted),
        n => Err(reader.problem(&format!("unknown Exchange record subkind ({n})"))),
    }
}

pub(super) fn decode_binding(reader: &mut Reader<'_>) -> Result<TopologyRecord, ReplayError> {
    Ok(match reader.u8()? {
        CREATED => TopologyRecord::Bound {
            source: ExchangeId(reader.u64()?),
            binding: read_binding(reader)?,
            durable: true,
        },
        DELETED => TopologyRecord::Unbound {
            source: ExchangeId(reader.u64()?),
            binding: read_binding(reader)?,
            exchanges: read_exchanges(reader)?,
        },
        n => return Err(reader.problem(&format!("unknown Binding record subkind ({n})"))),
    })
}

fn put_declaration(out: &mut Vec<u8>, it: &Declaration) {
    out.extend_from_slice(&it.id.0.to_be_bytes());
    out.extend_from_slice(&it.vhost.0.to_be_bytes());
    put_short(out, it.name.as_bytes());
    out.push(match it.kind {
        ExchangeKind::Direct => 1,
        ExchangeKind::Fanout => 2,
        ExchangeKind::Topic => 3,
        ExchangeKind::Headers => 4,
        ExchangeKind::ConsistentHash => 5,
        ExchangeKind::LocalRandom => 6,
        ExchangeKind::Delayed => 7,
    });
    out.push(
        (u8::from(it.auto_delete) * flag::AUTO_DELETE)
            | (u8::from(it.internal) * flag::INTERNAL)
            | (u8::from(!it.durable) * flag::TRANSIENT)
            | (u8::from(it.is_implicit) * flag::IMPLICIT),
    );
    put_long(out, &it.args);
}

fn put_binding(out: &mut Vec<u8>, source: ExchangeId, binding: &Binding) {
    out.extend_from_slice(&source.0.to_be_bytes());
    let (kind, id) = match binding.target {
        Target::Queue(id) => (1, u64::from(id.0)),
        Target::Exchange(id) => (2, id.0),
    };
    out.push(kind | (u8::from(binding.seed != 0) * HAS_SEED));
    out.extend_from_slice(&id.to_be_bytes());
    if binding.seed != 0 {
        out.extend_from_slice(&binding.seed.to_be_bytes());
    }
    put_short(out, binding.key.as_bytes());
    put_long(out, &binding.args);
}

fn read_binding(reader: &mut Reader<'_>) -> Result<Binding, ReplayError> {
    let (kind, id) = (reader.u8()?, reader.u64()?);
    let seed = if kind & HAS_SEED == 0 {
        0
    } else {
        reader.u64()?
    };
    let target = match kind & !HAS_SEED {
        1 => {
            let id = u32::try_from(id);
            let id = id.map_err(|_large| reader.problem("a queue's id is too large"))?;
            Target::Queue(QueueId(id))
        }
        2 => Target::Exchange(ExchangeId(id)),
        n => return Err(reader.problem(&format!("unknown destination kind ({n})"))),
    };
    let key = reader.short()?.into();
    let args = reader.long_bytes()?.into();
    Ok(Binding::new(target, key, args).with_seed(seed))
}

fn read_declaration(reader: &mut Reader<'_>) -> Result<Declaration, ReplayError> {
    let id = ExchangeId(reader.u64()?);
    if id.is_predeclared() {
        return Err(reader.problem("an exchange record has a predeclared id"));
    }
    let vhost = VhostId(reader.u32()?);
    let name = reader.short()?.into();
    let kind = match reader.u8()? {
        1 => ExchangeKind::Direct,
        2 => ExchangeKind::Fanout,
        3 => ExchangeKind::Topic,
        4 => ExchangeKind::Headers,
        5 => ExchangeKind::ConsistentHash,
        6 => ExchangeKind::LocalRandom,
        7 => ExchangeKind::Delayed,
        n => return Err(reader.problem(&format!("unknown exchange kind ({n})"))),
    };
    let flags = reader.u8()?;
    if flags & !flag::ALL != 0 {
        return Err(reader.problem(&format!("an exchange with unknown flags ({flags})")));
    }
    let args = Bytes::copy_from_slice(reader.long_bytes()?);
    kind.routes_as(&args)
        .map_err(|error| reader.problem(&error.text))?;
    Ok(Declaration {
        id,
        vhost,
        name,
        kind,
        durable: flags & flag::TRANSIENT == 0,
        auto_delete: flags & flag::AUTO_DELETE != 0,
        internal: flags & flag::INTERNAL != 0,
        is_implicit: flags & flag::IMPLICIT != 0,
        args,
    })
}

/// Maximum deleted exchanges accepted in one record.
const DELETED_MAX: usize = 1 << 20;

/// Appends the exchanges removed by a cascading delete.
pub(super) fn put_exchanges(out: &mut Vec<u8>, exchanges: &[ExchangeId]) {
    put_len(out, exchanges.len());
    for id in exchanges {
        out.extend_from_slice(&id.0.to_be_bytes());
    }
}

/// Reads the exchanges removed by a cascading delete.
pub(super) fn read_exchanges(reader: &mut Reader<'_>) -> Result<Vec<ExchangeId>, ReplayError> {
    let count = reader.u32()? as usize;
    if count > DELETED_MAX {
        return Err(reader.problem(&format!("{count} exchanges in one record")));
    }
    (0..count).map(|_| reader.u64().map(ExchangeId)).collect()
}
