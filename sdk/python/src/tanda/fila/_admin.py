"""Administrative requests."""

from collections.abc import Callable, Sequence
from datetime import datetime
from functools import partial
from typing import Literal

from .._arguments import Duration
from .._errors import InvalidArgumentError, ProtocolError, ServerError
from . import _wire as wire
from ._router import Router
from ._wire import ErrorCode, Op, Reader, choice, millis, optional, string, u8, u32, u64
lazy from . import _records as records
lazy from ._records import KeyPart, Rebalancing

Backoff = Literal["none", "fixed", "exponential"]
Durability = Literal["committed", "fast"]
MissingOrderingKey = Literal["reject", "unordered"]
Reclassify = Literal["all", "unclassified", "none"]
ScriptFailure = Literal["reject", "park"]

# A repeat of these requests could take effect twice, or fail because the first succeeded.
_NOT_IDEMPOTENT = {
    Op.CREATE_QUEUE,
    Op.DELETE_QUEUE,
    Op.REDRIVE,
    Op.CREATE_API_KEY,
    Op.REVOKE_API_KEY,
}


def _nothing(_: Reader) -> None:
    pass


def _one[T](record: type[T]) -> Callable[[Reader], T]:
    return lambda reply: reply.read(record)


def _many[T](record: type[T]) -> Callable[[Reader], list[T]]:
    return lambda reply: [reply.read(record) for _ in range(reply.u32())]


def _script_change(script: str | None) -> bytes:
    return u8(0 if script is None else 1 if script else 2) + wire.blob(script or "")


