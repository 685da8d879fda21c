//! The leader's side of a snapshot transfer.

use bytes::Bytes;
use tanda_consensus::Position;
use tanda_model::{Millis, NodeId};
use tanda_node::{BackupRefused, BackupSource, SnapshotPart};
use tanda_wal::Disk;

use super::window::{Part, SendWindow};
use crate::network::packet::{Body, PartHead, Transfer};
use crate::replication::Io;

/// A transfer ends when its receiver has been silent for this long.
const SILENCE_MS: u64 = 5_000;
/// After its last part, a transfer yields to another once its receiver has been silent this long.
const FINISHED_MS: u64 = 1_000;

pub(crate) struct SnapshotSender<D: Disk> {
    bytes_per_second: u64,
    current: Option<Sending<D>>,
    /// When a member last asked for the first part of a snapshot.
    asked_at: Option<Millis>,
}

struct Sending<D: Disk> {
    to: NodeId,
    id: u64,
    /// The log after this index is kept for the receiver. The snapshot includes at least this
    /// entry.
    retained: u64,
    stable_from: u64,
    source: Source<D>,
    window: SendWindow,
    fetched_at: Millis,
}

enum Source<D: Disk> {
    /// The store is taking the snapshot.
    Awaited,
    Idle(Box<BackupSource<D>>),
    /// A background job has the source.
    Reading,
    /// The last part was read.
    Finished,
}

impl<D: Disk> SnapshotSender<D> {
    pub(crate) const fn new(bytes_per_second: u64) -> Self {
        Self {
            bytes_per_second,
            current: None,
            asked_at: None,
        }
    }

    /// Whether a transfer uses the store's backup.
    pub(crate) fn uses_backup(&self) -> bool {
        self.current
            .as_ref()
            .is_some_and(|it| !matches!(it.source, Source::Finished))
    }

    /// Whether a member waits for a snapshot that the store has not completed.
    pub(crate) fn is_awaited(&self, now: Millis) -> bool {
        self.asked_at
            .is_some_and(|at| now < at.after_ms(SILENCE_MS))
            && (self.current.as_ref()).is_none_or(|it| matches!(it.source, Source::Awaited))
    }

    /// The receiver, and the entry after which it needs the log.
    pub(crate) fn retained(&self) -> Option<(NodeId, u64)> {
        self.current.as_ref().map(|it| (it.to, it.retained))
    }

    pub(crate) fn next_deadline(&self) -> Option<Millis> {
        self.current.as_ref()?.window.next_deadline()
    }

    /// Abandons the transfer.
    pub(crate) fn stop(&mut self) {
        self.current = None;
    }

    /// Handles a request for a part. A new transfer starts only if `may_begin`.
    pub(crate) fn on_fetch(
        &mut self,
        io: &mut Io<'_, D>,
        from: NodeId,
        (id, number): (u64, u64),
        may_begin: bool,
    ) {
        self.asked_at = (number == 0).then_some(io.now);
        if let Some(it) = self
            .current
            .as_mut()
            .filter(|it| (it.to, it.id) == (from, id))
        {
            it.fetched_at = io.now;
            return it.window.on_fetch(io.now, number);
        }
        if number > 0 {
            return io
                .peers
                .send(io.out, from, Body::Transfer(Transfer::Failed { id }));
        }
        // A receiver that starts again has given up its earlier transfer.
        self.current.take_if(|it| match it.source {
            Source::Idle(_) => it.to == from,
            // A receiver that still repeats its request has not got the last part.
            Source::Finished => {
                let is_silent = it.fetched_at.after_ms(FINISHED_MS) <= io.now;
                it.to == from || it.window.is_finished() && is_silent
            }
            Source::Awaited | Source::Reading => false,
        });
        if self.current.is_some() || !may_begin {
            return;
        }
        match io.store.begin_backup() {
            Ok(()) => {
                let applied = io.store.entries().map_or(0, tanda_node::Entries::applied);
                let window = SendWindow::new(io.now, self.bytes_per_second);
                self.current = Some(Sending::new(io.now, from, id, applied, window));
            }
            Err(BackupRefused::Busy) => {}
            Err(refused) => note_failure(io, from, &refused),
        }
    }

    /// Advances the transfer, and ends it after a failure or a timeout.
    pub(crate) fn run(&mut self, io: &mut Io<'_, D>, commit: u64) {
        let Some(it) = &mut self.current else {
            return;
        };
        if let Err(problem) = it.advance(io, commit) {
            note_failure(io, it.to, &problem);
            io.peers.send(
                io.out,
                it.to,
                Body::Transfer(Transfer::Failed { id: it.id }),
            );
            self.current = None;
        }
        self.current.take_if(|it| {
            let is_ours = matches!(it.source, Source::Idle(_) | Source::Finished);
            is_ours && it.fetched_at.after_ms(SILENCE_MS) <= io.now
        });
    }
}

impl<D: Disk> Sending<D> {
    const fn new(now: Millis, to: NodeId, id: u64, retained: u64, window: SendWindow) -> Self {
        Self {
            to,
            id,
            retained,
            stable_from: 0,
            source: Source::Awaited,
            window,
            fetched_at: now,
        }
    }

    fn advance(&mut self, io: &mut Io<'_, D>, commit: u64) -> Result<(), String> {
        if matches!(self.source, Source::Awaited)
            && let Some(source) = io.store.take_backup()
        {
            self.source = Source::Idle(Box::new(source.map_err(|error| error.to_string())?));
            self.stable_from = commit;
        }
        if let Some((source, part)) = io.store.take_exported() {
            let SnapshotPart {
                base,
                records,
                is_last,
            } = part.map_err(|error| error.to_string())?;
            self.source = if is_last {
                Source::Finished
            } else {
                Source::Idle(source)
            };
            let head = PartHead {
                position: Position {
                    term: base.term,
                    index: base.index,
                },
                stable_from: self.stable_from,
                configuration: base.configuration,
                lens: records
                    .iter()
                    .map(|it| u32::try_from(it.len()).unwrap_or(u32::MAX))
                    .collect(),
                is_last,
            };
            let records = records.into_iter().map(Bytes::from).collect();
            self.window.push(Part { head, records });
        }
        self.send(io);
        if self.window.has_room() {
            match core::mem::replace(&mut self.source, Source::Reading) {
                Source::Idle(source) => io.store.begin_export(source),
                other @ (Source::Awaited | Source::Reading | Source::Finished) => {
                    self.source = other
                }
            }
        }
        Ok(())
    }

    /// Sends at most one part, so that a pass stays short.
    fn send(&mut self, io: &mut Io<'_, D>) {
        if let Some((number, part)) = self.window.take(io.now) {
            let (id, head) = (self.id, part.head.clone());
            let body = Body::Transfer(Transfer::Part { id, number, head });
            io.peers.send_records(io.out, self.to, body, &part.records);
        }
    }
}

fn note_failure<D: Disk>(io: &mut Io<'_, D>, to: NodeId, problem: &dyn core::fmt::Display) {
    let node = io.peers.describe(to);
    io.out
        .note(format!("cannot send a snapshot to {node}: {problem}"));
}
