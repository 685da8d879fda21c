//! Fits the configuration to the host's memory, disk and file descriptors.
//!
//! Defaults are lowered to fit. A value that the operator set is kept, except
//! `limits.connections_max` and `memory.log_cache`, which are lowered with a warning.

use crate::{
    config::{ByteSize, Config},
    host::open_files::ConnectionLimits,
    storage::volume::Layout,
};

/// Share of the host's memory that may be used when `memory.limit` is not set.
const DEFAULT_MEMORY_PERCENT: u64 = 60;
/// By default, the log cache takes at most 1/N of the memory limit.
const CACHE_OF_LIMIT: u64 = 8;
/// File descriptors for a cluster's links: unfinished handshakes, and eight connections per peer.
const LINK_FILES: u64 = 128;

type Warn<'a> = &'a mut dyn FnMut(String);

/// The host's resources.
#[derive(Clone, Copy, Debug)]
pub struct Host {
    /// The memory available to the process, if known.
    pub memory_bytes: Option<u64>,
    /// The limit of open files.
    pub open_files_max: u64,
    /// The log's layout on its volume.
    pub layout: Layout,
}

impl Host {
    /// Replaces automatic values in `config`, and passes each warning to `warn`. Returns the HTTP
    /// connection limit.
    ///
    /// # Errors
    /// A setting cannot work on this host.
    pub fn fit(self, config: &mut Config, warn: Warn<'_>) -> Result<u32, String> {
        self.fit_memory(config, warn);
        self.fit_disk(config, warn);
        self.fit_connections(config, warn)
    }

    fn fit_memory(self, config: &mut Config, warn: Warn<'_>) {
        if config.memory_limit.0 == 0 {
            let bytes = self.memory_bytes.unwrap_or(0);
            config.memory_limit = ByteSize(bytes / 100 * DEFAULT_MEMORY_PERCENT);
        }
        let (limit, cache) = (config.memory_limit, config.memory_log_cache);
        let is_set = config.is_set("memory.log_cache", cache);
        if limit.0 == 0 || (is_set && cache.0 <= limit.0 / 2) {
            return;
        }
        config.memory_log_cache = ByteSize(cache.0.min(limit.0 / CACHE_OF_LIMIT));
        if is_set {
            warn(format!(
                "memory.log_cache ({cache}) is more than half of memory.limit ({limit}) and could \
                 keep the memory alarm on, so it is lowered to {}; lower the option or raise the \
                 limit",
                config.memory_log_cache
            ));
        }
    }

    fn fit_disk(self, config: &mut Config, warn: Warn<'_>) {
        let layout = self.layout;
        if !config.is_set("disk.reserve", config.disk_reserve) {
            config.disk_reserve = ByteSize(layout.reserve_bytes(config.disk_reserve.0));
        }
        if !config.is_set("snapshot.bytes", config.snapshot_bytes) {
            config.snapshot_bytes = ByteSize(layout.snapshot_bytes(config.snapshot_bytes.0));
        }
        if config.disk_alarm.0 == 0 {
            config.disk_alarm = ByteSize(layout.alarm_bytes(config.disk_reserve.0));
        }
        if config.disk_alarm.max(config.disk_reserve).0 > layout.room_bytes / 11 * 10 {
            warn(format!(
                "disk.alarm ({}) or disk.reserve ({}) is too high for the {} MiB that an empty log \
                 leaves free, so the disk alarm cannot clear; lower the option or free disk space",
                config.disk_alarm,
                config.disk_reserve,
                layout.room_bytes >> 20
            ));
        }
    }

    fn fit_connections(self, config: &mut Config, warn: Warn<'_>) -> Result<u32, String> {
        let (wanted, files) = (config.limits_connections_max, self.open_files_max);
        let links = config.cluster_listen.map_or(0, |_| LINK_FILES);
        if files < 2 * links {
            return Err(format!(
                "the process may open only {files} files, and a node of a cluster needs at least \
                 {} file descriptors; raise the limit (ulimit -n, LimitNOFILE)",
                2 * links
            ));
        }
        let has_groups = links > 0 || config.shards > 1;
        let segments = self.layout.segments_max().saturating_mul(if has_groups {
            crate::storage::volume::GROUP_SEGMENT_DIVISOR
        } else {
            1
        });
        let limits = ConnectionLimits::within(files - links, wanted, segments)?;
        if limits.messaging < wanted {
            warn(format!(
                "the process may open only {files} files, so limits.connections_max is lowered \
                 from {wanted} to {}, and HTTP takes {} connections; raise the limit (ulimit -n, \
                 LimitNOFILE) or lower the option",
                limits.messaging, limits.http
            ));
        }
        config.limits_connections_max = limits.messaging;
        Ok(limits.http)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Sources, load};

    const MIB: u64 = 1 << 20;

    fn fitted(options: &[(&str, &str)]) -> Result<Config, String> {
        let flags = options.iter().map(|it| (it.0.to_owned(), it.1.to_owned()));
        let sources = Sources {
            flags: flags.collect(),
            ..Sources::default()
        };
        let mut config = load(&sources).unwrap().config;
        let host = Host {
            memory_bytes: Some(400 * MIB),
            open_files_max: 256,
            layout: Layout {
                segment_bytes: 4 * MIB,
                room_bytes: 192 * MIB,
            },
        };
        host.fit(&mut config, &mut drop).map(|_| config)
    }

    fn sizes(config: &Config) -> [u64; 4] {
        let sizes = [
            config.memory_log_cache,
            config.disk_reserve,
            config.disk_alarm,
            config.snapshot_bytes,
        ];
        sizes.map(|size| size.0 / MIB)
    }

    #[test]
    fn defaults_are_lowered_to_fit_the_host() {
        let config = fitted(&[]).unwrap();
        assert_eq!(config.memory_limit.0, 240 * MIB);
        assert_eq!(sizes(&config), [30, 12, 48, 24]);
        assert_eq!(config.limits_connections_max, 112);
    }

    #[test]
    fn a_value_that_was_set_is_kept_even_if_it_equals_the_default() {
        let config = fitted(&[
            ("memory.log_cache", "64MiB"),
            ("disk.reserve", "64MiB"),
            ("snapshot.bytes", "256MiB"),
        ]);
        assert_eq!(sizes(&config.unwrap()), [64, 64, 72, 256]);
        let config = fitted(&[("disk.reserve", "0B"), ("disk.alarm", "1MiB")]);
        assert_eq!(sizes(&config.unwrap()), [30, 0, 1, 24]);
    }

    #[test]
    fn a_cache_that_would_hold_the_memory_alarm_is_lowered() {
        for (set, kept) in [("16MiB", 16), ("17MiB", 4)] {
            let config = fitted(&[("memory.limit", "32MiB"), ("memory.log_cache", set)]);
            assert_eq!(config.unwrap().memory_log_cache.0, kept * MIB);
        }
        let page = crate::config::markdown();
        assert!(page.contains("half of `memory.limit` is lowered to an eighth"));
    }
}
