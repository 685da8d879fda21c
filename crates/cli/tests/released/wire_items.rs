//! The public items of the released `tanda-wire`. Do not adapt this file to API changes.
#![expect(unused_imports, reason = "the test is that these paths resolve")]

mod amaquet {
    use tanda_wire::amaquet::{
        ErrorCode, Frame, FrameError, FrameFault, Header, Json, JsonError, Kind, Opcode,
        PROTOCOL_VERSION, Payload, Sender, Split, split_frame,
    };
}

mod amaquet_command {
    use tanda_wire::amaquet::command::{
        ArgumentLimits, ArgumentSpec, Backoff, Bounded, Command, CounterAdd, CounterGet,
        CounterSet, DeliveryDurability, FieldProblem, ITEMS_MAX, KEY_BYTES_MAX, Key, KeyDelete,
        KeyExists, KeyExpire, KeyKind, KeyPersist, KeyRename, KeyScan, KeyTtl, ListLength, ListPop,
        ListPush, ListRange, ListTrim, LockAcquire, LockRelease, LockRenew, MEMBER_BYTES_MAX,
        MapAdd, MapAll, MapGet, MapLength, MapRemove, MapSet, Max, Member, NAME_BYTES_MAX, Name,
        Permission, PubsubChannels, PubsubPublish, PushedMessage, QueueAck, QueueCreate,
        QueueDelete, QueueExtend, QueueNack, QueueName, QueuePeek, QueuePop, QueuePush,
        QueueRedrive, QueueStats, RankingAdd, RankingLength, RankingRange, RankingRank,
        RankingRemove, RankingScore, RankingSpan, RequestError, ResultSpec, ScanLimit, Score,
        ServerCommands, ServerInfo, ServerPing, SetAdd, SetContains, SetLength, SetMembers,
        SetRemove, Side, Spec, TextFields, TtlMs, U32, ValueDelete, ValueGet, ValueGetMany,
        ValueSet, ValueSwap, ValueType, WaitMs, Weight, document, write_commands,
    };
}

mod amaquet_envelope {
    use tanda_wire::amaquet::envelope::{
        Answer, Failure, MESSAGE_BYTES_MAX, read, write_failure, write_result,
    };
}

mod amaquet_error_code {
    use tanda_wire::amaquet::error_code::ErrorCode;
}

mod amaquet_frame {
    use tanda_wire::amaquet::frame::{
        Frame, FrameError, FrameFault, HEADER_BYTES, Header, Kind, MAGIC, PAYLOAD_BYTES_DEFAULT,
        PAYLOAD_BYTES_HARD_MAX, PayloadTooLarge, Sender, Split, split_frame, write_frame,
    };
}

mod amaquet_json {
    use tanda_wire::amaquet::json::{
        Array, DEPTH_MAX, INCOMING_DEPTH_MAX, Json, JsonError, JsonKind, JsonProblem,
        NUMBER_BYTES_MAX, NotedObject, Number, Object, Writer,
    };
}

mod amaquet_opcode {
    use tanda_wire::amaquet::opcode::Opcode;
}

mod amaquet_payload {
    use tanda_wire::amaquet::payload::{Payload, PayloadError};
}

mod amqp {
    use tanda_wire::amqp::{
        Arguments, Array, ArrayWriter, ContentHeader, DEFAULT_PORT, Edit, Frame, FrameError,
        FrameType, LongStr, Method, MethodError, MethodId, Properties, Property, PropertyKind,
        PropertyValues, ReplyCode, Scope, ShortStr, Split, Table, TableWriter, TooLong, Value,
        split_frame,
    };
}

mod amqp_access {
    use tanda_wire::amqp::access::{Request, RequestOk};
}

mod amqp_basic {
    use tanda_wire::amqp::basic::{
        Ack, Cancel, CancelOk, Consume, ConsumeOk, Deliver, Get, GetEmpty, GetOk, Nack, Publish,
        Qos, QosOk, Recover, RecoverAsync, RecoverOk, Reject, Return,
    };
}

