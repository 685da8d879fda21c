//! Records of virtual hosts, exchanges and bindings (docs/formats/records.md).

use core::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use bytes::Bytes;

use super::Topology;
use super::exchange::{Binding, Declaration, Target};
use crate::api::ids::ExchangeId;
use crate::record::catalog::{put_exchanges, read_exchanges};
use crate::record::reader::Reader;
use crate::record::{Kind, begin, put_long, put_short};
use crate::{ExchangeKind, Millis, QueueId, ReplayError, VhostId};

/// Subkinds of the `Vhost` record.
mod vhost {
    pub(crate) const CREATED: u8 = 1;
    pub(crate) const DELETED: u8 = 2;
    pub(crate) const COUNTERS: u8 = 3;
}

/// Subkinds of the `Exchange` and `Binding` records.
mod what {
    pub(crate) const CREATED: u8 = 1;
    pub(crate) const DELETED: u8 = 2;
}

/// Exchange flags.
mod flag {
    pub(crate) const AUTO_DELETE: u8 = 1;
    pub(crate) const INTERNAL: u8 = 2;
    pub(crate) const ALL: u8 = 3;
}

pub(crate) fn encode_vhost(out: &mut Vec<u8>, now: Millis, id: VhostId, name: &str) {
    begin(out, Kind::Vhost, QueueId(0), now);
    out.push(vhost::CREATED);
    out.extend_from_slice(&id.0.to_be_bytes());
    put_short(out, name.as_bytes());
}

pub(crate) fn encode_vhost_deleted(out: &mut Vec<u8>, now: Millis, id: VhostId) {
    begin(out, Kind::Vhost, QueueId(0), now);
    out.push(vhost::DELETED);
    out.extend_from_slice(&id.0.to_be_bytes());
}

/// The id in a `Vhost` record, if it is a deletion.
pub(crate) fn deleted_vhost(mut reader: Reader<'_>) -> Option<VhostId> {
    let subkind = reader.u8().ok()?;
    let id = reader.u32().ok()?;
    (subkind == vhost::DELETED).then_some(VhostId(id))
}

/// Encodes a durable exchange.
pub(crate) fn encode_exchange(out: &mut Vec<u8>, now: Millis, it: &Declaration) {
    begin(out, Kind::Exchange, QueueId(0), now);
    out.push(what::CREATED);
    out.extend_from_slice(&it.id.0.to_be_bytes());
    out.extend_from_slice(&it.vhost.0.to_be_bytes());
    put_short(out, it.name.as_bytes());
    out.push(match it.kind {
        ExchangeKind::Direct => 1,
        ExchangeKind::Fanout => 2,
        ExchangeKind::Topic => 3,
        ExchangeKind::Headers => 4,
    });
    let flags = [
        (it.auto_delete, flag::AUTO_DELETE),
        (it.internal, flag::INTERNAL),
    ];
    let set = flags.iter().filter(|(is_set, _)| *is_set);
    out.push(set.map(|(_, flag)| flag).sum());
    put_long(out, &it.args);
}

pub(crate) fn encode_exchanges_deleted(out: &mut Vec<u8>, now: Millis, gone: &[ExchangeId]) {
    begin(out, Kind::Exchange, QueueId(0), now);
    out.push(what::DELETED);
    put_exchanges(out, gone);
}

pub(crate) fn encode_binding(out: &mut Vec<u8>, now: Millis, of: (ExchangeId, &Binding)) {
    begin(out, Kind::Binding, QueueId(0), now);
    out.push(what::CREATED);
    put_binding(out, of);
}

/// Encodes an unbind and the exchanges that it auto-deletes.
pub(crate) fn encode_unbind(
    out: &mut Vec<u8>,
    now: Millis,
    of: (ExchangeId, &Binding),
    gone: &[ExchangeId],
) {
    begin(out, Kind::Binding, QueueId(0), now);
    out.push(what::DELETED);
    put_binding(out, of);
    put_exchanges(out, gone);
}

fn put_binding(out: &mut Vec<u8>, (source, binding): (ExchangeId, &Binding)) {
    out.extend_from_slice(&source.0.to_be_bytes());
    let (kind, id) = match binding.target {
        Target::Queue(id) => (1, u64::from(id.0)),
        Target::Exchange(id) => (2, id.0),
    };
    out.push(kind);
    out.extend_from_slice(&id.to_be_bytes());
    put_short(out, binding.key.as_bytes());
    put_long(out, &binding.args);
}

