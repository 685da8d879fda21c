//! Administrative requests and their replies.

pub mod admin_call;
pub mod runtime_config;
mod update_error;

use serde::{Deserialize, Serialize};

pub use self::update_error::UpdateQueueError;
use crate::{
    AclOf, ApiKeyHash, ApiKeyInfo, ApiKeyNotFound, BindingInfo, BindingSpec, Bootstrapped,
    BucketStats, ClusterChange, ClusterChangeError, ConfigRequest, CreateApiKeyError, DeclareQueue,
    DeclaredQueue, Destination, ExchangeInfo, ExchangeSpec, Grant, MessageId, Millis, NewApiKey,
    QueueChanges, QueueConfig, QueueCounts, QueueExplanation, QueueInfo, QueueSpec, QueueStats,
    QueueSummary, RuntimeConfigError, SetAclError, ThrottleNotFound, ThrottleStats, TopologyError,
    UserReply, UserRequest, VhostCounts, VhostId, VhostInfo,
};

/// An administrative request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum AdminRequest {
    /// Create a queue and its dead-letter queue.
    CreateQueue(Box<QueueSpec>),
    /// Change a queue's mutable policies.
    UpdateQueue {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name.
        name: String,
        /// The changes.
        changes: Box<QueueChanges>,
    },
    /// Validate scripts without attaching them to a queue.
    CheckScripts {
        /// A script run on every enqueue.
        on_enqueue: Option<String>,
        /// A script run on every failure.
        on_failure: Option<String>,
    },
    /// Delete a queue and its dead-letter queue with all their messages.
    DeleteQueue {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name.
        name: String,
    },
    /// Delete a queue's pending messages; leased ones stay.
    PurgeQueue {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name; may be a dead-letter queue.
        name: String,
    },
    /// A queue's statistics.
    QueueStats {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name.
        name: String,
    },
    /// A queue's policies and counters, without per-key statistics.
    InspectQueue {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name.
        name: String,
    },
    /// A throttle's state.
    ThrottleStats {
        /// The throttle's name.
        name: String,
        /// How many buckets to report, most waiting messages first.
        top_buckets: u32,
    },
    /// The state of one bucket of a throttle.
    ThrottleBucket {
        /// The throttle's name.
        name: String,
        /// Select the shared bucket, used by messages that lack a key part.
        shared: bool,
        /// The values of the key.
        values: Vec<String>,
    },
    /// All queues of a virtual host, with their counters.
    ListQueues(VhostId),
    /// Move dead letters back to the queue they came from.
    Redrive {
        /// The virtual host.
        vhost: VhostId,
        /// The dead-letter queue's name.
        name: String,
        /// At most this many of those present now; 0 = all.
        count: u64,
        /// Which dead letters `on_enqueue` classifies again.
        reclassify: Reclassify,
    },
    /// Set a runtime configuration entry of `fila.vhost`.
    SetConfig {
        /// The key.
        key: String,
        /// The value; may be empty.
        value: String,
    },
    /// Read a runtime configuration entry of `fila.vhost`.
    GetConfig {
        /// The key.
        key: String,
    },
    /// Runtime configuration entries of `fila.vhost`, by key prefix.
    ListConfig {
        /// Empty = all.
        prefix: String,
    },
    /// Set the rebalancing mode. A single node only stores it.
    SetRebalancing(Rebalancing),
    /// This node's cluster status.
    ClusterStatus,
    /// Drain or remove a node, or move the leadership. A single node finds no such node.
    ChangeCluster(ClusterChange),
    /// Explain why a queue or a message is not being delivered.
    Explain {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name.
        name: String,
        /// The message to explain, if any.
        message: Option<MessageId>,
    },
    /// Create an API key.
    CreateApiKey(Box<NewApiKey>),
    /// Create the configured bootstrap API key, a superadmin, unless it was created before.
    Bootstrap {
        /// The hash of the secret.
        hash: ApiKeyHash,
    },
    /// Revoke an API key.
    RevokeApiKey {
        /// The API key's public id.
        id: String,
    },
    /// All API keys, in creation order.
    ListApiKeys,
    /// Replace an API key's permissions.
    SetAcl {
        /// The API key's public id.
        id: String,
        /// The new permissions.
        grants: Vec<Grant>,
    },
    /// An API key's permissions.
    GetAcl {
        /// The API key's public id.
        id: String,
    },
    /// Manage users and their permissions.
    User(UserRequest),
    /// Look up a virtual host by name.
    OpenVhost {
        /// The virtual host's name.
        name: String,
    },
    /// Create a virtual host. Idempotent.
    CreateVhost {
        /// The virtual host's name.
        name: String,
    },
    /// Delete a virtual host with everything in it.
    DeleteVhost {
        /// The virtual host's name.
        name: String,
    },
    /// All virtual hosts, by name.
    ListVhosts,
    /// Declare an exchange.
    DeclareExchange(Box<ExchangeSpec>),
    /// Delete an exchange. Idempotent.
    DeleteExchange {
        /// The virtual host.
        vhost: VhostId,
        /// The exchange's name.
        name: String,
        /// Fail if the exchange has bindings.
        if_unused: bool,
    },
    /// Create a binding. Idempotent.
    Bind(Box<BindingSpec>),
    /// Remove a binding. Idempotent.
    Unbind(Box<BindingSpec>),
    /// All exchanges of a virtual host, by name.
    ListExchanges {
        /// The virtual host.
        vhost: VhostId,
    },
    /// All queues of a virtual host, including dead-letter queues.
    ListQueuesOf {
        /// The virtual host.
        vhost: VhostId,
    },
    /// All bindings of a virtual host, by source, destination and key.
    ListBindings {
        /// The virtual host.
        vhost: VhostId,
    },
    /// Object counts of a virtual host.
    CountVhost {
        /// The virtual host.
        vhost: VhostId,
    },
    /// The patterns of the current watches on a topic exchange.
    ListChannels {
        /// The virtual host.
        vhost: VhostId,
        /// The exchange's name.
        exchange: String,
        /// Maximum total size of the returned patterns.
        answer_bytes_max: usize,
    },
    /// Declare a queue (AMQP and FireMQ).
    DeclareQueue(Box<DeclareQueue>),
    /// Delete a queue (AMQP and FireMQ). Idempotent.
    RemoveQueue {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name.
        name: String,
        /// Fail if the queue has consumers.
        if_unused: bool,
        /// Fail if the queue has ready messages.
        if_empty: bool,
    },
    /// Delete the requesting connection's exclusive queues.
    RemoveOwnQueues,
    /// Delete a queue's ready messages (AMQP and FireMQ).
    Purge {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name.
        name: String,
    },
    /// A request of the management API.
    Manage(Box<crate::manage::Request>),
    /// A request about groups.
    Group(Box<crate::GroupRequest>),
    /// Create an API key that is bound to a virtual host.
    CreateBoundApiKey {
        /// The key.
        new: Box<NewApiKey>,
        /// The virtual host's name.
        vhost: String,
    },
    /// Read or change a virtual host's runtime configuration.
    VhostConfig(VhostId, ConfigRequest),
    /// `CheckScripts` with a virtual host's runtime configuration.
    CheckVhostScripts {
        /// The virtual host.
        vhost: VhostId,
        /// A script run on every enqueue.
        on_enqueue: Option<String>,
        /// A script run on every failure.
        on_failure: Option<String>,
    },
    /// Delete a queue, unless it or its automatic dead-letter queue has a message in any state, a
    /// schedule or a consumer.
    RemoveIdleQueue {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name.
        name: String,
    },
}