mod amqp_channel {
    use tanda_wire::amqp::channel::{Close, CloseOk, Flow, FlowOk, Open, OpenOk};
}

mod amqp_confirm {
    use tanda_wire::amqp::confirm::{Select, SelectOk};
}

mod amqp_connection {
    use tanda_wire::amqp::connection::{
        Blocked, Close, CloseOk, Open, OpenOk, Secure, SecureOk, Start, StartOk, Tune, TuneOk,
        Unblocked, UpdateSecret, UpdateSecretOk,
    };
}

mod amqp_encode {
    use tanda_wire::amqp::encode::{
        BodyFrame, BodyFrames, body_frames_bytes, content_header_frame_bytes, frame_prefix,
        write_any_method, write_body, write_content, write_content_header, write_heartbeat,
        write_method,
    };
}

mod amqp_exchange {
    use tanda_wire::amqp::exchange::{
        Bind, BindOk, Declare, DeclareOk, Delete, DeleteOk, Unbind, UnbindOk,
    };
}

mod amqp_field {
    use tanda_wire::amqp::field::Field;
}

mod amqp_frame {
    use tanda_wire::amqp::frame::{
        FRAME_END, FRAME_HEADER_BYTES, FRAME_MIN_SIZE, FRAME_OVERHEAD_BYTES, Frame, FrameError,
        FrameType, HEARTBEAT_FRAME, PROTOCOL_HEADER, ProtocolHeader, Split, effective_frame_max,
        protocol_header, split_frame,
    };
}

mod amqp_header {
    use tanda_wire::amqp::header::{CONTENT_HEADER_BYTES, ContentHeader, content_header_prefix};
}

mod amqp_method {
    use tanda_wire::amqp::method::{Arguments, Method, MethodError, MethodId};
}

mod amqp_properties {
    use tanda_wire::amqp::properties::Properties;
}

mod amqp_property {
    use tanda_wire::amqp::property::{Property, PropertyKind, PropertyValues};
}

mod amqp_queue {
    use tanda_wire::amqp::queue::{
        Bind, BindOk, Declare, DeclareOk, Delete, DeleteOk, Purge, PurgeOk, Unbind, UnbindOk,
    };
}

mod amqp_reply_code {
    use tanda_wire::amqp::reply_code::{ReplyCode, Scope};
}

mod amqp_strings {
    use tanda_wire::amqp::strings::{
        LONG_FIELD_BYTES_MAX, LongStr, SHORT_STRING_BYTES_MAX, ShortStr, TooLong,
    };
}

mod amqp_table {
    use tanda_wire::amqp::table::{Array, DEPTH_MAX, Entries, Entry, Item, Items, Table};
}

mod amqp_table_writer {
    use tanda_wire::amqp::table_writer::{ArrayWriter, Edit, TableWriter};
}

mod amqp_tx {
    use tanda_wire::amqp::tx::{Commit, CommitOk, Rollback, RollbackOk, Select, SelectOk};
}

mod amqp_value {
    use tanda_wire::amqp::value::Value;
}

mod base64 {
    use tanda_wire::base64::{Base64Error, decode, decode_leniently, encode};
}

mod cursor {
    use tanda_wire::cursor::{DecodeError, DecodeErrorKind, Reader};
}

mod fila {
    use tanda_wire::fila::{
        Body, Capabilities, DEFAULT_PORT, Direction, EncodeError, ErrorCode, Headers, MessageId,
        Opcode, PROTOCOL_VERSION, STRING_BYTES_MAX, UnknownValue,
    };
}

mod fila_batch {
    use tanda_wire::fila::batch::{Batch, BatchWriter};
}

mod fila_capability {
    use tanda_wire::fila::capability::Capabilities;
}

