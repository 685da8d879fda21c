//! Node configuration.

use tanda_model::EngineConfig;

/// The settings of one node.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// Engine settings. The node overrides `segment_shift` and `memory_limit_bytes`.
    pub engine: EngineConfig,
    /// Log settings.
    pub log: tanda_wal::Config,
    /// Log bytes between snapshots, which is about the most that recovery replays.
    pub snapshot_bytes: u64,
    /// Messages stored between snapshots. Recovery holds that many in memory.
    pub snapshot_messages: u64,
    /// Rate limit for copying contents out of mostly dead segments.
    pub reclaim_bytes_per_second: u64,
    /// When that copying starts.
    pub reclaim: ReclaimThresholds,
    /// The free disk space below which the caller blocks publishers. Reclaim speeds up before that.
    pub disk_alarm_bytes: u64,
    /// Memory limit for the index and the log's caches, above which publishes are rejected. 0 = no
    /// limit.
    pub memory_limit_bytes: u64,
    /// The most jobs of [`crate::Store::take_fetch`] that run at once. With 0, the node reads on
    /// the caller's thread.
    pub readers: usize,
}

/// Thresholds for copying contents out of segments so that the segments can be freed.
#[derive(Clone, Copy, Debug)]
pub struct ReclaimThresholds {
    /// Minimum dead space, in segments.
    pub dead_segments_min: u64,
    /// Minimum dead space as a percentage of all kept segments, 1 to 100.
    pub dead_percent_min: u64,
    /// Segments with a higher percentage of live bytes are not copied.
    pub live_percent_max: u64,
}

impl Default for ReclaimThresholds {
    fn default() -> Self {
        Self {
            dead_segments_min: 2,
            dead_percent_min: 25,
            live_percent_max: 50,
        }
    }
}

impl NodeConfig {
    pub(crate) fn for_engine(&self) -> EngineConfig {
        EngineConfig {
            segment_shift: self.log.segment_bytes.trailing_zeros(),
            memory_limit_bytes: self.memory_limit_bytes,
            ..self.engine.clone()
        }
    }

    /// Returns the defaults for the log with this [`tanda_wal::Config::log_id`].
    #[must_use]
    pub fn new(log_id: u128) -> Self {
        Self {
            engine: EngineConfig::default(),
            log: tanda_wal::Config::new(log_id, 0),
            snapshot_bytes: 256 << 20,
            snapshot_messages: 4_000_000,
            reclaim_bytes_per_second: 32 << 20,
            reclaim: ReclaimThresholds::default(),
            disk_alarm_bytes: 0,
            memory_limit_bytes: 0,
            readers: 0,
        }
    }
}
