//! The types that sessions, the engine and the cluster exchange: requests, events, settings and
//! identifiers.
//!
//! Types that implement `Serialize` travel between nodes of different releases, so their fields
//! and the order of their variants are fixed.

pub mod admin;
pub mod admin_call;
pub mod args;
pub mod attach;
pub mod auth;
pub mod binding;
pub mod call;
pub mod call_probe;
pub mod claims;
pub mod cluster;
pub mod config;
pub mod content;
pub mod copy;
pub mod counts;
pub mod dead_letter;
pub mod dead_letter_cause;
pub mod delivery_marker;
mod error_pattern;
pub mod expired_queues;
pub mod explanation;
pub mod group;
pub mod ids;
pub mod key_hash;
pub mod key_syntax;
pub mod kv;
pub mod ledger;
pub mod limit;
pub mod local_routes;
pub mod manage;
pub mod memory;
pub mod meter;
pub mod output;
pub mod parameter;
pub mod policy;
pub mod publish;
pub mod queue_config;
pub mod quota;
pub mod relay;
pub mod request;
pub mod runtime_config;
pub mod script;
pub mod settings;
pub mod settle;
pub mod share;
pub mod stats;
pub mod subscribe;
mod throttle;
pub mod throttle_args;
pub mod throttle_limit;
pub mod throttle_name;
pub mod throttle_stats;
pub mod topology;
mod wall_time;
pub mod watch;
pub mod x_death;

pub use tanda_base::{ReplayError, WallOffset};
pub use tanda_kv::{
    AddedPart, Condition, Datum, DatumForm, IndexRange, KeyType, KvError, KvRead, KvReply, KvWrite,
    ListSide, RankingPart, RankingSpan, RemovedPart, TakenFrom, VersionedDatum, object, typed,
};

pub use admin::{
    AdminReply, AdminRequest, CheckScriptsError, ClusterStatus, CreateQueueError, DeleteQueueError,
    PurgeQueueError, QueueDetails, QueueNotFound, Rebalancing, Reclassify, RedriveError, Redriven,
    UpdateQueueError,
};
pub use admin_call::AdminCall;
pub use attach::{
    AttachedConsumer, AttachedWatch, Attachment, ConsumerState, HeldLease, Origin, RemainingGraces,
};
pub use auth::api_key_request::{
    AclOf, ApiKeyInfo, ApiKeyNotFound, Bootstrapped, CreateApiKeyError, NewApiKey, SetAclError,
};
pub use auth::api_key_table::{ApiKey, ApiKeyId, ApiKeyTable};
pub use auth::caller::{Caller, CredentialError};
pub use auth::grant::{Grant, Permission};
pub use auth::hash::ApiKeyHash;
pub use auth::user_request::{
    NewTopicPermissions, NewUser, NewVhostPermissions, PasswordChange, PermissionError,
    PutUserError, UserNotFound, UserReply, UserRequest,
};
pub use auth::user_table::{
    PasswordHash, TopicPermissions, User, UserId, UserTable, VhostPermissions,
};
pub use call::{Call, Return};
pub use call_probe::CallProbe;
pub use cluster::{
    CLUSTER_VERSION, ClusterChange, ClusterChangeError, ClusterView, GroupView, Membership,
    NODE_LEASE_MS, NodeId, NodeInfo, NodeRole, NodeView, OwnState, ReplicaView,
};
pub use config::{Defaults, EngineConfig, Limits};
pub use content::{Content, ContentError, Form, Headers};
pub use counts::QueueCounts;
pub use dead_letter::{DeadLetterFate, DeadLetterProblem, DeadLetterReport, DeadLetterReports};
pub use dead_letter_cause::{DeadLetterCause, DeadLetterReason};
pub use error_pattern::error_pattern;
pub use explanation::{
    ExplanationDetails, FullKey, HeldGroup, MessageStatus, OldestLease, QueueExplanation,
    ReachedLimit,
};
pub use group::{
    CALLS, GroupHint, GroupId, GroupReply, GroupRequest, Located, Place, QueueKey, QueueMove,
    QueuesByGroup,
};
pub use ids::{ConnId, Lsn, MessageId, Millis, PageSlot, QueueId, ReplyTo, Span, SubId, VhostId};
pub use key_hash::idempotency_hash;
pub use kv::{KeyScan, KvOp, KvRequest};
pub use ledger::{DepartureReason, LEDGER_VERSION, Ledger, QueueLedger};
pub use limit::Limit;
pub use memory::{MemoryUser, QueueMemory, Restriction, Size};
pub use meter::{Meter, Reading};
pub use output::{
    DeliveryBatch, DeliveryCount, DeliveryItem, Event, Outcome, Output, QueueEvent,
    SubscriptionEnd, WatchEvent,
};
pub use parameter::policy::{AppliedPolicy, ApplyTo, Policy, PolicyKind};
pub use parameter::{ParameterKey, VhostMetadata};
pub use policy::delayed_retry::DelayedRetry;
pub use policy::{AmqpOverflow, AmqpPolicy, QueueKind};
pub use publish::{PublishBatch, PublishError, PublishItem, PublishResult, PublishTarget, Reasons};
pub use queue_config::{
    Backoff, DeliveryDurability, KeyKind, KeyPart, MaxLength, MissingOrderingKey, Ordering,
    Overflow, QueueChanges, QueueConfig, QueueSpec, RetryPolicy, ScriptFailure,
};
pub use quota::{Quota, QuotaExceeded, QuotaTable, Resource, Subject, Usage};
pub use request::{
    ConnLimits, ConnRequest, KvInput, QueueRequest, Request, SubRequest, WatchRequest,
};
pub use runtime_config::{
    ConfigChange, ConfigRequest, ConfigScope, RuntimeConfigError, VHOST_SCOPE_VERSION,
};
pub use script::{
    CallContent, Classification, Decision, EnqueueCall, FailureCall, FailureReason, QueueScripts,
    ScriptFault, ScriptJob, ScriptOutcome, ScriptTask,
};
pub use settle::{
    SettleBatch, SettleError, SettleItem, SettleQueue, SettleResult, Settlement, holder_of,
};
pub use share::{LimitReached, SharedLimit, UsageByVhost};
pub use stats::{KeyStats, QueueInfo, QueueOrigin, QueueStats, QueueSummary, VhostCounts};
pub use subscribe::{
    FrameLimit, GetError, GetSpec, Got, Held, LeaseMode, PoolChange, SubscribeError, SubscribeSpec,
    Take,
};
pub use throttle::{MissingThrottleKey, ThrottleSpec, check_declarations};
pub use throttle_args::{ThrottleArgumentError, parse_throttles};
pub use throttle_limit::ThrottleLimit;
pub use throttle_name::ThrottleName;
pub use throttle_stats::{BucketStats, ThrottleNotFound, ThrottleStats, ThrottleSummary};
pub use topology::{
    BindingInfo, BindingSpec, DeclareQueue, DeclaredQueue, Destination, ExchangeInfo, ExchangeKind,
    ExchangeSpec, TopologyCode, TopologyError, VhostInfo,
};
pub use watch::{WatchSpec, WatchedMessage};
