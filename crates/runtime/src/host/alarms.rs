//! Resource alarms for memory, disk space and file descriptors. While an alarm is active,
//! publishers are blocked and consumers keep running.
//!
//! This module polls the free disk space. The shard reports the state of memory and of its log, and
//! connections notify their peers.

use std::time::Duration;

use tokio::{sync::watch, task::spawn_blocking, time::sleep};

/// How often the free space is polled.
pub const DISK_EVERY: Duration = Duration::from_millis(500);
const DISK_EVERY_MIN: Duration = Duration::from_millis(20);
const FILL_BYTES_PER_MS: u64 = 1 << 20;

/// The active alarms.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Alarms {
    /// Memory use is close to `memory.limit`.
    pub memory: bool,
    /// Free disk space is below `disk.alarm`.
    pub disk_low: bool,
    /// The log has no space for more messages.
    pub disk_full: bool,
    /// In a cluster, another node is short of disk space.
    pub(crate) peer_disk: bool,
    /// The log cannot open another file.
    pub descriptors: bool,
}

impl Alarms {
    /// Without the alarms of other members; `memory` is that of this member's engine.
    pub(crate) const fn local(self, memory: bool) -> Self {
        Self {
            memory,
            peer_disk: false,
            ..self
        }
    }

    /// The alarms that either has.
    pub(crate) const fn or(self, other: Self) -> Self {
        Self {
            memory: self.memory || other.memory,
            disk_low: self.disk_low || other.disk_low,
            disk_full: self.disk_full || other.disk_full,
            peer_disk: self.peer_disk || other.peer_disk,
            descriptors: self.descriptors || other.descriptors,
        }
    }

    /// The reason given to blocked peers.
    pub fn reason(self) -> Option<String> {
        let names = self.names();
        (!names.is_empty()).then(|| names.join(" & ").replace('_', " "))
    }

    /// The names of the active alarms.
    pub fn names(self) -> Vec<&'static str> {
        let all = [
            (self.memory, "memory"),
            (self.disk_low || self.disk_full || self.peer_disk, "disk"),
            (self.descriptors, "file_descriptors"),
        ];
        let set = all.into_iter().filter(|(is_set, _)| *is_set);
        set.map(|(_, name)| name).collect()
    }
}

/// Raises the alarm when `free` returns less than `least` bytes, and clears it at 10% above that.
/// Polls at the interval `every`, and more often near the threshold. Never returns.
pub async fn watch_disk(
    free: impl Fn() -> Option<u64> + Clone + Send + 'static,
    least: u64,
    every: Duration,
    alarms: watch::Sender<Alarms>,
) {
    loop {
        // A network file system may block.
        let bytes = spawn_blocking(free.clone()).await.ok().flatten();
        if let Some(bytes) = bytes {
            update_disk_alarm(bytes, least, &alarms);
        }
        let margin = bytes.and_then(|bytes| bytes.checked_sub(least));
        sleep(margin.map_or(every, time_to_fill).min(every)).await;
    }
}

/// How soon fast publishers could write `bytes`.
fn time_to_fill(bytes: u64) -> Duration {
    Duration::from_millis(bytes / FILL_BYTES_PER_MS).max(DISK_EVERY_MIN)
}

fn update_disk_alarm(free: u64, least: u64, alarms: &watch::Sender<Alarms>) {
    let was_low = alarms.borrow().disk_low;
    let enough = if was_low {
        least.saturating_add(least / 10)
    } else {
        least
    };
    let is_low = free < enough;
    if is_low == was_low {
        return;
    }
    if is_low {
        tracing::warn!(
            free_bytes = free,
            least_bytes = least,
            "free disk space is below disk.alarm: AMQP and FireMQ publishers are blocked, \
             consumers keep running"
        );
    } else {
        tracing::info!(free_bytes = free, "the disk has enough free space again");
    }
    alarms.send_modify(|alarms| alarms.disk_low = is_low);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reason_names_every_active_alarm() {
        let reasons = [
            (false, false, false),
            (true, false, false),
            (false, true, false),
            (false, true, true),
            (true, false, true),
        ]
        .map(|(memory, disk_low, disk_full)| {
            let alarms = Alarms {
                peer_disk: false,
                memory,
                disk_low,
                disk_full,
                descriptors: false,
            };
            (alarms.reason(), alarms.names().join(" & "))
        });
        let expected = [
            None,
            Some("memory"),
            Some("disk"),
            Some("disk"),
            Some("memory & disk"),
        ];
        assert_eq!(
            reasons,
            expected.map(|reason| (
                reason.map(str::to_owned),
                reason.unwrap_or_default().to_owned()
            ))
        );
        let descriptors = Alarms {
            descriptors: true,
            ..Alarms::default()
        };
        assert_eq!(descriptors.reason().unwrap(), "file descriptors");
    }

    #[test]
    fn the_disk_alarm_clears_ten_percent_above_the_threshold() {
        let (alarms, _) = watch::channel(Alarms::default());
        let low = [1001, 1000, 999, 1000, 1099, 1100, 1000, 999].map(|free| {
            update_disk_alarm(free, 1000, &alarms);
            alarms.borrow().disk_low
        });
        let expected = [false, false, true, true, true, false, false, true];
        assert_eq!(low, expected);
    }

    #[tokio::test]
    async fn the_disk_is_polled_and_a_failed_poll_changes_nothing() {
        use std::sync::{
            Arc,
            atomic::{AtomicU64, Ordering},
        };
        let free = Arc::new(AtomicU64::new(0));
        let (looked, mut looks) = tokio::sync::mpsc::unbounded_channel();
        let look = {
            let free = Arc::clone(&free);
            move || {
                let bytes = free.load(Ordering::Relaxed);
                looked.send(bytes).unwrap();
                Some(bytes).filter(|bytes| *bytes != 7)
            }
        };
        let (sender, mut alarms) = watch::channel(Alarms::default());
        let every = Duration::from_millis(1);
        let watching = tokio::spawn(watch_disk(look, 1000, every, sender));
        alarms.wait_for(|alarms| alarms.disk_low).await.unwrap();
        free.store(2000, Ordering::Relaxed);
        alarms.wait_for(|alarms| !alarms.disk_low).await.unwrap();
        free.store(7, Ordering::Relaxed);
        let mut unknown = 0;
        while unknown < 3 {
            unknown += u32::from(looks.recv().await == Some(7));
        }
        assert_eq!(*alarms.borrow(), Alarms::default());
        watching.abort();
    }
}
