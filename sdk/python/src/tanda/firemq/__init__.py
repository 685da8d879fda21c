"""FireMQ: exchanges, queues and bindings, over TCP, TLS or WebSocket."""

from ._blocking import Client, Subscription
from ._client import AsyncClient, Queue
from ._message import Delivery, Message, Properties
from ._subscription import AsyncSubscription

__all__ = [
    "AsyncClient",
    "AsyncSubscription",
    "Client",
    "Delivery",
    "Message",
    "Properties",
    "Queue",
    "Subscription",
]
