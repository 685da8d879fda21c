"""The `admin.*` commands."""

from dataclasses import is_dataclass
from datetime import UTC, datetime

from tanda import fila

from .context import in_seconds, unix_ms
from .fila_ops import key_parts


def _json(value):
    if isinstance(value, list):
        return [_json(item) for item in value]
    if is_dataclass(value):
        return dict(_field(name, item) for name, item in vars(value).items())
    return value


def _field(name, value):
    if name.endswith("_at"):
        return f"{name}_ms", unix_ms(value)
    if name.endswith("node_id"):
        return name, str(value)
    if name == "per":
        return "window_ms", round(value * 1000)
    return "summary" if name == "throttle" else name, _json(value)


def _command(method, result=None):
    """Return a command whose arguments have the SDK's names."""

    async def run(context, client, **fields):
        value = _json(await context.call(getattr(client.admin, method), **in_seconds(fields)))
        return {result: value} if result else value

    return run


update_queue = _command("update_queue")
delete_queue = _command("delete_queue")
list_queues = _command("list_queues", "queues")
queue_stats = _command("queue_stats")
set_config = _command("set_config")
get_config = _command("get_config", "value")
list_config = _command("list_config", "entries")
revoke_api_key = _command("revoke_api_key")
list_api_keys = _command("list_api_keys", "keys")
get_acl = _command("get_acl")
throttle_stats = _command("throttle_stats")
cluster_status = _command("cluster_status")
set_rebalancing = _command("set_rebalancing")


async def create_queue(context, client, ordering="none", ordering_key=(), dedup_key=(), **fields):
    queue_id = await context.call(
        client.admin.create_queue,
        ordering=key_parts(ordering_key) if ordering == "key" else ordering == "queue",
        dedup_key=key_parts(dedup_key),
        **in_seconds(fields),
    )
    return {"queue_id": queue_id}


async def redrive(context, client, name, count=0, **fields):
    return _json(await context.call(client.admin.redrive, name, count=count or None, **fields))


async def create_api_key(context, client, expires_at_ms=0, **fields):
    expires_at = datetime.fromtimestamp(expires_at_ms / 1000, UTC) if expires_at_ms else None
    return _json(await context.call(client.admin.create_api_key, expires_at=expires_at, **fields))


async def set_acl(context, client, key_id, permissions):
    await context.call(client.admin.set_acl, key_id, [fila.Permission(**it) for it in permissions])


async def throttle_bucket(context, client, name, values=(), shared=False):
    return _json(await context.call(client.admin.throttle_bucket, name, *values, shared=shared))


async def routes(context, client, queues=()):
    return {"routes": _json(await context.call(client.admin.routes, *queues))}


async def drain_node(context, client, node_id, drain=False):
    await context.call(client.admin.drain_node, int(node_id), drain=drain)


async def move_queue_leader(context, client, name, node_id):
    await context.call(client.admin.move_queue_leader, name, int(node_id))
