//! The table of data types: what stores each, how it is created and read, and its operations.

use serde::{Deserialize, Serialize};

use super::operations::{concurrency, lists, maps, objects, scalars, sets, streams};
use super::target::Target;
use super::{Arguments, Done, State};
use crate::change::Change;
use crate::datum::KeyType;
use crate::op::KvError;

/// An operation on an existing key. It must fail, if at all, before it changes anything.
pub(super) type Operation = fn(&mut Target<'_, '_>) -> Done;

/// The state of a new key, and the change that fills its body.
pub(super) type Initial = Result<(State, Option<Change>), KvError>;

/// The operations that need only the permission to read, on any type.
#[rustfmt::skip]
const READS: [&str; 38] = [
    "AGGREGATE", "BOX", "CARDINALITY", "CMP", "CONTAINS", "COUNT", "DEQUANTIZE", "DISTANCE",
    "ENTRIES", "ESTIMATE", "EXACT", "GET", "GETBIT", "HELD", "HOST", "ITEMS", "KEYS", "LAST", "LEN",
    "LOAD", "LOOKUP", "MEMBERS", "NEIGHBORS", "PEEK", "PENDING", "POLYGON", "PREFIX", "QUANTILE",
    "RADIUS", "RANGE", "READ", "REMAINING", "SCHEME", "SCORE", "SEARCH", "SNAPSHOT", "STATS",
    "VALUES",
];

/// Whether the operation with this upper-case name changes nothing.
#[must_use]
pub fn is_read(operation: &str) -> bool {
    READS.binary_search(&operation).is_ok()
}

/// Each row has the variant, its ID and name, the kind that stores it, whether the commands of that
/// kind may use it, the functions for CREATE and GET, and the operations.
macro_rules! data_types {
    ($(
        $variant:ident = $id:literal, $name:literal, $storage:ident, $is_shared:literal,
        $create:path, $get:path, { $($operation:ident: $run:path),* };
    )*) => {
        /// A data type of the published dialect. The IDs are stored.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(into = "u8", try_from = "u8")]
        pub enum DataType {
            $(#[doc = concat!("`", $name, "`")] $variant = $id,)*
        }

        impl DataType {
            /// All types.
            pub const ALL: &'static [Self] = &[$(Self::$variant,)*];

            /// The name on the wire.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }

            /// The names of the operations.
            #[must_use]
            pub const fn operation_names(self) -> &'static [&'static str] {
                match self { $(Self::$variant => &[$(stringify!($operation)),*],)* }
            }

            /// The type with this ID.
            #[must_use]
            pub const fn from_id(id: u8) -> Option<Self> {
                match id {
                    $($id => Some(Self::$variant),)*
                    _ => None,
                }
            }

            pub(crate) const fn storage(self) -> KeyType {
                match self { $(Self::$variant => KeyType::$storage,)* }
            }

            const fn is_shared(self) -> bool {
                match self { $(Self::$variant => $is_shared,)* }
            }

            pub(super) fn create(self, options: &Arguments) -> Initial {
                match self { $(Self::$variant => $create(options),)* }
            }

            pub(super) const fn get(self) -> Operation {
                match self { $(Self::$variant => $get,)* }
            }

            const fn operations(self) -> &'static [Operation] {
                match self { $(Self::$variant => &[$($run),*],)* }
            }
        }
    };
}

