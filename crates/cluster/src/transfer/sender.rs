//! The leader's side of a snapshot transfer.

use bytes::Bytes;
use tanda_consensus::Position;
use tanda_model::{Millis, NodeId};
use tanda_node::{BackupRefused, BackupSource, SnapshotPart};
use tanda_wal::Disk;

use crate::packet::{Body, PartHead, Transfer};
use crate::replication::Io;

/// A transfer ends when its receiver has been silent for this long.
const SILENCE_MS: u64 = 5_000;
/// A part is sent again after this time, and a further millisecond for each
/// [`RESEND_BYTES_PER_MS`].
const RESEND_MS: u64 = 500;
const RESEND_BYTES_PER_MS: u64 = 2 << 10;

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
    /// The number of parts read, and the number that the receiver has asked for.
    read: u64,
    wanted: u64,
    fetched_at: Millis,
    read_at: Millis,
    /// The last part sent, and the time after which another request for it causes a resend.
    sent: Option<(PartHead, Vec<Bytes>, Millis)>,
}

enum Source<D: Disk> {
    /// The store is taking the snapshot.
    Awaited,
    Idle(Box<BackupSource<D>>),
    /// A background job has the source.
    Reading,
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
        let is_due = |it: &&Sending<D>| matches!(it.source, Source::Idle(_)) && it.wanted > it.read;
        self.current.as_ref().filter(is_due).map(|it| it.read_at)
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
            if number == it.read {
                it.wanted = number + 1;
            } else if number == it.read.wrapping_sub(1)
                && it.sent.as_ref().is_some_and(|sent| sent.2 <= io.now)
            {
                it.send(io);
            }
            return;
        }
        if number > 0 {
            return io
                .peers
                .send(io.out, from, Body::Transfer(Transfer::Failed { id }));
        }
        // A receiver that starts again has given up its earlier transfer.
        self.current.take_if(|it| match it.source {
            Source::Idle(_) => it.to == from,
            Source::Finished => true,
            Source::Awaited | Source::Reading => false,
        });
        if self.current.is_some() || !may_begin {
            return;
        }
        match io.store.begin_backup() {
            Ok(()) => {
                let applied = io.store.entries().map_or(0, tanda_node::Entries::applied);
                self.current = Some(Sending::new(io.now, from, id, applied));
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
        if let Err(problem) = it.advance(io, commit, self.bytes_per_second) {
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
    const fn new(now: Millis, to: NodeId, id: u64, retained: u64) -> Self {
        Self {
            to,
            id,
            retained,
            stable_from: 0,
            source: Source::Awaited,
            read: 0,
            wanted: 1,
            fetched_at: now,
            read_at: now,
            sent: None,
        }
    }

    fn advance(&mut self, io: &mut Io<'_, D>, commit: u64, rate: u64) -> Result<(), String> {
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
            self.read += 1;
            self.sent = Some((head, records.into_iter().map(Bytes::from).collect(), io.now));
            let bytes = self.send(io);
            self.read_at = self.read_at.after_ms(bytes * 1000 / rate.max(1));
        }
        if self.wanted > self.read && self.read_at <= io.now {
            match core::mem::replace(&mut self.source, Source::Reading) {
                Source::Idle(source) => {
                    self.read_at = io.now;
                    io.store.begin_export(source);
                }
                other @ (Source::Awaited | Source::Reading | Source::Finished) => {
                    self.source = other
                }
            }
        }
        Ok(())
    }

    /// Sends the newest part, and returns its size.
    fn send(&mut self, io: &mut Io<'_, D>) -> u64 {
        let Some((head, records, resend_at)) = &mut self.sent else {
            return 0;
        };
        let bytes: u64 = head.lens.iter().map(|len| u64::from(*len)).sum();
        *resend_at = io.now.after_ms(RESEND_MS + bytes / RESEND_BYTES_PER_MS);
        let part = Transfer::Part {
            id: self.id,
            number: self.read - 1,
            head: head.clone(),
        };
        io.peers
            .send_records(io.out, self.to, Body::Transfer(part), records);
        bytes
    }
}

fn note_failure<D: Disk>(io: &mut Io<'_, D>, to: NodeId, problem: &dyn core::fmt::Display) {
    let node = io.peers.describe(to);
    io.out
        .note(format!("cannot send a snapshot to {node}: {problem}"));
}
