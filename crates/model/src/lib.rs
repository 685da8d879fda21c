//! The types that sessions, the engine and the cluster exchange: requests, events, settings and
//! identifiers.
//!
//! Types that implement `Serialize` travel between nodes of different releases, so their fields
//! and the order of their variants are fixed.

pub mod admin;
pub mod auth;
pub mod cluster;
pub mod config;
pub mod content;
pub mod cost;
pub mod dead_letter;
pub mod ids;
pub mod keys;
pub mod kv;
pub mod limits;
pub mod manage;
pub mod messaging;
pub mod output;
pub mod parameter;
pub mod policy;
pub mod report;
pub mod request;
pub mod schedule;
pub mod script;
pub mod settings;
pub mod stats;
pub mod throttle;
pub mod topology;

pub use tanda_base::{ReplayError, WallOffset};
pub use tanda_kv::{
    AddedPart, Condition, Datum, DatumForm, IndexRange, KeyType, KvError, KvRead, KvReply, KvWrite,
    ListSide, RankingPart, RankingSpan, RemovedPart, TakenFrom, VersionedDatum, object, typed,
};

pub use admin::admin_call::AdminCall;
pub use admin::runtime_config::{ConfigChange, ConfigRequest, ConfigScope, RuntimeConfigError};
pub use admin::{
    AdminReply, AdminRequest, CheckScriptsError, ClusterStatus, CreateQueueError, DeleteQueueError,
    PurgeQueueError, QueueDetails, QueueNotFound, Rebalancing, Reclassify, RedriveError, Redriven,
    UpdateQueueError,
};
pub use auth::administrators::{ADMINISTRATOR, Administrators, Removal};
pub use auth::api_key_request::{
    AclOf, ApiKeyInfo, ApiKeyNotFound, Bootstrapped, CreateApiKeyError, NewApiKey, SetAclError,
};
pub use auth::api_key_table::{ApiKey, ApiKeyId, ApiKeyTable};
pub use auth::caller::{Caller, CredentialError};
pub use auth::grant::{Grant, Permission};
pub use auth::hash::ApiKeyHash;
pub use auth::user_request::{
    NewTopicPermissions, NewUser, NewVhostPermissions, PasswordChange, PermissionError,
    PutUserError, UserReply, UserRequest,
};
pub use auth::user_table::{
    GUEST, PasswordHash, TopicPermissions, User, UserId, UserTable, VhostPermissions,
};
pub use cluster::attach::{
    AttachedConsumer, AttachedWatch, Attachment, ConsumerState, HeldLease, Origin, RemainingGraces,
};
pub use cluster::call::{Call, Return};
pub use cluster::call_probe::CallProbe;
pub use cluster::faults::{FaultyLink, LinkFault, LinkReport, NodeFault, Unfitness};
pub use cluster::feature::{CLUSTER_VERSION, CLUSTER_VERSION_MIN, Feature};
pub use cluster::group::{
    CALLS, GroupHint, GroupId, GroupReply, GroupRequest, Located, Place, QueueKey, QueueMove,
    QueuesByGroup,
};
pub use cluster::{
    ClusterChange, ClusterChangeError, ClusterView, GroupView, Membership, NODE_LEASE_MS, NodeId,
    NodeInfo, NodeRole, NodeTimings, NodeView, OwnState, RETIRING, ReplicaView,
};
pub use config::{Defaults, EngineConfig, Limits};
pub use content::{Content, ContentError, Envelope, Form, Headers};
pub use dead_letter::cause::{DeadLetterCause, DeadLetterReason};
pub use dead_letter::error_pattern::error_pattern;
pub use dead_letter::{DeadLetterFate, DeadLetterProblem, DeadLetterReport, DeadLetterReports};
pub use ids::{ConnId, Lsn, MessageId, Millis, PageSlot, QueueId, ReplyTo, Span, SubId, VhostId};
pub use keys::hash::idempotency_hash;
pub use kv::{KeyScan, KvOp, KvRequest};
pub use limits::limit::Limit;
pub use limits::memory::{MemoryUser, QueueMemory, Restriction, Size, StateKind};
pub use limits::quota::{Quota, QuotaExceeded, QuotaTable, Resource, Subject, Usage};
pub use limits::share::{LimitReached, SharedLimit, UsageByVhost};
pub use messaging::publish::{
    JobOption, PublishBatch, PublishError, PublishItem, PublishResult, PublishTarget, Reasons,
};
pub use messaging::resume::{LeaseOwner, ReceivedDelivery, Resumption};
pub use messaging::settle::{
    SettleBatch, SettleError, SettleItem, SettleQueue, SettleResult, Settlement, holder_of,
};
pub use messaging::subscribe::{
    FrameLimit, GetError, GetSpec, Got, Held, LeaseMode, PoolChange, SubscribeError, SubscribeSpec,
    Take,
};
pub use messaging::watch::{WatchSpec, WatchedMessage};
pub use output::{
    DeliveryBatch, DeliveryCount, DeliveryItem, Event, Outcome, Output, QueueEvent,
    SubscriptionEnd, WatchEvent,
};
pub use parameter::policy::{AppliedPolicy, ApplyTo, Policy, PolicyKind};
pub use parameter::{ParameterKey, VhostMetadata};
pub use policy::delayed_retry::DelayedRetry;
pub use policy::{AmqpOverflow, AmqpPolicy, QueueKind};
pub use request::{
    ConnLimits, ConnRequest, KvInput, QueueRequest, Request, SubRequest, WatchRequest,
};
pub use script::{
    CallContent, Classification, Decision, EnqueueCall, FailureCall, FailureReason, QueueScripts,
    ScriptFault, ScriptOutcome, ScriptRun, ScriptTask,
};
pub use settings::queue_config::{
    Backoff, DeliveryDurability, KeyKind, KeyPart, MaxLength, MissingOrderingKey, Ordering,
    Overflow, QueueChanges, QueueConfig, QueueSpec, RetryPolicy, ScriptFailure,
};
pub use stats::counts::QueueCounts;
pub use stats::explanation::{
    ExplanationDetails, FullKey, HeldGroup, MessageStatus, OldestLease, QueueExplanation,
    ReachedLimit,
};
pub use stats::ledger::{DepartureReason, Ledger, QueueLedger};
pub use stats::meter::{Meter, Reading};
pub use stats::{KeyStats, QueueInfo, QueueOrigin, QueueStats, QueueSummary, VhostCounts};
pub use throttle::args::{ThrottleArgumentError, parse_throttles};
pub use throttle::limit::ThrottleLimit;
pub use throttle::name::ThrottleName;
pub use throttle::stats::{BucketStats, ThrottleNotFound, ThrottleStats, ThrottleSummary};
pub use throttle::{MissingThrottleKey, ThrottleSpec, ThrottleUnit, check_declarations};
pub use topology::{
    BindingInfo, BindingSpec, DeclareQueue, DeclaredQueue, Destination, ExchangeInfo, ExchangeKind,
    ExchangeSpec, TopologyCode, TopologyError, VhostInfo,
};