impl AdminRequest {
    /// Approximate size of the request's strings, used to bound the command channel.
    #[must_use]
    pub fn weight_bytes(&self) -> usize {
        let script = |script: &Option<String>| script.as_ref().map_or(0, String::len);
        match self {
            Self::CreateQueue(spec) => {
                spec.name.len() + script(&spec.on_enqueue) + script(&spec.on_failure)
            }
            Self::UpdateQueue { name, changes, .. } => {
                let change = |change: &Option<Option<String>>| change.as_ref().map_or(0, script);
                name.len() + change(&changes.on_enqueue) + change(&changes.on_failure)
            }
            Self::CheckScripts {
                on_enqueue,
                on_failure,
            }
            | Self::CheckVhostScripts {
                on_enqueue,
                on_failure,
                ..
            } => script(on_enqueue) + script(on_failure),
            Self::SetConfig { key, value } => key.len() + value.len(),
            Self::DeleteQueue { name, .. }
            | Self::PurgeQueue { name, .. }
            | Self::QueueStats { name, .. }
            | Self::InspectQueue { name, .. }
            | Self::Redrive { name, .. }
            | Self::ThrottleStats { name, .. }
            | Self::Explain { name, .. } => name.len(),
            Self::ThrottleBucket { name, values, .. } => {
                name.len() + values.iter().map(String::len).sum::<usize>()
            }
            Self::GetConfig { key } => key.len(),
            Self::ListConfig { prefix } => prefix.len(),
            Self::CreateApiKey(new) => new.name.len(),
            Self::CreateBoundApiKey { new, vhost } => new.name.len() + vhost.len(),
            Self::VhostConfig(_, request) => request.weight_bytes(),
            Self::RevokeApiKey { id } | Self::GetAcl { id } => id.len(),
            Self::SetAcl { id, grants } => {
                let grant = |grant: &Grant| size_of::<Grant>() + grant.pattern.len();
                id.len() + grants.iter().map(grant).sum::<usize>()
            }
            Self::User(request) => request.weight_bytes(),
            Self::Group(request) => request.weight_bytes(),
            Self::OpenVhost { name }
            | Self::CreateVhost { name }
            | Self::DeleteVhost { name }
            | Self::DeleteExchange { name, .. }
            | Self::RemoveQueue { name, .. }
            | Self::RemoveIdleQueue { name, .. }
            | Self::Purge { name, .. } => name.len(),
            Self::ListChannels { exchange, .. } => exchange.len(),
            Self::DeclareExchange(spec) => spec.name.len() + spec.args.len(),
            Self::Bind(spec) | Self::Unbind(spec) => {
                let (Destination::Queue(to) | Destination::Exchange(to)) = &spec.destination;
                spec.source.len() + to.len() + spec.key.len() + spec.args.len()
            }
            Self::DeclareQueue(declare) => declare.name.len() + declare.args.len(),
            // The management API limits the size and the number of its requests itself.
            Self::Manage(_)
            | Self::ListVhosts
            | Self::CountVhost { .. }
            | Self::ListExchanges { .. }
            | Self::ListBindings { .. }
            | Self::ListQueuesOf { .. }
            | Self::ListQueues(_)
            | Self::RemoveOwnQueues
            | Self::SetRebalancing(_)
            | Self::ClusterStatus
            | Self::ChangeCluster(_)
            | Self::Bootstrap { .. }
            | Self::ListApiKeys => 0,
        }
    }
}

