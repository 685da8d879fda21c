//! The declaration of every queue setting. Flags, arguments, policy keys, HTTP fields, forms and
//! the reference page come from it.

use serde::{Deserialize, Serialize};

use self::DefaultValue::{Broker, Derived, Flag as Is, Integer as Number, Text as Word, Unset};
use super::QueueType;
use super::ValueType::{self, Choice, Flag, Header, Script, Text, Throttles};
use crate::{CLUSTER_VERSION_MIN, Feature};

/// The other name of `fairness-key`. Requests are rewritten to the released name.
pub const TENANT_HEADER: &str = "tenant-header";

/// The header in which Fila's clients send a priority.
pub const PRIORITY_HEADER: &str = "tanda-priority";
/// The header in which they send a TTL.
pub const TTL_HEADER: &str = "tanda-ttl-ms";

/// All that is known about a setting.
#[derive(Clone, Copy, Debug)]
pub struct Spec {
    /// The flag, policy key and HTTP field. The queue argument has `x-` before it.
    pub name: &'static str,
    /// The heading under which lists show the setting.
    pub group: &'static str,
    /// What the setting does.
    pub help: &'static str,
    /// The valid values.
    pub value_type: ValueType,
    /// The defaults of `classic`, `quorum` and `fila`.
    pub defaults: [DefaultValue; 3],
    /// Only a new queue can get the setting, so no policy can set it.
    pub is_fixed: bool,
    /// AMQP and FireMQ have a field for the setting instead of an argument.
    pub is_property: bool,
    /// Which value applies if both the queue and its policy have one.
    pub precedence: Precedence,
    /// The queues on which the policy key has an effect without `apply-to: fila_queues`.
    pub reach: Reach,
    /// An operator policy can have the key.
    pub is_operator_key: bool,
    /// An automatic dead-letter queue cannot have the setting.
    pub is_source_only: bool,
    /// An automatic dead-letter queue takes its default from its source queue.
    pub is_inherited: bool,
    /// A queue record of format version 4 can hold the setting as an argument.
    pub is_legacy_argument: bool,
    /// The first cluster version whose nodes all know the name.
    pub since: u16,
}

/// The value of a setting that neither the queue nor a policy sets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DefaultValue {
    /// The feature is off.
    Unset,
    /// This number.
    Integer(i64),
    /// This flag.
    Flag(bool),
    /// This text.
    Text(&'static str),
    /// The value that this configuration key had when the queue was created.
    Broker(&'static str),
    /// The value follows from other settings, as described.
    Derived(&'static str),
}

/// Which of a queue's and a policy's values applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Precedence {
    /// The queue's.
    Queue,
    /// The queue's, but the policy's on a quorum queue.
    QueueUnlessQuorum,
    /// The queue's if it was declared with the argument, and otherwise the policy's.
    Argument,
    /// The policy's.
    Policy,
    /// The lower one. A negative limit is unlimited.
    Lower,
    /// Both.
    Both,
}

/// The queue types that a policy key affects. Stored policies rely on these limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// Every type.
    All,
    /// `classic` and `quorum`.
    ClassicAndQuorum,
    /// `quorum`.
    Quorum,
}

impl Reach {
    /// Whether the key affects a queue of this type.
    pub const fn includes(self, queue_type: QueueType) -> bool {
        match self {
            Self::All => true,
            Self::ClassicAndQuorum => !matches!(queue_type, QueueType::Fila),
            Self::Quorum => matches!(queue_type, QueueType::Quorum),
        }
    }
}