mod fila_cluster {
    use tanda_wire::fila::cluster::{
        DrainNode, DrainNodeResult, GetClusterStatus, GetClusterStatusResult, GetRoutes,
        GetRoutesResult, MoveQueueLeader, MoveQueueLeaderResult, NodeInfo, NodeState, QueueRoute,
        RebalancingMode, SetRebalancing, SetRebalancingResult, ShardRoute,
    };
}

mod fila_config {
    use tanda_wire::fila::config::{
        ConfigEntry, GetConfig, GetConfigResult, ListConfig, ListConfigResult, SetConfig,
        SetConfigResult,
    };
}

mod fila_consume {
    use tanda_wire::fila::consume::{
        CancelConsume, Consume, ConsumeOk, Credit, ThrottleDeclaration, ThrottleLimit,
        WhenThrottleKeyMissing,
    };
}

mod fila_continuation {
    use tanda_wire::fila::continuation::{
        Reassembler, ReassemblyError, ReassemblyLimits, write_split,
    };
}

mod fila_control {
    use tanda_wire::fila::control::{Disconnect, Handshake, HandshakeOk, Ping, Pong};
}

mod fila_delivery {
    use tanda_wire::fila::delivery::{
        DeliveryBatch, DeliveryItem, DeliveryMessage, DeliveryMeta, DeliveryWriter,
    };
}

mod fila_enqueue {
    use tanda_wire::fila::enqueue::{
        EnqueueBatch, EnqueueItem, EnqueueItemResult, EnqueueMessage, EnqueueResult,
        EnqueueResultWriter, EnqueueWriter, RouteHint, encode_content,
    };
}

mod fila_error {
    use tanda_wire::fila::error::{
        ErrorFrame, META_LEADER_ADDR, META_MAX_VERSION, META_RETRY_AFTER_MS, META_SERVER_CREDIT,
    };
}

mod fila_error_code {
    use tanda_wire::fila::error_code::ErrorCode;
}

mod fila_field {
    use tanda_wire::fila::field::{EncodeError, Field, STRING_BYTES_MAX, write_string};
}

mod fila_frame {
    use tanda_wire::fila::frame::{
        FLAG_CONTINUATION, FRAME_OVERHEAD_BYTES, Frame, FrameError, FrameHeader, FrameStart,
        HEADER_BYTES, LENGTH_BYTES, MAX_FRAME_DEFAULT, RequestIdClass, begin_frame,
        effective_max_frame, end_frame, end_frame_split, frame_size, request_id_class, split_frame,
        write_body, write_frame, write_frame_split,
    };
}

mod fila_headers {
    use tanda_wire::fila::headers::{Headers, HeadersIter, NO_HEADERS};
}

mod fila_keys {
    use tanda_wire::fila::keys::{
        ApiKeyInfo, CreateApiKey, CreateApiKeyResult, GetAcl, GetAclResult, ListApiKeys,
        ListApiKeysResult, PERMISSION_ADMIN, PERMISSION_CONSUME, PERMISSION_PRODUCE, Permission,
        RevokeApiKey, RevokeApiKeyResult, SetAcl, SetAclResult,
    };
}

mod fila_opcode {
    use tanda_wire::fila::opcode::{Direction, Opcode};
}

mod fila_property_key {
    use tanda_wire::fila::property_key::{KeyPart, KeyPartKind, PropertyKey};
}

mod fila_queue_admin {
    use tanda_wire::fila::queue_admin::{
        Backoff, CreateQueue, CreateQueueResult, DeleteQueue, DeleteQueueResult,
        DeliveryDurability, ListQueues, ListQueuesResult, QueueInfo, QueueOrdering, ScriptChange,
        ScriptFailure, UpdateQueue, UpdateQueueResult, WhenOrderingKeyMissing,
    };
}

mod fila_redrive {
    use tanda_wire::fila::redrive::{Reclassify, Redrive, RedriveResult};
}