fn read_binding(reader: &mut Reader<'_>) -> Result<(ExchangeId, Binding), ReplayError> {
    let source = ExchangeId(reader.u64()?);
    let (kind, id) = (reader.u8()?, reader.u64()?);
    let target = match kind {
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
    Ok((source, Binding::new(target, key, args)))
}

/// Progress of a topology snapshot.
#[derive(Clone, Debug)]
pub(crate) enum Cursor {
    Vhosts,
    /// Exchanges from this one on.
    Exchanges(ExchangeId),
    Bindings(After),
}

/// Resumes at exchange `from`, after `binding`.
#[derive(Clone, Debug)]
pub(crate) struct After {
    from: ExchangeId,
    binding: Option<Binding>,
}

impl Topology {
    /// Writes about `left` more records; `None` when done.
    pub(crate) fn snapshot(
        &self,
        now: Millis,
        cursor: Cursor,
        left: &mut usize,
        out: &mut Vec<Vec<u8>>,
    ) -> Option<Cursor> {
        match cursor {
            Cursor::Vhosts => {
                self.snapshot_vhosts(now, out);
                Some(Cursor::Exchanges(ExchangeId(0)))
            }
            Cursor::Exchanges(from) => {
                for id in self.ids.range(from..) {
                    if *left == 0 {
                        return Some(Cursor::Exchanges(*id));
                    }
                    *left -= 1;
                    let it = self.at(*id).map(|exchange| &exchange.it);
                    if let Some(it) = it.filter(|it| it.durable && !it.id.is_predeclared()) {
                        let mut record = Vec::new();
                        encode_exchange(&mut record, now, it);
                        out.push(record);
                    }
                }
                Some(Cursor::Bindings(After {
                    from: ExchangeId(0),
                    binding: None,
                }))
            }
            Cursor::Bindings(after) => self.snapshot_bindings(now, after, left, out),
        }
    }

    fn snapshot_vhosts(&self, now: Millis, out: &mut Vec<Vec<u8>>) {
        let mut record = Vec::new();
        begin(&mut record, Kind::Vhost, QueueId(0), now);
        record.push(vhost::COUNTERS);
        record.extend_from_slice(&self.next_vhost.to_be_bytes());
        record.extend_from_slice(&self.next_exchange.to_be_bytes());
        out.push(record);
        let named = self.vhosts.range((Excluded(VhostId::DEFAULT), Unbounded));
        for (id, name) in named {
            let mut record = Vec::new();
            encode_vhost(&mut record, now, *id, name);
            out.push(record);
        }
    }

    fn snapshot_bindings(
        &self,
        now: Millis,
        start: After,
        left: &mut usize,
        out: &mut Vec<Vec<u8>>,
    ) -> Option<Cursor> {
        let mut after = start.binding;
        for id in self.ids.range(start.from..) {
            let after = after.take().filter(|_| *id == start.from);
            let Some(exchange) = self.at(*id) else {
                continue;
            };
            let mut last = after.clone();
            for (binding, durable) in exchange.bindings_after(after.as_ref()) {
                if *left == 0 {
                    return Some(Cursor::Bindings(After {
                        from: *id,
                        binding: last,
                    }));
                }
                *left -= 1;
                if durable {
                    let mut record = Vec::new();
                    encode_binding(&mut record, now, (*id, binding));
                    out.push(record);
                }
                last = Some(binding.clone());
            }
            *left = left.saturating_sub(1);
        }
        None
    }

    /// Applies a `Vhost` record and returns the name of any virtual host it removes.
    pub(crate) fn apply_vhost(
        &mut self,
        reader: &mut Reader<'_>,
    ) -> Result<Option<Arc<str>>, ReplayError> {
        match reader.u8()? {
            vhost::CREATED => {
                let id = VhostId(reader.u32()?);
                return Ok(self.add_vhost(id, reader.short()?.into()));
            }
            vhost::DELETED => {
                let id = VhostId(reader.u32()?);
                if id == VhostId::DEFAULT {
                    return Err(reader.problem("a record deletes the default virtual host"));
                }
                return Ok(self.remove_vhost(id));
            }
            vhost::COUNTERS => {
                self.next_vhost = self.next_vhost.max(reader.u32()?);
                self.next_exchange = self.next_exchange.max(reader.u64()?);
            }
            n => return Err(reader.problem(&format!("unknown Vhost record subkind ({n})"))),
        }
        Ok(None)
    }

    /// Applies an `Exchange` record.
    pub(crate) fn apply_exchange(&mut self, reader: &mut Reader<'_>) -> Result<(), ReplayError> {
        match reader.u8()? {
            what::CREATED => {
                let it = read_exchange(reader)?;
                self.add_exchange(it);
            }
            what::DELETED => {
                let gone = read_exchanges(reader)?;
                self.remove_exchanges(&gone);
            }
            n => {
                let problem = format!("unknown Exchange record subkind ({n})");
                return Err(reader.problem(&problem));
            }
        }
        Ok(())
    }

    /// Applies a `Binding` record. Target queues are checked at the end of recovery
    /// ([`Self::forget_lost`]).
    pub(crate) fn apply_binding(&mut self, reader: &mut Reader<'_>) -> Result<(), ReplayError> {
        match reader.u8()? {
            what::CREATED => {
                let (source, binding) = read_binding(reader)?;
                self.add_binding(source, binding, true);
            }
            what::DELETED => {
                let (source, binding) = read_binding(reader)?;
                let gone = read_exchanges(reader)?;
                self.remove_binding(source, &binding);
                self.remove_exchanges(&gone);
            }
            n => return Err(reader.problem(&format!("unknown Binding record subkind ({n})"))),
        }
        Ok(())
    }

    /// At the end of recovery, removes bindings to missing queues.
    pub(crate) fn forget_lost(&mut self, is_there: impl Fn(QueueId, VhostId) -> bool) {
        let mut lost: Vec<_> = self.sources.keys().copied().collect();
        lost.sort_unstable();
        lost.retain(|target| match target {
            Target::Exchange(_) => false,
            Target::Queue(queue) => {
                let mut sources = self.sources.get(target).into_iter().flatten();
                let vhost = sources.find_map(|(id, _)| self.at(*id).map(|it| it.it.vhost));
                !vhost.is_some_and(|vhost| is_there(*queue, vhost))
            }
        });
        for target in lost {
            self.remove_bindings_to(target);
        }
    }
}

fn read_exchange(reader: &mut Reader<'_>) -> Result<Declaration, ReplayError> {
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
        n => return Err(reader.problem(&format!("unknown exchange kind ({n})"))),
    };
    let flags = reader.u8()?;
    if flags & !flag::ALL != 0 {
        return Err(reader.problem(&format!("an exchange with unknown flags ({flags})")));
    }
    Ok(Declaration {
        id,
        vhost,
        name,
        kind,
        durable: true,
        auto_delete: flags & flag::AUTO_DELETE != 0,
        internal: flags & flag::INTERNAL != 0,
        args: Bytes::copy_from_slice(reader.long_bytes()?),
    })
}
