//! Engine configuration, fixed at startup.

use ahash::RandomState;

use crate::settings::{Format, Presets, QueueDefinition};
use crate::{Backoff, Feature, RetryPolicy};

/// Settings of one engine.
#[derive(Clone, Debug)]
pub struct EngineConfig {
    /// Defaults of new queues.
    pub defaults: Defaults,
    /// Further values of new queues, by type.
    pub presets: Presets,
    /// The type of a new queue, if neither its declaration nor its virtual host has one.
    pub default_queue_type: crate::QueueKind,
    /// Whether a sample's sizes are those of the bodies, without properties and headers.
    pub samples_body_bytes: bool,
    /// Whether topic permissions have no effect on exchanges of other types.
    pub restricts_only_topic_exchanges: bool,
    /// Whether a dead-letter exchange continues an `x-death` header that a client has published.
    pub continues_published_deaths: bool,
    /// Limits on client requests.
    pub limits: Limits,
    /// Messages per weight unit that a fairness key may take in one turn.
    pub quantum: u32,
    /// Whether all virtual hosts share one namespace of throttle names.
    pub has_broker_wide_throttles: bool,
    /// The virtual host that Fila serves, in which statistics look for a throttle first.
    pub fila_vhost: String,
    /// Whether a script host executes the runs from `Pickup::take_script_runs`. Without one,
    /// queues with scripts are rejected.
    pub has_script_host: bool,
    /// Whether followers apply the log. The leader then logs transient state too, and a new leader
    /// keeps it for the clients that are still connected.
    pub is_replicated: bool,
    /// Whether the broker has data groups. Needs `is_replicated`.
    pub has_groups: bool,
    /// Whether the node holds back a data group's requests while that group has no policy lease.
    pub has_policy_leases: bool,
    /// The group whose engine this is.
    pub group: crate::GroupId,
    /// The cluster version in force, which decides what the engine may store and send. A single
    /// node always has [`CLUSTER_VERSION`](crate::CLUSTER_VERSION).
    pub cluster_version: u16,
    /// Converts engine time for the timestamps that the engine stores.
    pub wall_offset: crate::WallOffset,
    /// How long `Engine::start` may take. Inherited leases and graces are this much
    /// longer, because no client can act meanwhile.
    pub start_ms: u64,
    /// The log's segment of position `p` is `p >> segment_shift`.
    pub segment_shift: u32,
    /// Messages per page.
    pub page_messages: u32,
    /// Messages per fairness key kept in memory before later ones are paged out.
    pub lane_hot: u32,
    /// Waiting messages that a queue keeps in memory, besides a few for each fairness key or
    /// ordering group, before it writes mixed pages.
    pub queue_hot: u64,
    /// Messages per queue that header or attribute throttles may wake ahead of their delivery.
    /// Their wait lists, with the messages that cannot be paged, are limited to four times this.
    pub throttled_hot: u32,
    /// Memory of all queues above which transient messages spill to the log and new messages
    /// become eligible for mixed pages. One queue reaches that point at a quarter of it.
    pub hot_bytes: usize,
    /// Messages of all queues that are eligible for mixed pages and stay in memory.
    pub pageable_hot: u64,
    /// The node's `memory.limit`, from which the engine derives its budgets; 0 = no limit.
    pub memory_limit_bytes: u64,
    /// The most that the buffers of all connections may hold, of which deliveries get about half.
    pub connections_bytes_max: u64,
    /// The resident memory of one unacknowledged message: its entry, its lease, its place in the
    /// consumer's list and its delivery tag in the session, with the spare capacity of the tables.
    pub unacked_message_bytes: u64,
    /// Messages per slice of a long operation such as a purge. A slice blocks all other requests.
    pub slice_messages: u32,
    /// The wait between the chunks of an operator's move. The simulator sets it, so that changes
    /// and faults occur during the copies of its small queues.
    pub copy_interval_ms: u64,
    /// Seeds hash tables and message ids.
    pub seed: [u64; 4],
}

impl Default for EngineConfig {
    fn default() -> Self {
        Self {
            defaults: Defaults::default(),
            presets: Presets::default(),
            default_queue_type: crate::QueueKind::Classic,
            samples_body_bytes: false,
            restricts_only_topic_exchanges: false,
            continues_published_deaths: false,
            limits: Limits::default(),
            quantum: 1,
            has_broker_wide_throttles: false,
            fila_vhost: "/".to_owned(),
            has_script_host: false,
            is_replicated: false,
            has_groups: false,
            has_policy_leases: false,
            group: crate::GroupId::META,
            cluster_version: crate::CLUSTER_VERSION,
            wall_offset: crate::WallOffset::ZERO,
            start_ms: 0,
            segment_shift: 26,
            page_messages: 512,
            lane_hot: 8192,
            queue_hot: 1 << 15,
            throttled_hot: 1 << 20,
            hot_bytes: usize::MAX,
            pageable_hot: 1 << 20,
            memory_limit_bytes: 0,
            connections_bytes_max: u64::MAX,
            unacked_message_bytes: 320,
            slice_messages: 1024,
            copy_interval_ms: 0,
            seed: [1, 2, 3, 4],
        }
    }
}

impl EngineConfig {
    /// Whether the cluster version in force has this feature.
    #[inline]
    pub const fn supports(&self, feature: Feature) -> bool {
        feature.is_in(self.cluster_version)
    }

    /// Gives a queue the default of `dedup-key` that a new one has.
    pub const fn separate_tenants_in(&self, queue: &mut QueueDefinition) {
        if self.supports(Feature::KeysOfTenants) {
            queue.format = Format::V10;
        }
    }