/// Which dead letters a redrive passes to the queue's `on_enqueue` script. Without a script, all
/// are moved unchanged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reclassify {
    /// All dead letters.
    #[default]
    All,
    /// Only unclassified ones; the others are moved unchanged.
    Unclassified,
    /// None; unclassified dead letters are not moved.
    None,
}

/// The reply to an [`AdminRequest`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum AdminReply {
    /// The new queue's public id.
    Created(Result<String, CreateQueueError>),
    /// The queue was updated.
    Updated(Result<(), UpdateQueueError>),
    /// Whether the scripts are valid.
    ScriptsChecked(Result<(), CheckScriptsError>),
    /// The queue was deleted.
    Deleted(Result<(), DeleteQueueError>),
    /// Number of messages deleted.
    Purged(Result<u64, PurgeQueueError>),
    /// A throttle's state.
    Throttle(Result<ThrottleStats, ThrottleNotFound>),
    /// A bucket's state.
    ThrottleBucket(Result<BucketStats, ThrottleNotFound>),
    /// Statistics.
    Stats(Result<QueueStats, QueueNotFound>),
    /// Policies and counters.
    Inspected(Result<QueueDetails, QueueNotFound>),
    /// All queues. More than a thousand are listed in slices, each sorted by name; queues created
    /// or deleted meanwhile may be missing.
    Queues(Vec<QueueSummary>),
    /// The outcome of a redrive.
    Redriven(Result<Redriven, RedriveError>),
    /// The entry was set.
    ConfigSet(Result<(), RuntimeConfigError>),
    /// The value; `None` when unset.
    Config(Option<String>),
    /// Entries by key.
    ConfigList(Vec<(String, String)>),
    /// The mode was stored.
    RebalancingSet,
    /// This node's cluster status.
    ClusterStatus(ClusterStatus),
    /// The change to the cluster has taken effect.
    ClusterChanged(Result<(), ClusterChangeError>),
    /// Why messages are not being delivered.
    Explained(Result<QueueExplanation, QueueNotFound>),
    /// The new API key.
    ApiKeyCreated(Result<ApiKeyInfo, CreateApiKeyError>),
    /// The outcome of creating the bootstrap API key.
    Bootstrapped(Result<Bootstrapped, CreateApiKeyError>),
    /// The revoked API key.
    ApiKeyRevoked(crate::Removal<ApiKeyInfo>),
    /// All API keys.
    ApiKeys(Vec<ApiKeyInfo>),
    /// The API key whose permissions were replaced.
    AclSet(Result<ApiKeyInfo, SetAclError>),
    /// An API key's permissions.
    Acl(Result<AclOf, ApiKeyNotFound>),
    /// The reply to a user request.
    User(UserReply),
    /// The virtual host's id.
    Vhost(Result<VhostId, TopologyError>),
    /// The virtual host exists.
    VhostChanged(Result<(), TopologyError>),
    /// The deleted virtual host's id, which is never reused.
    VhostDeleted(Result<VhostId, TopologyError>),
    /// All virtual hosts, by name.
    Vhosts(Vec<VhostInfo>),
    /// The exchange exists.
    ExchangeDeclared(Result<(), TopologyError>),
    /// The exchange no longer exists.
    ExchangeDeleted(Result<(), TopologyError>),
    /// The binding exists.
    Bound(Result<(), TopologyError>),
    /// The binding no longer exists.
    Unbound(Result<(), TopologyError>),
    /// The exchanges of a virtual host, by name.
    Exchanges(Result<Vec<ExchangeInfo>, TopologyError>),
    /// The queues of a virtual host, by name. Queues created or deleted during a long listing may
    /// be missing.
    QueuesOf(Result<Vec<QueueInfo>, TopologyError>),
    /// The bindings of a virtual host, by source, destination and key.
    Bindings(Result<Vec<BindingInfo>, TopologyError>),
    /// Object counts of a virtual host; zero if it was deleted.
    VhostCounts(VhostCounts),
    /// Sorted, distinct patterns; `ResourceError` if they exceed the size limit.
    Channels(Result<Vec<String>, TopologyError>),
    /// The queue exists.
    QueueDeclared(Result<DeclaredQueue, TopologyError>),
    /// Number of messages deleted.
    QueueRemoved(Result<u64, TopologyError>),
    /// Number of messages deleted.
    QueuePurged(Result<u64, TopologyError>),
    /// The reply to a request of the management API.
    Manage(Box<crate::manage::Reply>),
    /// The reply to a request about groups.
    Group(Box<crate::GroupReply>),
}

