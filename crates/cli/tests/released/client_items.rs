//! The public items of the released `tanda-client`. Do not adapt this file to API changes.
#![expect(unused_imports, reason = "the test is that these paths resolve")]

mod root {
    use tanda_client::{
        AtMost, BatchConfirm, Client, ClientBuilder, Confirm, ConnectError, Consumer, Delivery,
        Dial, EncodeError, ErrorCode, Headers, InvalidThrottle, KeyPart, Message, MessageId,
        OverloadRetry, ParseMessageIdError, Producer, PropertyKey, Receipt, ReconnectPolicy,
        Rejection, RequestError, Settled, Subscribe, Subscription, SubscriptionError, Throttle,
        ThrottleProblem, Tls, TlsBuilder, TlsError, TlsProblem, WhenThrottleKeyMissing,
    };
}

mod admin {
    use tanda_client::admin::{
        Admin, ApiKeyExpiry, ApiKeyInfo, Backoff, BucketId, BucketStats, ClusterStatus,
        CreatedApiKey, DeliveryDurability, FairnessKeyStats, KeyAcl, NodeInfo, NodeState, Ordering,
        Permission, PermissionKind, QueueChanges, QueueInfo, QueueRoute, QueueSettings, QueueStats,
        Rebalancing, Reclassify, Redriven, ScriptFailure, SetRebalancingTo, ShardRoute,
        ThrottleLimit, ThrottleStats, ThrottleSummary,
    };
}

mod amaquet {
    use tanda_client::amaquet::{
        AmaquetClient, AmaquetClientBuilder, Argument, ArgumentSpec, COMMANDS, Command,
        CommandError, ConnectError, Counters, ErrorCode, Event, Hello, Json, JsonError, JsonText,
        Keys, Link, LinkWatch, Lists, Locked, Locks, Login, Maps, Number, Payload, Permission,
        Popped, PushMessage, Pushed, QueueCounts, QueueOptions, Queues, Ranked, Rankings, Refusal,
        Reply, RequestError, ResultSpec, Running, Scanned, SetCondition, Sets, Settled, Side, Spec,
        Subscription, SubscriptionError, ValueType, Values, Versioned, server_key_of,
    };
}

mod core {
    use tanda_client::core::{
        Connection, ConnectionConfig, CreditWindow, Event, Failure, KeepaliveConfig, ProtocolError,
    };
}

mod fire {
    use tanda_client::fire::{
        Binding, Confirm, ConnectError, Content, DeclaredQueue, Delivery, Exchange, ExchangeKind,
        Fields, FireClient, FireClientBuilder, Message, Properties, Published, Queue, RawMap,
        Refusal, ReplyCode, RequestError, Returned, Subscribe, Subscription, SubscriptionError,
        UrlError, Value,
    };
}

mod fire_core {
    use tanda_client::fire::core::{
        Answer, Connection, ConnectionConfig, Content, Event, ProtocolError, PublishWriter, Ready,
        Received, Request, RequestWriter, Returned, Unanswered,
    };
}
