//! Applies the records of a snapshot and a log during recovery.

use std::collections::VecDeque;

use tanda_engine::{PageStore, Replica};
use tanda_model::{EngineConfig, Lsn, PageSlot, ReplayError};
use tanda_wal::Disk;

use crate::entries::record::{HEADER_BYTES, Header, Kind};
use crate::pages::PageFile;
use crate::{Base, Entries};

/// The state so far. A single node's records apply at once, and a cluster's entries once a later
/// record says that they are committed.
pub(crate) struct Replay {
    pub(crate) replica: Replica,
    /// `None` until a record shows that the log belongs to a cluster.
    pub(crate) entries: Option<Entries>,
    /// The first entry or part was refused, because those before it are not in the log.
    pub(crate) lacks_beginning: bool,
    /// The pages of discarded replicas.
    discarded_pages: Vec<PageSlot>,
    config: EngineConfig,
    /// The bytes of the entries after the applied one.
    unapplied: VecDeque<Vec<u8>>,
}

impl Replay {
    pub(crate) fn new(config: EngineConfig) -> Self {
        Self {
            replica: Replica::new(config.clone()),
            entries: None,
            lacks_beginning: false,
            discarded_pages: Vec::new(),
            config,
            unapplied: VecDeque::new(),
        }
    }

    pub(crate) fn apply(
        &mut self,
        at: Lsn,
        record: &[u8],
        pages: &mut dyn PageStore,
    ) -> Result<(), ReplayError> {
        let Some((header, rest)) = Header::decode(record) else {
            return self.replica.replay_with_pages(at, record, pages);
        };
        let entries = self.entries.get_or_insert_default();
        match header.kind {
            Kind::Entry | Kind::Configuration if entries.accepts(header.index) => {
                let kept = header.index - entries.applied() - 1;
                self.unapplied
                    .truncate(usize::try_from(kept).unwrap_or(usize::MAX));
                self.unapplied.push_back(rest.to_vec());
                entries.put(at, header, &[rest]);
            }
            Kind::Vote => entries.on_vote(header),
            Kind::Base | Kind::Reset if header.index < u64::MAX / 2 => {
                if header.kind == Kind::Reset {
                    self.discarded_pages.extend(self.replica.pages_in_use());
                    self.replica = Replica::new(self.config.clone());
                }
                self.unapplied.clear();
                self.replica.set_order(Lsn(header.index + 1));
                entries.on_base(header.kind, Base::of(header, rest));
            }
            Kind::Part if !entries.is_complete() => {
                let at = Lsn(at.0 + HEADER_BYTES as u64);
                return self.replica.replay_with_pages(at, rest, pages);
            }
            Kind::Entry | Kind::Configuration | Kind::Base | Kind::Reset | Kind::Part => {
                let (Header { kind, index, .. }, last) = (header, entries.last());
                self.lacks_beginning = last == 0;
                let problem = format!("the record {kind:?} {index} cannot follow entry {last}");
                return Err(ReplayError { problem });
            }
        }
        while entries.applied() < entries.commit()
            && let Some(bytes) = self.unapplied.pop_front()
        {
            apply_next(entries, &mut self.replica, &bytes, pages)?;
        }
        Ok(())
    }

    /// Ends the replay of a log that is durable up to `end`.
    pub(crate) fn finish<D: Disk>(
        mut self,
        pages: &mut PageFile<D>,
        end: Lsn,
    ) -> (Replica, Option<Entries>) {
        for slot in self.discarded_pages {
            pages.free(slot);
        }
        if let Some(entries) = &mut self.entries {
            entries.on_flush_begun(end);
            entries.on_durable(end);
        }
        (self.replica, self.entries)
    }
}

/// Applies the entry after the applied one, which has these bytes.
pub(crate) fn apply_next(
    entries: &mut Entries,
    replica: &mut Replica,
    bytes: &[u8],
    pages: &mut dyn PageStore,
) -> Result<(), ReplayError> {
    let index = entries.applied() + 1;
    if let Some(entry) = entries
        .get(index)
        .filter(|it| !it.is_configuration && it.len > 0)
    {
        // The log of a single node that founded the cluster may have such changes too.
        let unknown = replica.counts().unknown_positions;
        replica.replay_with_pages(entry.payload_at(), bytes, pages)?;
        entries.unknown_positions = (entries.unknown_positions
            + replica.counts().unknown_positions)
            .saturating_sub(unknown);
    }
    replica.set_order(Lsn(index + 1));
    entries.on_applied(index);
    Ok(())
}