class AsyncAdmin:
    """Manages queues, runtime configuration, API keys and the cluster."""

    def __init__(self, router: Router) -> None:
        self._router = router

    async def create_queue(
        self,
        name: str,
        *,
        exist_ok: bool = False,
        on_enqueue: str | None = None,
        on_failure: str | None = None,
        visibility_timeout: Duration | None = None,
        ordering: bool | Sequence[KeyPart] = False,
        when_ordering_key_missing: MissingOrderingKey = "reject",
        dedup_key: Sequence[KeyPart] = (),
        dedup_window: Duration | None = None,
        script_failure: ScriptFailure = "reject",
        park_dead_letter_after: int = 0,
        max_attempts: int | None = None,
        backoff: Backoff | None = None,
        backoff_initial: Duration | None = None,
        backoff_max: Duration | None = None,
        delivery_durability: Durability = "committed",
        reclaim_grace: Duration | None = None,
    ) -> str | None:
        """Create a queue and its dead-letter queue, `NAME.dlq`, and return the queue's ID.

        None selects the broker's default. `ordering` is true to deliver one message at a time, or
        a key to deliver one at a time for each value. `on_enqueue` and `on_failure` are Lua code.
        With `exist_ok`, an existing queue keeps its settings, and the result is None.
        `Management.ensure_queue` takes all settings, and compares them with an existing queue's.
        """
        body = (
            string(name, "name")
            + optional(wire.blob, on_enqueue, "on_enqueue")
            + optional(wire.blob, on_failure, "on_failure")
            + millis("visibility_timeout", visibility_timeout or 0)
            + u8(ordering if isinstance(ordering, bool) else 2)
            + records.encode_key(() if isinstance(ordering, bool) else ordering)
            + choice(MissingOrderingKey, when_ordering_key_missing, "when_ordering_key_missing")
            + records.encode_key(dedup_key)
            + millis("dedup_window", dedup_window or 0)
            + choice(ScriptFailure, script_failure, "script_failure")
            + u32(park_dead_letter_after, "park_dead_letter_after")
            + u32(max_attempts or 0, "max_attempts")
            + choice(Backoff, backoff, "backoff", first=1)
            + millis("backoff_initial", backoff_initial or 0)
            + millis("backoff_max", backoff_max or 0)
            + choice(Durability, delivery_durability, "delivery_durability")
            + millis("reclaim_grace", reclaim_grace or 0)
        )
        try:
            return await self._call(Op.CREATE_QUEUE, name, body, Reader.string)
        except ServerError as error:
            if exist_ok and error.code == ErrorCode.QUEUE_ALREADY_EXISTS:
                return None
            raise

    async def update_queue(
        self,
        name: str,
        *,
        on_enqueue: str | None = None,
        on_failure: str | None = None,
        visibility_timeout: Duration | None = None,
        dedup_window: Duration | None = None,
        max_attempts: int | None = None,
        backoff: Backoff | None = None,
        backoff_initial: Duration | None = None,
        backoff_max: Duration | None = None,
        delivery_durability: Durability | None = None,
        reclaim_grace: Duration | None = None,
        park_dead_letter_after: int | None = None,
    ) -> None:
        """Change the settings that are not None. An empty script removes its hook."""
        body = (
            string(name, "name")
            + _script_change(on_enqueue)
            + _script_change(on_failure)
            + wire.optional_millis("visibility_timeout", visibility_timeout)
            + wire.optional_millis("dedup_window", dedup_window)
            + optional(u32, max_attempts, "max_attempts")
            + optional(partial(choice, Backoff, first=1), backoff, "backoff")
            + wire.optional_millis("backoff_initial", backoff_initial)
            + wire.optional_millis("backoff_max", backoff_max)
            + optional(partial(choice, Durability), delivery_durability, "delivery_durability")
            + wire.optional_millis("reclaim_grace", reclaim_grace)
            + optional(u32, park_dead_letter_after, "park_dead_letter_after")
        )
        await self._call(Op.UPDATE_QUEUE, name, body, _nothing)

    async def delete_queue(self, name: str) -> None:
        """Delete a queue, its dead-letter queue and their messages."""
        await self._call(Op.DELETE_QUEUE, name, string(name, "name"), _nothing)

    async def list_queues(self) -> list[records.QueueInfo]:
        """List the queues that this client may use."""

        def read(reply: Reader) -> list[records.QueueInfo]:
            reply.u32()  # The node count, which `cluster_status` also has.
            return _many(records.QueueInfo)(reply)

        return await self._call(Op.LIST_QUEUES, None, b"", read)

    async def queue_stats(self, name: str) -> records.QueueStats:
        """Return a queue's metrics."""
        return await self._call(Op.GET_STATS, name, string(name, "name"), _one(records.QueueStats))

    async def redrive(
        self, dlq: str, *, count: int | None = None, reclassify: Reclassify = "all"
    ) -> records.RedriveResult:
        """Move `count` messages, or all, from a dead-letter queue back to its queue.

        `reclassify` selects the messages for which the `on_enqueue` script runs again.
        """
        if count == 0:  # The protocol would read 0 as "all".
            raise InvalidArgumentError("count is 0; pass None to redrive all messages")
        body = (
            string(dlq, "dlq")
            + u64(count or 0, "count")
            + choice(Reclassify, reclassify, "reclassify")
        )
        return await self._call(Op.REDRIVE, dlq, body, _one(records.RedriveResult))

    async def set_config(self, key: str, value: str) -> None:
        """Set a value that scripts read with `fila.get`."""
        await self._call(Op.SET_CONFIG, key, string(key, "key") + string(value, "value"), _nothing)

    async def get_config(self, key: str) -> str | None:
        """Return a value, or None if the key is not set."""
        try:
            return await self._call(Op.GET_CONFIG, key, string(key, "key"), Reader.string)
        except ServerError as error:
            if error.code == ErrorCode.INVALID_CONFIG_VALUE:
                return None
            raise

    async def list_config(self, prefix: str = "") -> dict[str, str]:
        """Return the values whose keys start with `prefix`."""

        def read(reply: Reader) -> dict[str, str]:
            return {reply.string(): reply.string() for _ in range(reply.u32())}

        return await self._call(Op.LIST_CONFIG, prefix, string(prefix, "prefix"), read)

    async def create_api_key(
        self, name: str, *, expires_at: datetime | None = None, superadmin: bool = False
    ) -> records.NewApiKey:
        """Create an API key. Unless it is a superadmin, it has no permissions until `set_acl`."""
        body = (
            string(name, "name")
            + millis("expires_at", expires_at.timestamp() if expires_at else 0)
            + u8(superadmin, "superadmin")
        )
        return await self._call(Op.CREATE_API_KEY, name, body, _one(records.NewApiKey))

    async def revoke_api_key(self, key_id: str) -> None:
        """Revoke an API key, which ends its connections."""
        await self._call(Op.REVOKE_API_KEY, None, string(key_id, "key_id"), _nothing)

    async def list_api_keys(self) -> list[records.ApiKey]:
        """List the API keys, without their secrets."""
        return await self._call(Op.LIST_API_KEYS, None, b"", _many(records.ApiKey))

    async def set_acl(self, key_id: str, permissions: Sequence[records.Permission]) -> None:
        """Replace the permissions of an API key."""

        def entry(it: records.Permission) -> bytes:
            return string(it.kind, "a permission's kind") + string(it.pattern, "a pattern")

        entries = wire.array(u32, entry, permissions)
        await self._call(Op.SET_ACL, None, string(key_id, "key_id") + entries, _nothing)

    async def get_acl(self, key_id: str) -> records.Acl:
        """Return the permissions of an API key."""
        return await self._call(Op.GET_ACL, None, string(key_id, "key_id"), _one(records.Acl))

    async def throttle_stats(self, name: str, *, top_buckets: int = 10) -> records.ThrottleStats:
        """Return a throttle's state, with the buckets that have the most waiting messages."""
        body = string(name, "name") + u32(top_buckets, "top_buckets")
        return await self._call(Op.GET_THROTTLE_STATS, name, body, _one(records.ThrottleStats))

    async def throttle_bucket(
        self, name: str, *values: str, shared: bool = False
    ) -> records.Bucket:
        """Return the bucket of a key's `values`, or the `shared` one of messages without them."""
        body = string(name, "name") + u8(shared, "shared")
        body += wire.array(wire.u16, partial(string, name="a value"), values, "values")
        return await self._call(Op.GET_THROTTLE_BUCKET, name, body, _one(records.Bucket))

    async def routes(self, *queues: str) -> list[records.Route]:
        """Return the leaders of the given queues, or of all queues."""
        body = wire.array(u32, partial(string, name="a queue"), queues)
        return await self._call(Op.GET_ROUTES, None, body, _many(records.Route))

    async def cluster_status(self) -> records.ClusterStatus:
        """Return the cluster's members and its rebalancing state."""
        return await self._call(Op.GET_CLUSTER_STATUS, None, b"", _one(records.ClusterStatus))

    async def drain_node(self, node_id: int, *, drain: bool = True) -> None:
        """Move every leadership off a node. With `drain=False`, cancel that."""
        await self._call(
            Op.DRAIN_NODE, node_id, u64(node_id, "node_id") + u8(drain, "drain"), _nothing
        )

    async def move_queue_leader(self, queue: str, node_id: int) -> None:
        """Move a queue's leadership to another member of its group."""
        await self._call(
            Op.MOVE_QUEUE_LEADER, queue, string(queue, "queue") + u64(node_id, "node_id"), _nothing
        )

    async def set_rebalancing(self, mode: Rebalancing, *, pause: Duration = 0) -> None:
        """Enable or disable the rebalancing of leaders, or pause it for `pause` seconds."""
        body = choice(Rebalancing, mode, "mode") + millis("pause", pause)
        await self._call(Op.SET_REBALANCING, mode, body, _nothing)

    async def _call[T](
        self, op: Op, subject: object, body: bytes, read: Callable[[Reader], T]
    ) -> T:
        """Send a request. `subject` appears in errors, so it must never hold a secret."""
        reply = await self._router.call(op, body, idempotent=op not in _NOT_IDEMPOTENT)
        try:
            if code := reply.u8():
                raise wire.server_error(code, f"{op.name} on {subject!r}" if subject else op.name)
            return read(reply)
        except ProtocolError as error:
            raise wire.invalid_reply(error) from None
