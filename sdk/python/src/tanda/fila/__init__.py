"""Fila: work queues with leases, fairness, throttles and administration."""

lazy from ._admin import AsyncAdmin
lazy from ._blocking import Admin, Client, Consumer, Delivery, Producer, Subscription, Worker
lazy from ._client import AsyncClient
lazy from ._consumer import AsyncConsumer
lazy from ._delivery import AsyncDelivery, CancelCause
lazy from ._failure import PermanentError
lazy from ._message import Message
lazy from ._producer import AsyncProducer, Receipt
lazy from ._records import (
    Acl,
    ActiveThrottle,
    ApiKey,
    Bucket,
    ClusterStatus,
    FairnessKeyStats,
    KeyPart,
    Limit,
    NewApiKey,
    Node,
    Permission,
    QueueInfo,
    QueueStats,
    RedriveResult,
    Route,
    Shard,
    Throttle,
    ThrottleStats,
)
lazy from ._run import run_async_workers, run_workers
lazy from ._subscription import AsyncSubscription
lazy from ._wire import ErrorCode
lazy from ._worker import AsyncWorker

__all__ = [
    "Acl",
    "ActiveThrottle",
    "Admin",
    "ApiKey",
    "AsyncAdmin",
    "AsyncClient",
    "AsyncConsumer",
    "AsyncDelivery",
    "AsyncProducer",
    "AsyncSubscription",
    "AsyncWorker",
    "Bucket",
    "CancelCause",
    "Client",
    "ClusterStatus",
    "Consumer",
    "Delivery",
    "ErrorCode",
    "FairnessKeyStats",
    "KeyPart",
    "Limit",
    "Message",
    "NewApiKey",
    "Node",
    "PermanentError",
    "Permission",
    "Producer",
    "QueueInfo",
    "QueueStats",
    "Receipt",
    "RedriveResult",
    "Route",
    "Shard",
    "Subscription",
    "Throttle",
    "ThrottleStats",
    "Worker",
    "run_async_workers",
    "run_workers",
]
