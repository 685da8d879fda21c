"""The `fire.*` commands."""

from base64 import b64decode, b64encode

from tanda import firemq


def _from_typed(value):
    match value:
        case list():
            return [_from_typed(item) for item in value]
        case {"int": digits}:
            return int(digits)
        case {"float": number}:
            return float(number)
        case {"bytes": data}:
            return b64decode(data)
        case {"map": pairs}:
            return {_from_typed(key): _from_typed(item) for key, item in pairs}
    return value


def _to_typed(value):
    match value:
        case list():
            return [_to_typed(item) for item in value]
        case int() if not isinstance(value, bool):
            return {"int": str(value)}
        case float():
            return {"float": value}
        case bytes():
            return {"bytes": b64encode(value).decode()}
        case dict():
            return {"map": [[_to_typed(key), _to_typed(item)] for key, item in value.items()]}
        case None | bool() | str():
            return value
    return None  # A MessagePack extension.


def _table(values):
    return {key: _from_typed(value) for key, value in (values or {}).items()}


def _message(key="", body="", props=None, headers=None, **flags):
    properties = firemq.Properties(**props) if props else None
    return firemq.Message(
        key, b64decode(body), properties=properties, headers=_table(headers), **flags
    )


def _delivery_json(delivery):
    return {
        "exchange": delivery.exchange,
        "key": delivery.routing_key,
        "body": b64encode(delivery.body).decode(),
        "redelivered": delivery.redelivered,
        "props": {name: it for name, it in vars(delivery.properties).items() if it is not None},
        "headers": {key: _to_typed(value) for key, value in delivery.headers.items()},
    }


async def connect(context, client, url, heartbeat_s=30, **options):
    await context.connect(firemq, client, url, heartbeat=heartbeat_s, **options)


async def declare_exchange(context, client, args=None, **fields):
    await context.call(client.declare_exchange, arguments=_table(args), **fields)


async def check_exchange(context, client, name):
    await context.call(client.check_exchange, name)


async def delete_exchange(context, client, **fields):
    await context.call(client.delete_exchange, **fields)


async def declare_queue(context, client, args=None, **fields):
    return (await context.call(client.declare_queue, arguments=_table(args), **fields))._asdict()


async def check_queue(context, client, name):
    return (await context.call(client.check_queue, name))._asdict()


async def delete_queue(context, client, **fields):
    return {"messages": await context.call(client.delete_queue, **fields)}


async def purge_queue(context, client, name):
    return {"messages": await context.call(client.purge_queue, name)}


async def bind(context, client, key="", args=None, **fields):
    await context.call(client.bind, routing_key=key, arguments=_table(args), **fields)


async def unbind(context, client, key="", args=None, **fields):
    await context.call(client.unbind, routing_key=key, arguments=_table(args), **fields)


async def publish(context, client, message, confirm=True):
    await context.call(client.publish, _message(**message), confirm=confirm)


async def publish_many(context, client, messages):
    return await context.pipeline(client.submit, [_message(**it) for it in messages], lambda _: {})


async def subscribe(context, client, sub, **fields):
    context.handles[sub] = await context.call(client.subscribe, **fields), _delivery_json


async def get(context, client, queue):
    if (delivery := await context.call(client.get, queue)) is None:
        return {"empty": True}
    return {"delivery": context.number(delivery), **_delivery_json(delivery)}


async def ack(_context, delivery):
    delivery.ack()


async def nack(_context, delivery, requeue=False):
    delivery.nack(requeue=requeue)