const PLAIN: Spec = Spec {
    name: "",
    group: "",
    help: "",
    value_type: Flag,
    defaults: [Unset; 3],
    is_fixed: false,
    is_property: false,
    precedence: Precedence::Queue,
    reach: Reach::All,
    is_operator_key: false,
    is_source_only: false,
    is_inherited: false,
    is_legacy_argument: false,
    since: CLUSTER_VERSION_MIN,
};
const SOURCE_ONLY: Spec = Spec {
    is_source_only: true,
    ..PLAIN
};
const REPORTS: Spec = Spec {
    since: Feature::Reports.version(),
    ..SOURCE_ONLY
};
const FIXED: Spec = Spec {
    is_fixed: true,
    ..SOURCE_ONLY
};
const INHERITED: Spec = Spec {
    is_inherited: true,
    precedence: Precedence::Argument,
    ..PLAIN
};
const RABBITMQ: Spec = Spec {
    is_legacy_argument: true,
    reach: Reach::ClassicAndQuorum,
    ..PLAIN
};
const IN_FLIGHT: Spec = Spec {
    precedence: Precedence::Lower,
    is_operator_key: true,
    ..PLAIN
};
const LIMIT: Spec = Spec {
    precedence: Precedence::Lower,
    is_operator_key: true,
    ..RABBITMQ
};

const TO_A_QUEUE: DefaultValue = Derived("at-least-once to a queue, otherwise at-most-once");
/// About 317 years, far from overflowing a timestamp.
const DURATION_MS_MAX: i64 = 10_000_000_000_000;
const COUNT_MAX: i64 = u32::MAX as i64;

const fn duration(min: i64) -> ValueType {
    ValueType::Duration {
        min,
        max: DURATION_MS_MAX,
    }
}

const fn integer(min: i64, max: i64) -> ValueType {
    ValueType::Integer { min, max }
}