mod fila_settle {
    use tanda_wire::fila::settle::{
        AckBatch, AckItem, AckResult, AckWriter, CodesWriter, ExtendBatch, ExtendItem,
        ExtendItemResult, ExtendLeaseResult, ExtendResultWriter, ExtendWriter, NackBatch, NackItem,
        NackResult, NackWriter,
    };
}

mod fila_stats {
    use tanda_wire::fila::stats::{FairnessKeyStats, GetStats, GetStatsResult, ThrottleSummary};
}

mod fila_throttle {
    use tanda_wire::fila::throttle::{
        BucketKind, BucketLimit, BucketStats, GetThrottleBucket, GetThrottleBucketResult,
        GetThrottleStats, GetThrottleStatsResult,
    };
}

mod firemq {
    use tanda_wire::firemq::{
        DEPTH_MAX, Direction, Header, Op, PROTOCOL_VERSION, Properties, Props, RawArray, RawMap,
        ReplyCode, Scheme, SyntaxError, SyntaxErrorKind, Url, UrlError, Value, peek_uint,
    };
}

mod firemq_capability {
    use tanda_wire::firemq::capability::{
        CONFIRMS, CREDIT, DEAD_LETTER, EXCHANGE_BINDINGS, MANDATORY, RESERVED, TTL, VERSION_1,
    };
}

mod firemq_consume {
    use tanda_wire::firemq::consume::{
        Ack, Cancelled, Credit, Deliver, Get, GetOk, Nack, Subscribe, Unsubscribe,
    };
}

mod firemq_frame {
    use tanda_wire::firemq::frame::{
        Frame, FrameError, FrameStart, FrameTooLarge, Framing, HEAD_BYTES, LENGTH_BYTES,
        MAX_FRAME_BEFORE_WELCOME, MAX_FRAME_DEFAULT, PREAMBLE, Split, begin_frame, check_preamble,
        end_frame, split_frame, split_message, write_frame, write_head,
    };
}

mod firemq_message {
    use tanda_wire::firemq::message::{ToClient, ToServer};
}

mod firemq_op {
    use tanda_wire::firemq::op::{COMMIT_OFFSET_RESERVED, Direction, Op};
}

mod firemq_props {
    use tanda_wire::firemq::props::{Properties, Props};
}

mod firemq_publish {
    use tanda_wire::firemq::publish::{Confirm, Publish, Returned};
}

mod firemq_reply {
    use tanda_wire::firemq::reply::{ErrorReply, OkReply};
}

mod firemq_reply_code {
    use tanda_wire::firemq::reply_code::ReplyCode;
}

mod firemq_session {
    use tanda_wire::firemq::session::{
        Auth, Close, Flow, Hello, MECHANISM_PLAIN, Ping, Pong, ServerInfo, Welcome,
    };
}

mod firemq_syntax {
    use tanda_wire::firemq::syntax::{SyntaxError, SyntaxErrorKind};
}

mod firemq_topology {
    use tanda_wire::firemq::topology::{
        Bind, DeclareExchange, DeclareQueue, DeleteExchange, DeleteQueue, PurgeQueue, Unbind,
    };
}

mod firemq_url {
    use tanda_wire::firemq::url::{
        Scheme, URL_BYTES_MAX, USER_DEFAULT, Url, UrlError, VHOST_DEFAULT, WEBSOCKET_PATH,
        websocket_vhost,
    };
}

mod firemq_value {
    use tanda_wire::firemq::value::{ArrayIter, MapIter, RawArray, RawMap, TIMESTAMP_EXT, Value};
}

mod firemq_writer {
    use tanda_wire::firemq::writer::{ArrayWriter, MapWriter};
}

mod mapping {
    use tanda_wire::mapping::{
        FilaMessage, FireMessage, MapError, TextPair, amqp_text, amqp_texts, fire_text, fire_texts,
        write_amqp_properties, write_amqp_table, write_fila_headers_of_amqp,
        write_fila_headers_of_fire, write_fire_map, write_fire_props,
    };
}