    /// The hasher of all tables, seeded so that runs repeat and clients cannot predict it.
    pub const fn hasher(&self) -> RandomState {
        let [a, b, c, d] = self.seed;
        RandomState::with_seeds(a, b, c, d)
    }

    /// Whether a queue with this much memory must save it; see [`Self::hot_bytes`].
    #[inline]
    pub const fn is_hot(&self, queue_bytes: usize, total_bytes: usize) -> bool {
        queue_bytes > self.hot_bytes / 4 || total_bytes > self.hot_bytes
    }

    /// The fewest messages that are worth a page.
    #[inline]
    pub fn page_messages_min(&self) -> u32 {
        (self.page_messages / 8).max(1)
    }

    /// Messages per slice; at least one.
    #[inline]
    pub fn slice(&self) -> usize {
        usize::try_from(self.slice_messages).unwrap_or(1).max(1)
    }
}

/// Defaults of new queues (`queue.*` in the configuration).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Defaults {
    /// Lease duration.
    pub lease_ms: u64,
    /// How long a deduplication key is retained after its message is removed.
    pub dedup_window_ms: u64,
    /// Retry policy for failed deliveries.
    pub retry: RetryPolicy,
    /// Grace for reclaiming leases after a restart of a fast queue.
    pub reclaim_grace_ms: u64,
}

impl Default for Defaults {
    fn default() -> Self {
        Self {
            lease_ms: 30_000,
            dedup_window_ms: 600_000,
            retry: RetryPolicy {
                max_attempts: 3,
                backoff: Backoff::Exponential,
                initial_ms: 1_000,
                max_ms: 60_000,
            },
            reclaim_grace_ms: 5_000,
        }
    }
}

/// Limits on client requests (`limits.*` in the configuration).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Queues, dead-letter queues not counted.
    pub queues_max: u32,
    /// Size of a message body. The rest of the message may add [`Limits::HEADERS_BYTES_MAX`].
    pub message_bytes_max: u32,
    /// Record size of one atomic step (a transaction, a multi-queue publish, a dead letter). Must
    /// be below the log's maximum record size.
    pub atomic_bytes_max: usize,
    /// Fairness weights are clamped to this, which bounds how long other keys wait for a turn.
    pub weight_max: u32,
    /// Parts of one ordering or deduplication key.
    pub key_parts_max: usize,
    /// Throttles of one subscription.
    pub throttles_max: usize,
    /// Limits per throttle declaration; all declarations of a throttle together may have four times
    /// as many.
    pub throttle_limits_max: usize,
    /// One script, in bytes.
    pub script_bytes_max: usize,
    /// Messages that may wait for one queue's script.
    pub script_waiting_max: usize,
    /// Bytes of the messages waiting for one queue's script.
    pub script_waiting_bytes_max: usize,
    /// Buckets of all throttles.
    pub throttle_buckets_max: usize,
    /// Memory of all buckets; messages that would need more wait.
    pub throttle_bytes_max: usize,
    /// Runtime configuration entries.
    pub config_entries_max: usize,
    /// Bytes of a runtime configuration key.
    pub config_key_bytes_max: usize,
    /// API keys.
    pub api_keys_max: u32,
    /// Permissions of one API key.
    pub permissions_max: usize,
    /// Bytes of one permission's pattern.
    pub pattern_bytes_max: usize,
    /// Bytes of the patterns of all API keys.
    pub pattern_total_bytes_max: usize,
    /// Users.
    pub users_max: u32,
    /// Bytes of one regular expression of a user's permissions.
    pub regex_bytes_max: usize,
    /// Bytes of the permissions of all users, names included.
    pub regex_total_bytes_max: usize,
    /// Exchanges for which one user has topic permissions.
    pub topic_permissions_max: usize,
    /// Virtual hosts.
    pub vhosts_max: u32,
    /// Exchanges of all virtual hosts, including predeclared ones.
    pub exchanges_max: u32,
    /// Bindings of all exchanges.
    pub bindings_max: u32,
    /// Key-value entries per virtual host.
    pub keys_max: u32,
}

impl Limits {
    /// Allowance for headers on top of the maximum body size.
    pub const HEADERS_BYTES_MAX: usize = 16 << 20;
    /// Maximum length of a header or attribute name in an ordering, deduplication or throttle key.
    pub const PART_NAME_BYTES_MAX: usize = 1024;
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            queues_max: 100_000,
            message_bytes_max: 128 << 20,
            atomic_bytes_max: 240 << 20,
            weight_max: 1_000_000,
            key_parts_max: 16,
            throttles_max: 16,
            throttle_limits_max: 8,
            script_bytes_max: 1 << 20,
            script_waiting_max: 16_384,
            script_waiting_bytes_max: 64 << 20,
            throttle_buckets_max: 1 << 20,
            throttle_bytes_max: 256 << 20,
            config_entries_max: 100_000,
            config_key_bytes_max: 1024,
            api_keys_max: 10_000,
            permissions_max: 256,
            pattern_bytes_max: 255,
            pattern_total_bytes_max: 32 << 20,
            users_max: 10_000,
            regex_bytes_max: 4_096,
            regex_total_bytes_max: 32 << 20,
            topic_permissions_max: 1_000,
            vhosts_max: 1_000,
            exchanges_max: 100_000,
            bindings_max: 1_000_000,
            keys_max: 100_000_000,
        }
    }
}
