"""Throttles, keys and the results of administrative requests.

A record's fields are in wire order, and their types give the layout: `Annotated` names the method
that reads a value or a sequence's length, and a `Literal` is a byte that holds a position. A value
that this version does not know is decoded as "unknown".
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Annotated, Literal

from .._arguments import Duration, to_seconds
from . import _wire as wire
from ._wire import Reader

U32 = Annotated[int, Reader.u32]
U64 = Annotated[int, Reader.u64]
Time = Annotated[datetime | None, Reader.time]

KeyKind = Literal[
    "header", "fairness_key", "attribute", "idempotency_key", "payload_hash", "headers_hash"
]
MissingKey = Literal["shared", "unthrottled"]
Rebalancing = Literal["enabled", "paused", "disabled"]


@dataclass(frozen=True)
class KeyPart:
    """A message property that is part of an ordering, throttle or deduplication key."""

    kind: KeyKind
    name: str = ""
    """The name of the header or attribute."""


@dataclass(frozen=True, init=False)
class Limit:
    """At most `max_deliveries` in any `per` seconds."""

    max_deliveries: U64
    per: Annotated[float, Reader.seconds]

    def __init__(self, max_deliveries: int, per: Duration) -> None:
        vars(self).update(max_deliveries=max_deliveries, per=to_seconds("per", per))


@dataclass(frozen=True)
class Throttle:
    """Limits that all subscriptions with this throttle's name share, for each value of `key`."""

    name: str
    limits: Annotated[Sequence[Limit], Reader.u16]
    key: Annotated[Sequence[KeyPart], Reader.u16] = ()
    when_key_missing: MissingKey = "shared"


@dataclass(frozen=True)
class ActiveThrottle(Throttle):
    """A throttle with the limits of all subscriptions that declare it."""

    declaring_subscribers: U32 = 0


@dataclass(frozen=True)
class Bucket:
    """A throttle's state for one value of its key."""

    shared: bool
    """Whether this bucket holds the messages that lack the key."""
    values: Annotated[Sequence[str], Reader.u16]
    counted: Annotated[Sequence[U64], Reader.u16]
    """The deliveries in the window of each limit."""
    waiting: U64
    next_room_at: Time


@dataclass(frozen=True)
class ThrottleStats:
    """A throttle's state across queues. `buckets` has those with the most waiting messages."""

    throttle: ActiveThrottle
    queues: Annotated[Sequence[str], Reader.u32]
    active_buckets: U64
    buckets_at_limit: U64
    waiting: U64
    buckets: Annotated[Sequence[Bucket], Reader.u32]


@dataclass(frozen=True)
class FairnessKeyStats:
    """The scheduler's state for one fairness key."""

    key: str
    pending: U64
    deficit: Annotated[int, Reader.i64]
    weight: U32


@dataclass(frozen=True)
class QueueStats:
    """A queue's metrics. `depth` counts the pending messages, and `in_flight` the leased ones."""

    depth: U64
    in_flight: U64
    delayed: U64
    unclassified: U64
    oldest_unclassified_at: Time
    throttled: U64
    active_fairness_keys: U64
    active_consumers: U32
    quantum: U32
    leader_node_id: U64
    replication_count: U32
    fairness_keys: Annotated[Sequence[FairnessKeyStats], Reader.u32]
    throttles: Annotated[Sequence[ActiveThrottle], Reader.u32]


@dataclass(frozen=True)
class QueueInfo:
    """An entry of the list of queues."""

    name: str
    depth: U64
    in_flight: U64
    active_consumers: U32
    leader_node_id: U64


@dataclass(frozen=True)
class RedriveResult:
    """How many messages a redrive moved, and how many stayed in the dead-letter queue."""

    redriven: U64
    left_unclassified: U64
    rejected_by_script: U64


@dataclass(frozen=True)
class NewApiKey:
    """A new API key. The broker shows the secret, `key`, only once."""

    key_id: str
    key: str = field(repr=False)
    superadmin: bool


@dataclass(frozen=True)
class ApiKey:
    """An entry of the list of API keys."""

    key_id: str
    name: str
    created_at: Time
    expires_at: Time
    superadmin: bool


@dataclass(frozen=True)
class Permission:
    """A right to the queues whose names match the glob `pattern`."""

    kind: Annotated[Literal["produce", "consume", "admin"], Reader.string]
    pattern: str


@dataclass(frozen=True)
class Acl:
    """The permissions of an API key."""

    key_id: str
    superadmin: bool
    permissions: Annotated[Sequence[Permission], Reader.u32]


@dataclass(frozen=True)
class Shard:
    """The leader of one part of a sharded queue."""

    index: U32
    leader_node_id: U64
    leader_addr: str


@dataclass(frozen=True)
class Route:
    """A queue's leader. The address is empty if the node does not know it."""

    queue: str
    leader_node_id: U64
    leader_addr: str
    shards: Annotated[Sequence[Shard], Reader.u32]


@dataclass(frozen=True)
class Node:
    """A member of the cluster."""

    node_id: U64
    addr: str
    state: Literal["up", "unreachable", "draining"]
    queue_leaderships: U32


@dataclass(frozen=True)
class ClusterStatus:
    """The cluster's members and its rebalancing state."""

    meta_leader_node_id: U64
    rebalancing: Rebalancing
    pause_ends_at: Time
    nodes: Annotated[Sequence[Node], Reader.u32]


def encode_key(key: Sequence[KeyPart]) -> bytes:
    def part(it: KeyPart) -> bytes:
        kind = wire.choice(KeyKind, it.kind, "a key part's kind")
        return kind + wire.string(it.name, "a key part's name")

    return wire.array(wire.u16, part, key, "a key")


def encode_throttle(throttle: Throttle) -> bytes:
    def limit(it: Limit) -> bytes:
        return wire.u64(it.max_deliveries, "max_deliveries") + wire.millis("per", it.per)

    return (
        wire.string(throttle.name, "a throttle's name")
        + wire.array(wire.u16, limit, throttle.limits, "limits")
        + encode_key(throttle.key)
        + wire.choice(MissingKey, throttle.when_key_missing, "when_key_missing")
    )