data_types! {
    BinaryString = 1, "binary_string", Value, true, scalars::no_create, scalars::get, {};
    Utf8String = 2, "utf8_string", Value, true, scalars::no_create, scalars::get, {};
    Integer = 3, "integer", Value, true, scalars::no_create, scalars::get,
        { ADD: scalars::add_integer };
    UnsignedInteger = 4, "unsigned_integer", Value, true, scalars::no_create, scalars::get,
        { ADD: scalars::add_unsigned };
    Float = 5, "float", Value, true, scalars::no_create, scalars::get, { ADD: scalars::add_float };
    Decimal = 6, "decimal", Value, true, scalars::no_create, scalars::get,
        { ADD: scalars::add_decimal, SUB: scalars::subtract, CMP: scalars::compare };
    Boolean = 7, "boolean", Value, true, scalars::no_create, scalars::get,
        { TOGGLE: scalars::toggle };
    Null = 8, "null", Value, true, scalars::no_create, scalars::get, {};
    Timestamp = 9, "timestamp", Value, true, scalars::no_create, scalars::get, {};
    Duration = 10, "duration", Value, true, scalars::no_create, scalars::get,
        { ADD: scalars::add_duration };
    Uuid = 11, "uuid", Value, true, scalars::no_create, scalars::get, {};
    BigInteger = 12, "big_integer", Value, true, scalars::no_create, scalars::get,
        { ADD: scalars::add_decimal };
    BigDecimal = 13, "big_decimal", Value, true, scalars::no_create, scalars::get,
        { ADD: scalars::add_decimal, SUB: scalars::subtract, CMP: scalars::compare };
    Symbol = 14, "symbol", Value, true, scalars::no_create, scalars::get, {};

    List = 15, "list", List, true, empty, lists::values, {
        PUSH_FRONT: lists::push_front, PUSH_BACK: lists::push_back, POP_FRONT: lists::pop_front,
        POP_BACK: lists::pop_back, RANGE: lists::range, LEN: length };
    Array = 16, "array", List, true, lists::new_array, lists::get_array, {
        APPEND: lists::push_back, SET: lists::set_at, GET: lists::get_at, VALUES: lists::values,
        LEN: length };
    Deque = 17, "deque", List, true, empty, lists::values, {
        PUSH_FRONT: lists::push_front, PUSH_BACK: lists::push_back, POP_FRONT: lists::pop_front,
        POP_BACK: lists::pop_back, VALUES: lists::values, LEN: length };
    RingBuffer = 18, "ring_buffer", List, true, lists::new_ring, lists::values,
        { PUSH: lists::push_back, VALUES: lists::values, LEN: length };
    Tuple = 19, "tuple", List, true, lists::new_tuple, lists::values,
        { GET: lists::get_at, VALUES: lists::values, LEN: length };
    Set = 20, "set", Set, true, empty, sets::members, {
        ADD: sets::add, REMOVE: sets::remove, CONTAINS: sets::contains, MEMBERS: sets::members,
        LEN: length };
    SortedSet = 21, "sorted_set", Ranking, true, empty, sets::range, {
        ADD: sets::add_scored, REMOVE: sets::remove_scored, SCORE: sets::score,
        RANGE: sets::range };
    OrderedSet = 22, "ordered_set", Ranking, false, empty, sets::ordered,
        { ADD: sets::add_ordered, REMOVE: sets::remove_ordered, VALUES: sets::ordered };
    Multiset = 23, "multiset", Ranking, false, empty, sets::counted,
        { ADD: sets::add_counted, REMOVE: sets::remove_counted, COUNT: sets::count };
    Hashmap = 24, "hashmap", Map, true, empty, maps::all,
        { SET: maps::set, GET: maps::get, DELETE: maps::delete, KEYS: maps::keys };
    OrderedMap = 25, "ordered_map", Map, false, empty, maps::entries, {
        SET: maps::set_ordered, GET: maps::get_ordered, DELETE: maps::delete,
        ENTRIES: maps::entries };
    Multimap = 26, "multimap", Map, false, empty, maps::all_multiple,
        { ADD: maps::add_multiple, GET: maps::get_multiple, REMOVE: maps::remove_multiple };
    Json = 27, "json", Value, true, scalars::new_json, scalars::get,
        { GET: scalars::get, SET: scalars::set_json };

    FifoQueue = 30, "fifo_queue", List, true, empty, lists::values, {
        ENQUEUE: lists::push_back, DEQUEUE: lists::pop_front, PEEK: lists::peek_front,
        LEN: length };
    LifoStack = 31, "lifo_stack", List, true, empty, lists::values,
        { PUSH: lists::push_back, POP: lists::pop_back, PEEK: lists::peek_back, LEN: length };
    PriorityQueue = 32, "priority_queue", Map, false, empty, maps::prioritized,
        { ENQUEUE: maps::enqueue, DEQUEUE: maps::dequeue, LEN: length };
    BlockingQueue = 33, "blocking_queue", List, true, empty, lists::get_blocking,
        { ENQUEUE: lists::enqueue, DEQUEUE: lists::dequeue, CLOSE: lists::close, LEN: length };
    DelayedQueue = 34, "delayed_queue", Map, false, empty, objects::resolve,
        { ENQUEUE: objects::number, POP_READY: objects::resolve, LEN: objects::resolve };
    ReliableQueue = 35, "reliable_queue", Map, false, empty, objects::resolve, {
        ENQUEUE: objects::resolve, CLAIM: objects::resolve, ACK: objects::find_claim,
        NACK: objects::find_claim, STATS: objects::resolve };
    Stream = 36, "stream", Map, false, empty, streams::get, {
        ADD: streams::add, RANGE: streams::range, GROUP_CREATE: streams::create_group,
        GROUP_READ: streams::read_group, ACK: streams::acknowledge, PENDING: streams::pending,
        LEN: streams::length };
    ConsumerGroup = 37, "consumer_group", Counter, false, streams::new_group, streams::snapshot,
        { SNAPSHOT: streams::snapshot };
    Pubsub = 38, "pubsub", Map, false, empty, objects::channels,
        { PUBLISH: objects::resolve, STATS: objects::totals };
    PersistentTopic = 39, "persistent_topic", List, false, lists::new_topic, lists::messages,
        { PUBLISH: lists::publish, READ: lists::read_messages };
    EventLog = 40, "event_log", List, false, empty, lists::events,
        { APPEND: lists::append_event, READ: lists::read_events, LEN: length };

    AtomicCounter = 41, "atomic_counter", Counter, true, concurrency::new_counter,
        concurrency::load,
        { ADD: concurrency::add, LOAD: concurrency::load, CAS: concurrency::compare_and_set };
    Lease = 42, "lease", Lock, true, concurrency::new_lease, concurrency::get_lease, {
        ACQUIRE: concurrency::acquire_lease, RENEW: concurrency::renew,
        RELEASE: concurrency::release_lease, HELD: concurrency::is_held };
    Lock = 43, "lock", Lock, true, concurrency::new_lease, concurrency::get_lease, {
        TRY_LOCK: concurrency::acquire_lease, RENEW: concurrency::renew,
        UNLOCK: concurrency::release_lease };
    Barrier = 44, "barrier", Counter, false, concurrency::new_barrier, concurrency::get_barrier,
        { WAIT: concurrency::wait };
    Semaphore = 45, "semaphore", Counter, false, concurrency::new_semaphore, concurrency::permits, {
        ACQUIRE: concurrency::acquire, TRY_ACQUIRE: concurrency::try_acquire,
        RELEASE: concurrency::release, STATS: concurrency::permits };
    RateLimitBucket = 46, "rate_limit_bucket", Counter, false, concurrency::new_bucket,
        concurrency::get_bucket, { ALLOW: concurrency::allow, REMAINING: concurrency::remaining };
}