/// How leadership is rebalanced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Rebalancing {
    /// Automatically.
    #[default]
    Enabled,
    /// Paused; resumes automatically.
    Paused {
        /// Length of the pause.
        pause_ms: u64,
    },
    /// Disabled until enabled again.
    Disabled,
}

/// This node's cluster status.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterStatus {
    /// The current mode; an expired pause is reported as enabled.
    pub rebalancing: Rebalancing,
    /// When the pause ends; zero unless paused.
    pub pause_ends_at: Millis,
    /// The number of queues by group, without dead-letter queues.
    pub queues: Vec<u32>,
}

/// The queue does not exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueNotFound;

/// Why a queue was not created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CreateQueueError {
    /// The virtual host does not exist.
    VhostNotFound,
    /// The name, or the name of its dead-letter queue, is taken.
    AlreadyExists,
    /// Names ending in `.dlq` belong to dead-letter queues.
    ReservedName,
    /// A setting has an invalid value.
    InvalidSetting {
        /// The setting's name.
        setting: String,
        /// What is wrong and what is allowed.
        problem: String,
    },
    /// The engine has no script host.
    ScriptsUnsupported,
    /// A script is invalid.
    ScriptRefused {
        /// The script, the location and the error.
        problem: String,
    },
    /// `limits.queues_max` is reached.
    TooManyQueues {
        /// The limit.
        max: u32,
    },
    /// The virtual host uses too much memory.
    LowMemory {
        /// Its use, and the limit.
        problem: String,
    },
    /// The virtual host or the creator has its maximum number of queues.
    OverQuota(crate::QuotaExceeded),
    /// The disk is full.
    Storage,
}

/// Why scripts failed validation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CheckScriptsError {
    /// The engine has no script host.
    Unsupported,
    /// A script is invalid.
    Refused {
        /// The script, the location and the error.
        problem: String,
    },
}

/// Why a queue was not deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DeleteQueueError {
    /// The queue does not exist.
    NotFound,
    /// A dead-letter queue is deleted with its queue.
    ReservedName,
    /// The queue is exclusive to another connection.
    Exclusive,
}

/// Why a queue was not purged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PurgeQueueError {
    /// The queue does not exist.
    NotFound,
    /// The queue is exclusive to another connection.
    Exclusive,
}

/// A queue's policies and counters.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueDetails {
    /// The queue's public id.
    pub id: String,
    /// The queue's name.
    pub name: String,
    /// The name of the dead-letter queue.
    pub dead_letter_queue: Option<String>,
    /// For a dead-letter queue, the source queue.
    pub parent: Option<String>,
    /// The effective configuration.
    pub config: QueueConfig,
    /// `None`, except from a leader of release 0.1.6. It keeps the encoding between nodes.
    pub own_config: Option<Box<QueueConfig>>,
    /// The counters.
    pub counts: QueueCounts,
}

/// The outcome of a redrive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Redriven {
    /// Messages moved back.
    pub redriven: u64,
    /// Unclassified messages that were not moved because reclassification was off.
    pub left_unclassified: u64,
    /// Messages not moved because the script failed and the queue rejects on script failure.
    pub rejected_by_script: u64,
}

/// Why a redrive failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RedriveError {
    /// The queue does not exist.
    NotFound,
    /// The queue is not a dead-letter queue.
    NotDeadLetterQueue,
}