macro_rules! settings {
    ($($group:literal {$(
        $(#[doc = $help:literal])+
        $variant:ident = $name:literal, $type:expr, $base:ident $(, $field:ident: $value:expr)*;
    )+})+) => {
        /// A setting of a queue. Records and packets hold its name.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[serde(into = "String", try_from = "String")]
        pub enum Setting {
            $($($(#[doc = $help])+ $variant,)+)+
        }

        impl Setting {
            /// Every setting, in the order of the manual.
            pub const ALL: &[Self] = &[$($(Self::$variant,)+)+];

            /// The declaration.
            pub const fn spec(self) -> &'static Spec {
                match self {$($(
                    Self::$variant => &const { Spec {
                        name: $name,
                        group: $group,
                        help: concat!($($help),+).trim_ascii(),
                        value_type: $type,
                        $($field: $value,)*
                        ..$base
                    } },
                )+)+}
            }

            /// The setting of this name.
            pub fn from_name(name: &str) -> Option<Self> {
                match name {
                    $($($name => Some(Self::$variant),)+)+
                    _ => None,
                }
            }
        }
    };
}

settings! {
    "Type and lifetime" {
        /// Selects the defaults of the other settings.
        QueueType = "queue-type", Choice(&["classic", "quorum", "fila"]), FIXED,
            defaults: [Word("classic"), Word("quorum"), Word("fila")];
        /// The queue survives a restart.
        Durable = "durable", Flag, FIXED, defaults: [Is(true); 3], is_property: true;
        /// The queue is deleted when its last consumer ends.
        AutoDelete = "auto-delete", Flag, FIXED, defaults: [Is(false); 3], is_property: true;
        /// The queue is deleted after it has been unused for this time. A consumer, a get, a
        /// declaration, an import, a redrive and a removal count as use; a publish does not.
        Expires = "expires", duration(1), LIMIT, is_source_only: true;
    }
    "Limits" {
        /// A job expires this long after it was published.
        MessageTtl = "message-ttl", duration(0), LIMIT;
        /// The header with a job's own TTL, in milliseconds.
        TtlHeader = "ttl-header", Header, PLAIN, defaults: [Unset, Unset, Word(TTL_HEADER)];
        /// The most jobs that may wait.
        MaxLength = "max-length", integer(0, i64::MAX), LIMIT, reach: Reach::All;
        /// The most bytes that the bodies of waiting jobs may have.
        MaxLengthBytes = "max-length-bytes", ValueType::Bytes, LIMIT;
        /// The most jobs of one tenant, including those in flight.
        MaxLengthPerKey = "max-length-per-key", integer(1, i64::MAX), LIMIT,
            reach: Reach::All, is_source_only: true;
        /// What a full queue does with a new job: `drop-head` drops the oldest job,
        /// `reject-publish` rejects the new one, `reject-publish-dlx` also dead-letters it, and
        /// `drop-largest` drops a job of the tenant with the longest backlog.
        Overflow = "overflow",
            Choice(&["drop-head", "reject-publish", "reject-publish-dlx", "drop-largest"]),
            LIMIT, defaults: [Word("drop-head"); 3], reach: Reach::All,
            precedence: Precedence::QueueUnlessQuorum;
        /// When a full queue drops jobs: only when a job is published (`publish`), or also
        /// when one is requeued (`always`). With `always`, free consumers first take what they can.
        OverflowCheck = "overflow-check", Choice(&["publish", "always"]), PLAIN,
            defaults: [Word("always"), Word("always"), Word("publish")];
    }
    "Delivery" {
        /// The highest priority that the queue distinguishes. A higher priority counts as this one,
        /// so 0 turns priorities off.
        MaxPriority = "max-priority", integer(0, 255), PLAIN, is_legacy_argument: true,
            defaults: [Number(0), Derived("two levels, from 0 and from 5"), Number(255)],
            precedence: Precedence::Argument;
        /// The priority of a job that has none.
        DefaultPriority = "default-priority", integer(0, 255), PLAIN,
            defaults: [Number(0); 3], precedence: Precedence::Argument;
        /// The header with a job's priority, from 0 to 255.
        PriorityHeader = "priority-header", Header, PLAIN,
            defaults: [Unset, Unset, Word(PRIORITY_HEADER)];
        /// With `queue`, a higher priority goes first whatever its tenant. With `key`, the
        /// tenants take turns, and priorities order only each tenant's own jobs.
        PriorityScope = "priority-scope", Choice(&["queue", "key"]), PLAIN,
            defaults: [Word("queue"); 3];
        /// The header with the time before which a job is not delivered.
        DueHeader = "due-header", Header, PLAIN;
        /// Only one consumer at a time receives jobs.
        SingleActiveConsumer = "single-active-consumer", Flag, SOURCE_ONLY,
            defaults: [Is(false); 3], is_legacy_argument: true;
        /// The queue needs attention while it has jobs and no consumer.
        NeedsConsumer = "needs-consumer", Flag, PLAIN,
            defaults: [Derived("true, except in a delay queue"); 3];
        /// The queue needs attention once a due job has waited this long, and not for shorter
        /// waits.
        MaxWait = "max-wait", duration(1), PLAIN;
        /// The header with a job's type. The queue then counts and times each type.
        TypeHeader = "type-header", Header, PLAIN, is_inherited: true;
        /// The queue needs no attention when jobs expire, overflow or are rejected.
        ExpectDrops = "expect-drops", Flag, PLAIN, defaults: [Is(false); 3];
        /// How long a Fila or Amaquet consumer may hold a job without extending its lease.
        VisibilityTimeout = "visibility-timeout", duration(1), INHERITED,
            defaults: [Broker("queue.visibility_timeout"); 3];
        /// How long an AMQP or FireMQ consumer may hold a job before the broker cancels the
        /// consumer and requeues the job.
        ConsumerTimeout = "consumer-timeout", duration(1), RABBITMQ, precedence: Precedence::Lower;
        /// Whether the broker's option `limits.ack_timeout` applies while the queue has no
        /// `consumer-timeout`.
        DefaultConsumerTimeout = "default-consumer-timeout", Flag, PLAIN,
            defaults: [Is(true); 3], precedence: Precedence::Argument;
        /// AMQP and FireMQ consumers receive the header `x-delivery-count`.
        DeliveryCountHeader = "delivery-count-header", Flag, PLAIN,
            defaults: [Is(false), Is(true), Is(false)];
        /// The most jobs that consumers may hold at once.
        MaxInFlight = "max-in-flight", integer(1, COUNT_MAX), IN_FLIGHT;
        /// The most jobs of one tenant that consumers may hold at once.
        MaxInFlightPerKey = "max-in-flight-per-key", integer(1, COUNT_MAX), IN_FLIGHT;
        /// Rate limits for all consumers of the queue.
        Throttles = "throttles", Throttles, PLAIN, precedence: Precedence::Both;
        /// The header with a job's cost, for `fairness: cost` and throttles with `counts=cost`.
        /// A cost is a number from 0, and is rounded up. A missing or invalid cost is 1.
        CostHeader = "cost-header", Header, PLAIN;
    }
    "Durability" {
        /// A `committed` queue syncs each lease to disk before it delivers. A `fast` queue does not
        /// wait, so a crash can repeat its latest deliveries.
        Durability = "durability", Choice(&["committed", "fast"]), PLAIN, is_inherited: true,
            defaults: [Word("fast"), Word("fast"), Word("committed")];
        /// How long a `fast` queue waits after a restart for consumers to settle their jobs.
        ReclaimGrace = "reclaim-grace", duration(0), INHERITED,
            defaults: [Number(0), Number(0), Broker("queue.reclaim_grace")];
        /// Jobs that are published as transient survive a restart too.
        PersistAll = "persist-all", Flag, PLAIN, defaults: [Is(false), Is(true), Is(false)];
    }
    "Retries" {
        /// How often a job is tried, including the first time, before it is dead-lettered. A
        /// nack or an expired lease uses an attempt.
        MaxAttempts = "max-attempts", ValueType::Limit { min: 1 }, PLAIN,
            defaults: [Unset, Unset, Broker("queue.max_attempts")],
            precedence: Precedence::Argument;
        /// How often a job may be requeued, as in RabbitMQ. The next requeue dead-letters it.
        DeliveryLimit = "delivery-limit", ValueType::Limit { min: 0 }, LIMIT,
            defaults: [Unset, Number(20), Unset];
        /// What `delivery-limit` and the header `x-delivery-count` count: all `requeues`, or only
        /// `failures`. Here a nack or a consumer timeout is not a failure.
        DeliveryLimitCounts = "delivery-limit-counts", Choice(&["requeues", "failures"]), PLAIN,
            defaults: [Word("requeues"); 3], precedence: Precedence::Argument;
        /// The delay before a retry: `none`, always the first delay (`fixed`), or twice the
        /// previous delay (`exponential`).
        RetryBackoff = "retry-backoff", Choice(&["none", "fixed", "exponential"]), INHERITED,
            defaults: [Unset, Unset, Broker("queue.backoff")];
        /// The delay before the first retry.
        RetryInitial = "retry-initial-ms", duration(1), INHERITED,
            defaults: [Unset, Unset, Broker("queue.backoff_initial")];
        /// The longest delay before a retry. If you set only a first delay that is longer than this
        /// default, the default rises to it.
        RetryMax = "retry-max-ms", duration(1), INHERITED,
            defaults: [Unset, Unset, Broker("queue.backoff_max")];
        /// The percentage by which each retry delay varies, so that jobs that failed together
        /// are retried apart.
        RetryJitter = "retry-jitter", integer(0, 100), PLAIN, is_inherited: true,
            defaults: [Number(0); 3];
        /// Whether a job that an AMQP or FireMQ consumer requeues waits for the retry delay.
        /// Otherwise it is ready at once.
        RequeueBackoff = "requeue-backoff", Flag, PLAIN,
            defaults: [Is(true), Is(true), Derived("if a policy has a `retry-*` key")];
        /// Which requeued jobs wait as in RabbitMQ's delayed retry. They then do not wait for
        /// `retry-backoff`.
        DelayedRetryType = "delayed-retry-type", Choice(&["all", "failed", "returned", "disabled"]),
            LIMIT, reach: Reach::Quorum, precedence: Precedence::Policy;
        /// With `delayed-retry-type`, a job waits this long after its first failure, twice as
        /// long after its second, three times as long after its third, and so on.
        DelayedRetryMin = "delayed-retry-min", duration(1), LIMIT, reach: Reach::Quorum;
        /// The longest wait with `delayed-retry-type`. Without this setting, every wait is
        /// `delayed-retry-min`.
        DelayedRetryMax = "delayed-retry-max", duration(1), LIMIT, reach: Reach::Quorum;
        /// A tenant gets no deliveries for a while (it cools down) after this many failures
        /// in a row. This needs `max-attempts` or `delivery-limit`.
        CooldownAfter = "cooldown-after", integer(1, COUNT_MAX), PLAIN;
        /// The length of a tenant's first cooldown. The queue then tries one job, and doubles the
        /// cooldown if that fails.
        CooldownInitial = "cooldown-initial", duration(1), PLAIN,
            defaults: [Derived("5 s, or a shorter `cooldown-max`"); 3];
        /// The longest cooldown that follows from failures.
        CooldownMax = "cooldown-max", duration(1), PLAIN,
            defaults: [Derived("5 min, or a longer `cooldown-initial`"); 3];
        /// Which events the broker remembers of recent jobs: their `failures`, `all` events, or
        /// none (`off`).
        History = "history", Choice(&["failures", "all", "off"]), SOURCE_ONLY,
            defaults: [Word("failures"); 3];
    }
    "Dead letters" {
        /// Dead letters go to this queue, or with `true` to the automatic queue `NAME.dlq`.
        DeadLetterQueue = "dead-letter-queue", ValueType::Queue, PLAIN,
            defaults: [Is(false), Is(false), Derived("true, without an exchange")];
        /// Dead letters go to this exchange.
        DeadLetterExchange = "dead-letter-exchange", Text { bytes_min: 0 }, RABBITMQ;
        /// The routing key for that exchange, instead of the job's.
        DeadLetterRoutingKey = "dead-letter-routing-key", Text { bytes_min: 0 }, RABBITMQ;
        /// What happens to a dead letter that its target cannot take: it is dropped
        /// (`at-most-once`), or it waits in this queue (`at-least-once`).
        DeadLetterStrategy = "dead-letter-strategy", Choice(&["at-most-once", "at-least-once"]),
            RABBITMQ, defaults: [TO_A_QUEUE, TO_A_QUEUE, Word("at-least-once")];
        /// With `all`, jobs that expire or overflow are dead-lettered like failed ones. With
        /// `failure`, they are dropped.
        DeadLetterOn = "dead-letter-on", Choice(&["failure", "all"]), PLAIN,
            defaults: [Word("all"); 3];
    }
    "Fairness, ordering and deduplication" {
        /// What the tenants share in proportion to their weights: the number of `deliveries`,
        /// the consumers' `time`, or the `cost` of the jobs.
        Fairness = "fairness", Choice(&["deliveries", "time", "cost"]), PLAIN,
            defaults: [Word("deliveries"); 3];
        /// The header that names a job's tenant. It applies unless the sender names the tenant.
        FairnessKey = "fairness-key", Header, PLAIN, is_legacy_argument: true;
        /// With `queue`, only one job of the queue is in flight at a time. With `key`, one for
        /// each value of `ordering-key` is.
        Ordering = "ordering", Choice(&["none", "queue", "key"]), SOURCE_ONLY,
            defaults: [Derived("key with an ordering key, otherwise none"); 3];
        /// Jobs with the same value of this key are delivered in order.
        OrderingKey = "ordering-key", ValueType::Key { is_dedup: false }, RABBITMQ,
            is_source_only: true;
        /// Whether a job that lacks a part of the ordering key is rejected (`reject`), or
        /// delivered without an order (`unordered`).
        MissingOrderingKey = "missing-ordering-key", Choice(&["reject", "unordered"]), SOURCE_ONLY,
            defaults: [Word("unordered"), Word("unordered"), Word("reject")];
        /// A new job waits this long, and replaces the waiting jobs of its ordering group.
        Debounce = "debounce", duration(0), SOURCE_ONLY;
        /// The longest time by which new jobs can put off a debounced job, counted from the
        /// first job that was replaced.
        DebounceMax = "debounce-max", duration(0), SOURCE_ONLY,
            defaults: [Derived("ten times `debounce`"); 3];
        /// This key identifies duplicates, instead of a job's tenant and idempotency key.
        DedupKey = "dedup-key", ValueType::Key { is_dedup: true }, SOURCE_ONLY;
        /// How long the queue still drops duplicates of a job after that job has left.
        DedupWindow = "dedup-window", duration(1), INHERITED, is_source_only: true,
            defaults: [Broker("queue.dedup_window"); 3], is_legacy_argument: true;
        /// Whether the queue keeps dropping duplicates of a job while that job is in the
        /// automatic dead-letter queue.
        DedupDeadLetters = "dedup-dead-letters", Flag, SOURCE_ONLY,
            defaults: [Is(true); 3];
    }
    "Job batches" {
        /// The header with the name of a job's batch.
        BatchHeader = "batch-header", Header, SOURCE_ONLY;
        /// How long the queue remembers a job batch after its last job has left.
        BatchRetention = "batch-retention", duration(1), SOURCE_ONLY,
            defaults: [Number(86_400_000); 3];
    }
    "Reports" {
        /// How long the queue keeps the state, result and error of a tracked job that has left.
        ResultRetention = "result-retention", duration(1), REPORTS,
            defaults: [Number(86_400_000); 3];
        /// The most such jobs. Beyond that, the oldest of the tenant with the most are forgotten.
        MaxResults = "max-results", integer(1, COUNT_MAX), REPORTS,
            defaults: [Number(1_000_000); 3];
        /// The same for the bytes of their results and errors.
        MaxResultsBytes = "max-results-bytes", ValueType::Bytes, REPORTS,
            defaults: [Number(1 << 30); 3];
    }
    "Scripts" {
        /// The Lua script that classifies each new job.
        OnEnqueue = "on-enqueue", Script, SOURCE_ONLY;
        /// The Lua script that decides whether a failed job is retried.
        OnFailure = "on-failure", Script, SOURCE_ONLY;
        /// A job on which `on-enqueue` fails is rejected, or parked until a script accepts it.
        ScriptFailure = "script-failure", Choice(&["reject", "park"]), SOURCE_ONLY,
            defaults: [Word("reject"); 3];
        /// A parked job goes to the dead-letter target after this many failures; 0 is never.
        ParkDeadLetterAfter = "park-dead-letter-after", integer(0, COUNT_MAX), SOURCE_ONLY,
            defaults: [Number(0); 3];
    }
}

impl Setting {
    /// [`Spec::name`]
    pub const fn name(self) -> &'static str {
        self.spec().name
    }

    /// The name in flags and the manual. Records, packets and responses have [`Self::name`].
    pub const fn shown_name(self) -> &'static str {
        if matches!(self, Self::FairnessKey) {
            TENANT_HEADER
        } else {
            self.name()
        }
    }

    /// The setting of a queue argument, such as `x-max-length`.
    pub fn from_argument(key: &[u8]) -> Option<Self> {
        let name = core::str::from_utf8(key.strip_prefix(b"x-")?).ok()?;
        Self::from_name(name).filter(|it| !it.spec().is_property)
    }

    /// Whether the value is code, which only an administrator may install.
    pub const fn is_script(self) -> bool {
        matches!(self.spec().value_type, Script)
    }

    /// The default in queues of this type.
    pub const fn default_in(self, queue_type: QueueType) -> DefaultValue {
        let [classic, quorum, fila] = self.spec().defaults;
        match queue_type {
            QueueType::Classic => classic,
            QueueType::Quorum => quorum,
            QueueType::Fila => fila,
        }
    }
}

impl From<Setting> for String {
    fn from(setting: Setting) -> Self {
        setting.name().to_owned()
    }
}

impl TryFrom<String> for Setting {
    type Error = String;

    fn try_from(name: String) -> Result<Self, String> {
        Self::from_name(&name).ok_or(name)
    }
}