impl DataType {
    /// The ID, which replies show for a nested value.
    #[must_use]
    pub const fn id(self) -> u8 {
        self as u8
    }

    /// The type with this name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|it| it.name() == name)
    }

    /// Whether SET writes this type, and it can be nested.
    #[must_use]
    pub const fn is_value(self) -> bool {
        matches!(self.storage(), KeyType::Value)
    }

    /// Whether this is one of the broker's queues.
    #[must_use]
    pub const fn is_broker_queue(self) -> bool {
        matches!(self, Self::ReliableQueue | Self::DelayedQueue)
    }

    pub(super) const fn is_object(self) -> bool {
        self.is_broker_queue() || matches!(self, Self::Pubsub)
    }

    /// The type for the commands of the other dialect.
    pub(crate) const fn key_type(self) -> KeyType {
        match self.is_shared() {
            true => self.storage(),
            false => KeyType::Other(self),
        }
    }

    pub(super) fn operation(self, name: &str) -> Option<Operation> {
        let at = self.operation_names().iter().position(|it| *it == name)?;
        self.operations().get(at).copied()
    }
}

impl From<DataType> for u8 {
    fn from(data_type: DataType) -> Self {
        data_type.id()
    }
}

impl TryFrom<u8> for DataType {
    type Error = &'static str;

    fn try_from(id: u8) -> Result<Self, Self::Error> {
        Self::from_id(id).ok_or("unknown data type")
    }
}

const fn empty(_options: &Arguments) -> Initial {
    Ok((State::None, None))
}

fn length(target: &mut Target<'_, '_>) -> Done {
    super::done(target.key()?.body.len())
}
