//! The broker's clock, and its relation to the wall clock (ADR 2).

pub mod anchor_file;
mod watcher;

use std::{
    sync::{
        Arc,
        atomic::{AtomicI64, Ordering::Relaxed},
    },
    time::{Duration, Instant, SystemTime},
};

use tanda_model::{Millis, WallOffset};
use tanda_node::{ClockAnchor, MachineTime};

pub use self::watcher::ClockWatcher;
use crate::host::platform;

/// Milliseconds that advance with the monotonic clock, so that time never jumps or runs backwards.
/// On a single node with one shard, this is engine time.
#[derive(Clone, Debug)]
pub struct Clock {
    start: Instant,
    start_ms: u64,
    offsets: Arc<Offsets>,
}

#[derive(Debug, Default)]
struct Offsets {
    /// How far the meta group's engine is ahead of this clock.
    engine_ms: AtomicI64,
    /// The [`WallOffset`] of this clock.
    wall_ms: AtomicI64,
    /// The [`WallOffset`] of the engine.
    engine_wall_ms: AtomicI64,
}

impl Clock {
    /// A clock whose engine time is now `at`.
    #[must_use]
    pub fn start(at: Millis) -> Self {
        let clock = Self {
            start: Instant::now(),
            start_ms: at.0,
            offsets: Arc::default(),
        };
        clock.compare();
        clock
    }

    /// A clock that continues this one, but not before `floor`, with an uptime of zero.
    #[must_use]
    pub fn restarted(&self, floor: Millis) -> Self {
        let (now, wall) = (self.now(), wall_now());
        // Both clocks round down, and the losses must not add up.
        Self::start(if now.until(wall) == 1 { wall } else { now }.max(floor))
    }

    /// The current engine time.
    #[must_use]
    pub fn now(&self) -> Millis {
        Millis(self.start_ms.saturating_add(self.uptime_ms()))
    }

    /// The time for timestamps and credentials.
    #[must_use]
    pub fn wall_now(&self) -> Millis {
        self.wall_offset().to_wall(self.now())
    }

    /// Converts the times of this clock.
    #[must_use]
    pub fn wall_offset(&self) -> WallOffset {
        WallOffset(self.offsets.wall_ms.load(Relaxed))
    }

    /// Converts the times in the engine's events.
    #[must_use]
    pub fn engine_wall_offset(&self) -> WallOffset {
        WallOffset(self.offsets.engine_wall_ms.load(Relaxed))
    }

    /// In a cluster, reports how far the meta group's engine is ahead of this clock.
    pub(crate) fn on_engine_offset(&self, offset_ms: i64) {
        if self.offsets.engine_ms.load(Relaxed) != offset_ms {
            self.offsets.engine_ms.store(offset_ms, Relaxed);
            self.compare();
        }
    }

    /// Reads the machine's clocks, and updates the offsets.
    pub(crate) fn compare(&self) -> ClockAnchor {
        let readings = [(); 3].map(|()| (self.now(), machine_time(), self.now()));
        // The thread may be preempted between two clocks.
        let closest = readings.into_iter().min_by_key(|it| it.0.until(it.2));
        let (now, machine, _) = closest.unwrap_or(readings[0]);
        let offsets = &*self.offsets;
        let engine = Millis(now.0.saturating_add_signed(offsets.engine_ms.load(Relaxed)));
        for (offset, own) in [(&offsets.wall_ms, now), (&offsets.engine_wall_ms, engine)] {
            let measured = WallOffset::between(own, machine.wall);
            offset.store(
                WallOffset(offset.load(Relaxed)).updated(measured).0,
                Relaxed,
            );
        }
        ClockAnchor { engine, machine }
    }

    /// The time at an instant of the monotonic clock.
    #[must_use]
    pub fn at(&self, instant: Instant) -> Millis {
        let since_ms = instant.saturating_duration_since(self.start).as_millis();
        let since_ms = u64::try_from(since_ms).unwrap_or(u64::MAX);
        Millis(self.start_ms.saturating_add(since_ms))
    }

    /// Milliseconds since [`Clock::start`].
    #[must_use]
    pub fn uptime_ms(&self) -> u64 {
        u64::try_from(self.start.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// The monotonic instant of `time`, or the start if `time` is earlier.
    #[must_use]
    pub fn instant_of(&self, time: Millis) -> Instant {
        let after = Duration::from_millis(time.0.saturating_sub(self.start_ms));
        // Clamp an unrepresentable time to one year.
        self.start
            .checked_add(after)
            .unwrap_or_else(|| self.start + Duration::from_hours(24 * 365))
    }
}

#[must_use]
pub(crate) fn wall_now() -> Millis {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    let ms = since.map_or(0, |since| since.as_millis());
    Millis(u64::try_from(ms).unwrap_or(u64::MAX))
}

fn machine_time() -> MachineTime {
    MachineTime {
        boot: platform::boot(),
        wall: wall_now(),
    }
}
