//! Fault injection: the kinds of fault and their rates.
//!
//! Only faults that the broker guarantees to survive belong here.
//! `docs/development/internals/simulator.md` lists them with their guarantees.

use std::io::ErrorKind;

use tanda_wal::DiskCall;
use tanda_wal::mem_disk::Fault;

use crate::host::{Host, Pace};
use crate::random::Random;
use tanda_wal::mem_disk::MemDisk;

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FaultKind {
    /// The machine loses power now.
    PowerLoss,
    /// The process is killed now.
    Kill,
    /// The machine loses power after some more disk operations.
    PowerLossSoon,
    /// A disk call fails soon.
    DiskError,
    /// A read or write is cut short soon.
    ShortCall,
    /// The disk is nearly full.
    Full,
    /// The disk has free space again.
    Room,
    /// A connection breaks.
    Cut,
    /// A client shuts down its sending side and keeps reading.
    HalfClose,
    /// One direction of a connection stops for a while: a slow network, or a slow reader.
    Stall,
    /// A client disappears without closing its connection.
    Vanish,
    /// The disk becomes slow, at flushes, reads and background jobs.
    Slow,
    /// The disk returns to normal speed.
    Quick,
    /// A bit of a file flips while the broker runs.
    Rot,
    /// All flipped bits are restored.
    Mend,
}

impl FaultKind {
    /// Whether the fault can fail a disk call or end the process.
    const fn is_of_disk(self) -> bool {
        match self {
            Self::PowerLoss
            | Self::Kill
            | Self::PowerLossSoon
            | Self::DiskError
            | Self::ShortCall
            | Self::Full
            | Self::Rot => true,
            Self::Room
            | Self::Cut
            | Self::HalfClose
            | Self::Stall
            | Self::Vanish
            | Self::Slow
            | Self::Quick
            | Self::Mend => false,
        }
    }
}

/// The faults of a run, each with its rate as once per this many steps.
pub(crate) struct Plan {
    rates: Vec<(FaultKind, u64)>,
    random: Random,
}

/// Each fault with the range its rate is drawn from.
const RATES: &[(FaultKind, u64, u64)] = &[
    (FaultKind::PowerLoss, 300, 4_000),
    (FaultKind::Kill, 300, 4_000),
    (FaultKind::PowerLossSoon, 200, 3_000),
    (FaultKind::DiskError, 400, 4_000),
    (FaultKind::ShortCall, 50, 1_000),
    (FaultKind::Full, 500, 3_000),
    (FaultKind::Room, 100, 600),
    (FaultKind::Cut, 60, 1_500),
    (FaultKind::HalfClose, 200, 3_000),
    (FaultKind::Stall, 30, 1_000),
    (FaultKind::Vanish, 300, 3_000),
    (FaultKind::Slow, 300, 3_000),
    (FaultKind::Quick, 50, 500),
    (FaultKind::Rot, 100, 2_000),
    (FaultKind::Mend, 100, 1_000),
];

impl Plan {
    /// Picks a random subset of faults. One seed in ten has none.
    pub(crate) fn draw(seed: u64) -> Self {
        let mut random = Random::stream(seed, "faults");
        let share = random.below(10);
        let mut rates = Vec::new();
        for (strike, low, high) in RATES {
            let is_in = random.below(10) < share;
            let rate = random.between(*low, *high);
            // Temporary faults must always end.
            if is_in || matches!(strike, FaultKind::Room | FaultKind::Quick | FaultKind::Mend) {
                rates.push((*strike, rate));
            }
        }
        Self { rates, random }
    }

    /// Whether disk calls may fail in this run.
    pub(crate) fn has_disk_faults(&self) -> bool {
        self.rates.iter().any(|(strike, _)| strike.is_of_disk())
    }

    /// Whether bits may flip for a while on any host.
    pub(crate) fn has_rot(&self) -> bool {
        self.rates.iter().any(|it| it.0 == FaultKind::Rot)
    }

    /// Returns the fault for this step, if any.
    pub(crate) fn next(&mut self) -> Option<FaultKind> {
        let mut struck = None;
        for (strike, rate) in &self.rates {
            if self.random.one_in(*rate) {
                struck = Some(*strike);
            }
        }
        struck
    }

    /// Injects a disk fault.
    pub(crate) fn prepare(&mut self, strike: FaultKind, host: &mut Host) {
        let random = &mut self.random;
        let disk = host.draw_disk(random);
        match strike {
            FaultKind::PowerLossSoon => disk.crash_after(random.below(60)),
            FaultKind::DiskError => {
                let call = random.pick(CALLS).copied().unwrap_or(DiskCall::Sync);
                let kind = random.pick(KINDS).copied().unwrap_or(ErrorKind::Other);
                disk.inject(call, 1 + random.below(5), Fault::Fail(kind));
            }
            FaultKind::ShortCall => {
                let nth = 1 + random.below(5);
                if random.one_in(2) {
                    disk.inject(DiskCall::Read, nth, Fault::Short(random.length(8192)));
                } else {
                    // Whole sectors only: the rest may be lost separately, and disks write sectors
                    // atomically.
                    let bytes = 512 * random.length(16);
                    disk.inject(DiskCall::Write, nth, Fault::Short(bytes));
                }
            }
            FaultKind::Full => disk.set_capacity(Some(disk.used_bytes() + random.below(40_000))),
            FaultKind::Room => host.disks().for_each(|it| it.set_capacity(None)),
            FaultKind::Slow => {
                host.pace = Pace {
                    flush_ms: random.below(1_500),
                    read_ms: random.below(20),
                    background_ms: random.below(3_000),
                    ..host.pace
                };
            }
            FaultKind::Quick => {
                host.pace = Pace {
                    lasting_flush_ms: host.pace.lasting_flush_ms,
                    ..Pace::default()
                };
            }
            FaultKind::Rot => rot(random, disk),
            FaultKind::Mend => host.disks().for_each(MemDisk::mend),
            FaultKind::PowerLoss
            | FaultKind::Kill
            | FaultKind::Cut
            | FaultKind::HalfClose
            | FaultKind::Stall
            | FaultKind::Vanish => {}
        }
    }
}

/// Flips up to eight bits in a random file.
fn rot(random: &mut Random, disk: &MemDisk) {
    let names = disk.names();
    let Some(name) = random.pick(&names) else {
        return;
    };
    let len = disk.content(name).map_or(0, |content| content.len());
    for _ in 0..random.length(8) {
        disk.rot(name, random.index(len));
    }
}

const CALLS: &[DiskCall] = &[
    DiskCall::Lock,
    DiskCall::List,
    DiskCall::Create,
    DiskCall::Open,
    DiskCall::Remove,
    DiskCall::Rename,
    DiskCall::SyncDir,
    DiskCall::Read,
    DiskCall::Read,
    DiskCall::Write,
    DiskCall::Write,
    DiskCall::Sync,
    DiskCall::Sync,
    DiskCall::Len,
    DiskCall::Allocate,
    DiskCall::SetLen,
];

const KINDS: &[ErrorKind] = &[
    ErrorKind::Other,
    ErrorKind::StorageFull,
    ErrorKind::Interrupted,
];
