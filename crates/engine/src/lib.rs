//! The broker as a deterministic state machine.
//!
//! Implements queues, scheduling, leases, retries, deduplication, dead letters, runtime
//! configuration and statistics, and hosts the key-value store of [`tanda_kv`]. It performs no I/O
//! and reads no clock: requests and time are arguments, records go to a [`Journal`], and effects
//! are returned as [`Output`] values with the log position they must wait for.
//!
//! ```text
//!  Request, now ──► Engine ──► records ──► Journal (the log)
//!                     │
//!                     └──────► Output { conn, after: Lsn, event }
//! ```

mod api;
mod leader;
mod record;
mod replica;
mod state;
mod storage;
mod throttle;

pub use tanda_base::{ReplayError, WallOffset};
pub use tanda_kv::{
    AddedPart, Condition, Datum, DatumForm, IndexRange, KeyType, KvError, KvRead, KvReply, KvWrite,
    ListSide, RankingPart, RankingSpan, RemovedPart, TakenFrom, VersionedDatum, object, typed,
};

pub use api::admin::{
    AdminReply, AdminRequest, CheckScriptsError, ClusterStatus, CreateQueueError, DeleteQueueError,
    PurgeQueueError, QueueDetails, QueueNotFound, Rebalancing, Reclassify, RedriveError, Redriven,
    RuntimeConfigError, UpdateQueueError,
};
pub use api::admin_call;
pub use api::admin_call::AdminCall;
pub use api::attach::{
    AttachedConsumer, AttachedWatch, Attachment, ConsumerState, HeldLease, Origin, RemainingGraces,
};
pub use api::auth::api_key_request::{
    AclOf, ApiKeyInfo, ApiKeyNotFound, Bootstrapped, CreateApiKeyError, NewApiKey, SetAclError,
};
pub use api::auth::api_key_table::{ApiKey, ApiKeyId, ApiKeyTable};
pub use api::auth::caller::{Caller, CredentialError};
pub use api::auth::grant::{Grant, Permission};
pub use api::auth::hash::ApiKeyHash;
pub use api::auth::user_request::{
    NewTopicPermissions, NewUser, NewVhostPermissions, PasswordChange, PermissionError,
    PutUserError, UserNotFound, UserReply, UserRequest,
};
pub use api::auth::user_table::{
    PasswordHash, TopicPermissions, User, UserId, UserTable, VhostPermissions,
};
pub use api::call::{Call, Return};
pub use api::call_probe::CallProbe;
pub use api::cluster::{
    CLUSTER_VERSION, ClusterChange, ClusterChangeError, ClusterView, GroupView, Membership, NodeId,
    NodeInfo, NodeRole, NodeView, OwnState, ReplicaView,
};
pub use api::config::{Defaults, EngineConfig, Limits};
pub use api::content::{Content, ContentError, Form, Headers};
pub use api::counts::QueueCounts;
pub use api::dead_letter::{
    DeadLetterFate, DeadLetterProblem, DeadLetterReport, DeadLetterReports,
};
pub use api::dead_letter_cause::{DeadLetterCause, DeadLetterReason};
pub use api::explanation::{
    ExplanationDetails, FullKey, HeldGroup, MessageStatus, OldestLease, QueueExplanation,
    ReachedLimit,
};
pub use api::group::{
    CALLS, Census, GroupHint, GroupId, GroupReply, GroupRequest, Located, Place, QueueKey,
    QueueMove,
};
pub use api::ids::{
    ConnId, Lsn, MessageId, Millis, PageSlot, QueueId, ReplyTo, Span, SubId, VhostId,
};
pub use api::kv::{KeyScan, KvOp, KvRequest};
pub use api::limit::Limit;
pub use api::manage;
pub use api::memory::{MemoryUser, QueueMemory, Restriction, Size};
pub use api::meter::{Meter, Reading};
pub use api::output::{
    DeliveryBatch, DeliveryItem, Event, Outcome, Output, QueueEvent, SubscriptionEnd, WatchEvent,
};
pub use api::parameter::policy::{AppliedPolicy, ApplyTo, Policy, PolicyKind};
pub use api::parameter::{ParameterKey, VhostMetadata};
pub use api::policy::delayed_retry::DelayedRetry;
pub use api::policy::{AmqpOverflow, AmqpPolicy, QueueKind};
pub use api::publish::{
    PublishBatch, PublishError, PublishItem, PublishResult, PublishTarget, Reasons,
};
pub use api::queue_config::{
    Backoff, DeliveryDurability, KeyKind, KeyPart, MaxLength, MissingOrderingKey, Ordering,
    Overflow, QueueChanges, QueueConfig, QueueSpec, RetryPolicy, ScriptFailure,
};
pub use api::quota::{Quota, QuotaExceeded, QuotaTable, Resource, Subject, Usage};
pub use api::request::{
    ConnLimits, ConnRequest, KvInput, QueueRequest, Request, SubRequest, WatchRequest,
};
pub use api::script::{
    CallContent, Classification, Decision, EnqueueCall, FailureCall, FailureReason, QueueScripts,
    ScriptFault, ScriptJob, ScriptOutcome, ScriptTask,
};
pub use api::settle::{
    SettleBatch, SettleError, SettleItem, SettleQueue, SettleResult, Settlement, holder_of,
};
pub use api::share::{LimitReached, SharedLimit, UsageByVhost};
pub use api::stats::{KeyStats, QueueInfo, QueueOrigin, QueueStats, QueueSummary, VhostCounts};
pub use api::subscribe::{
    FrameLimit, GetError, GetSpec, Got, Held, LeaseMode, PoolChange, SubscribeError, SubscribeSpec,
    Take,
};
pub use api::throttle::{MissingThrottleKey, ThrottleSpec};
pub use api::throttle_args::{ThrottleArgumentError, parse_throttles};
pub use api::throttle_limit::ThrottleLimit;
pub use api::throttle_name::ThrottleName;
pub use api::throttle_stats::{BucketStats, ThrottleNotFound, ThrottleStats, ThrottleSummary};
pub use api::topology::{
    BindingInfo, BindingSpec, DeclareQueue, DeclaredQueue, Destination, ExchangeInfo, ExchangeKind,
    ExchangeSpec, TopologyCode, TopologyError, VhostInfo,
};
pub use api::watch::{WatchSpec, WatchedMessage};
pub use leader::Engine;
pub use leader::cleanup::Garbage;
pub use leader::policy::preview::PolicyPreview;
pub use leader::publish::key_hash::idempotency_hash;
pub use leader::relocate::{Moved, Relocator, Survivor, SurvivorCursor};
pub use record::{may_hold_contents, named_snapshot, snapshot_record};
pub use replica::describe::describe_snapshot;
pub use replica::expand::{expand_for_replica, expand_state};
pub use replica::merge::{AbsentQueue, Merge, Merged};
pub use replica::salvage::{Inlined, inline_contents, record_kind};
pub use replica::{ReadPage, ReplayCounts, Replica};
pub use storage::PageErrors;
pub use storage::journal::{ContentRead, Journal, NullJournal, PageStore};
pub use storage::page::page_bytes;
pub use storage::segments::SegmentUse;
