//! Notices changes of the wall clock, reports them, and keeps the stored anchor current.

use std::{
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use tanda_model::{ClusterView, Millis, WallOffset};
use tanda_node::ClockAnchor;
use tanda_text::durations::rough;
use tokio::{sync::watch, task::spawn_blocking, time::sleep};

use super::{Clock, anchor_file, machine_time};
use crate::config::Config;

const COMPARE_EVERY: Duration = Duration::from_millis(500);
/// An idle broker logs nothing, so the anchor is its newest stored time.
const STORE_EVERY: Duration = Duration::from_mins(1);
/// How long `health` reports a change of the wall clock.
const REPORTED_FOR: Duration = Duration::from_hours(24);
/// A smaller difference to another node may be the delay of its status.
const SKEW_MS_MIN: u64 = 5_000;

/// Compares engine time with the wall clock, and keeps the anchor file current.
#[derive(Debug)]
pub struct ClockWatcher {
    clock: Clock,
    /// `None` once the broker has stopped. The lock also serializes the writes.
    data_dir: Mutex<Option<PathBuf>>,
    /// The latest change of the wall clock, and when it was noticed.
    change: Mutex<Option<(Instant, String)>>,
}

impl ClockWatcher {
    /// The time at which the broker continues from its `stored` anchor.
    pub fn resume(config: &Config, stored: Option<ClockAnchor>) -> Millis {
        let now = machine_time();
        match stored {
            None => now.wall,
            Some(anchor) if config.clock_trust_after_reboot => anchor.resume(now),
            Some(anchor) => anchor.measure(now).unwrap_or(anchor.engine),
        }
    }

    /// Stores a new anchor, and reports a change of the wall clock since the `stored` one.
    pub fn start(clock: Clock, config: &Config, stored: Option<ClockAnchor>) -> Self {
        let watcher = Self {
            clock,
            data_dir: Mutex::new(Some(config.data_dir.clone())),
            change: Mutex::default(),
        };
        let before = stored.map(|it| WallOffset::between(it.engine, it.machine.wall));
        watcher.report_change(before.unwrap_or_default());
        let WallOffset(offset_ms) = watcher.clock.wall_offset();
        if offset_ms != 0 {
            tracing::info!(
                offset_ms,
                "the system clock differs from the clock of the timers"
            );
        }
        watcher.store();
        watcher
    }

    /// Never returns.
    pub fn run(
        self: Arc<Self>,
        cluster: Option<watch::Receiver<Arc<ClusterView>>>,
    ) -> impl Future<Output = ()> {
        let mut offset = self.clock.wall_offset();
        let (mut stored_offset, mut stored_at) = (offset, Instant::now());
        let mut was_skewed = false;
        async move {
            loop {
                sleep(COMPARE_EVERY).await;
                self.clock.compare();
                let engine_offset = self.clock.engine_wall_offset();
                if engine_offset != stored_offset || stored_at.elapsed() >= STORE_EVERY {
                    (stored_offset, stored_at) = (engine_offset, Instant::now());
                    let watcher = Arc::clone(&self);
                    drop(spawn_blocking(move || watcher.store()).await);
                }
                offset = self.report_change(offset);
                let skew = cluster.as_ref().and_then(|it| skew_warning(&it.borrow()));
                if let Some(warning) = skew.as_ref().filter(|_| !was_skewed) {
                    tracing::warn!("{warning}");
                }
                was_skewed = skew.is_some();
            }
        }
    }

    /// Stores the last anchor.
    pub fn stop(&self) {
        self.store();
        *self.data_dir.lock() = None;
    }

    /// What an operator should know about the clocks.
    pub fn warnings(&self, cluster: Option<&ClusterView>) -> Vec<String> {
        let change = self.change.lock().clone();
        let recent = change.filter(|(at, _)| at.elapsed() < REPORTED_FOR);
        let texts = recent.map(|(_, text)| text).into_iter();
        texts.chain(cluster.and_then(skew_warning)).collect()
    }

    /// Returns the present offset.
    fn report_change(&self, before: WallOffset) -> WallOffset {
        let offset = self.clock.wall_offset();
        let change = WallOffset::ZERO.updated(WallOffset(offset.0.saturating_sub(before.0)));
        if change != WallOffset::ZERO {
            let warning = format!(
                "the system clock has moved {} by {}; timestamps and the expiry of credentials \
                 follow it, while delays, TTLs and leases keep their length; check that it is \
                 correct now",
                if change.0 > 0 { "forward" } else { "back" },
                rough(change.0.unsigned_abs())
            );
            tracing::warn!("{warning}");
            *self.change.lock() = Some((Instant::now(), warning));
        }
        offset
    }

    /// A full disk must not stop the broker, and the previous anchor stays valid until a reboot.
    fn store(&self) {
        if let Some(dir) = &*self.data_dir.lock()
            && let Err(error) = anchor_file::write(dir, &self.clock.compare())
        {
            let dir = dir.display();
            tracing::warn!(%error, "cannot write the file `clock` in {dir}; check the disk");
        }
    }
}

fn skew_warning(view: &ClusterView) -> Option<String> {
    let reachable = view.nodes.iter().filter(|it| it.is_reachable);
    let node = reachable.max_by_key(|it| it.clock_skew_ms.unsigned_abs())?;
    let skew_ms = node.clock_skew_ms.unsigned_abs();
    (skew_ms >= SKEW_MS_MIN).then(|| {
        format!(
            "the system clock of node {} is {} {} this node's, so the nodes disagree on \
             timestamps and on the expiry of credentials; synchronize the clocks",
            node.id,
            rough(skew_ms),
            if node.clock_skew_ms > 0 {
                "ahead of"
            } else {
                "behind"
            },
        )
    })
}
