"""Fila: work queues with leases, fairness, throttles and administration."""

from ._admin import AsyncAdmin
from ._blocking import Admin, Client, Consumer, Delivery, Producer, Subscription, Worker
from ._client import AsyncClient
from ._consumer import AsyncConsumer
from ._delivery import AsyncDelivery, CancelCause
from ._failure import PermanentError
from ._message import Message
from ._producer import AsyncProducer, Receipt
from ._records import (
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
from ._run import run_async_workers, run_workers
from ._subscription import AsyncSubscription
from ._wire import ErrorCode
from ._worker import AsyncWorker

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
