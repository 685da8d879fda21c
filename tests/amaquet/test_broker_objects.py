"""Keys that are the broker's queues and exchanges, and how their names are resolved."""

import pika
import pytest

from broker import ADMIN_KEY, AUTHENTICATION, NATIVE
from checks import HOUR_MS, ONE, TEXT, A, B, check, fails, having, now_ms, until
from client import Failure, Key, Value
from operations import BROKER_QUEUES, BROKER_TYPES, OPERATIONS

broker_types = pytest.mark.parametrize("type", BROKER_TYPES)
TEXT_A = {"type": "text", "data": "a"}


@broker_types
def test_they_cannot_expire(client, name, type):
    for expiry in ({"ttl_ms": HOUR_MS}, {"expires_at_unix_nano": 4 * 10**18}):
        with fails("ERROR"):
            client.create(name, type, **expiry)
    assert client.call("EXISTS", key=name) is False
    key = client.create(name, type, ttl_ms=0)
    with fails("ERROR"):
        key.call("EXPIRE", ttl_ms=HOUR_MS)
    assert key.call("TTL") == -1 and key.call("PERSIST") is True


@pytest.mark.parametrize("type", BROKER_QUEUES)
def test_tenants_do_not_share_the_idempotency_keys_of_a_queue(broker, client, name, type):
    client.create(name, type)
    settings = broker.api("GET", f"queues/{name}/settings")["settings"]
    assert settings["dedup-key"]["value"] is None


@broker_types
def test_operations_leave_the_version(new, type):
    key = new(type)
    version = key.version()
    for operation, args in OPERATIONS[type].items():
        key.op(operation, **args)
    assert key.call("GET") == having(type=type, version=version) and version >= 1


@broker_types
def test_nx_and_xx(client, name, type):
    with fails("NOT_FOUND"):
        client.create(name, type, xx=True)
    client.create(name, type, nx=True)
    with fails("EXISTS"):
        client.create(name, type, nx=True)
    client.create(name, type, xx=True)


@broker_types
def test_their_type_cannot_change_until_del(client, new, type):
    key = new(type)
    for command in ("SET", "CAS"):
        with fails("EXISTS"):
            key.call(command, expected_version=key.version(), **vars(A))
    for other in {"list", *BROKER_TYPES} - {type}:
        with fails("EXISTS"):
            client.create(key.name, other)
    assert key.call("TYPE") == type
    assert client.call("DEL", keys=[key.name]) == 1
    assert client.call("KEYS", prefix=key.name) == []
    assert client.set(key.name, A, nx=True).value() == "a"


@broker_types
def test_create_replaces_an_ordinary_key(client, name, type):
    client.set(name, A)
    assert client.create(name, type).call("TYPE") == type


@broker_types
def test_their_names_have_at_most_255_bytes(client, name, type):
    assert client.create(name.ljust(255, "k"), type).call("TYPE") == type
    with fails("ERROR"):
        client.create(name.ljust(256, "k"), type)
    assert client.call("EXISTS", key=name.ljust(256, "k")) is False


@pytest.mark.parametrize("type", BROKER_QUEUES)
def test_create_keeps_the_messages_and_del_deletes_the_queue(client, new, family, type):
    queue = new(type)
    empty = queue.value()
    queue.op("ENQUEUE", id="m", value=A, available_at_ms=1)
    filled = queue.value()
    assert client.create(queue.name, type).value() == filled != empty
    client.call("DEL", keys=[queue.name])
    for deleted in (queue.name, f"{queue.name}.dlq"):
        with fails("NOT_FOUND"):
            family.call("queue.stats", queue=deleted)
    assert client.create(queue.name, type).value() == empty


def test_a_name_resolves_to_a_key_then_a_queue_then_an_exchange(client, family, amqp, name):
    amqp.exchange_declare(name, "topic")
    family.call("queue.create", queue=name)
    family.call("counter.add", key=name)
    for type in ("atomic_counter", "reliable_queue", "pubsub"):
        assert client.call("TYPE", key=name) == type
        assert client.call("DEL", keys=[name]) == 1
    assert client.call("EXISTS", key=name) is False


@pytest.mark.parametrize("type", ["reliable_queue", "pubsub"])
def test_keys_and_scan_list_them_once_create_has_declared_them(client, family, name, type):
    if type == "pubsub":
        family.call("pubsub.publish", key=name, channel="c", payload=1)
    else:
        family.call("queue.create", queue=name)
    assert client.call("EXISTS", key=name) is True
    assert client.call("KEYS", prefix=name) == []
    with fails("EXISTS"):
        client.set(name, A)
    client.create(name, type)
    assert client.call("KEYS", prefix=name) == [name]
    assert client.scan(prefix=name) == [name]


@broker_types
def test_another_protocol_can_delete_them(client, new, amqp, type):
    key = new(type)
    (amqp.exchange_delete if type == "pubsub" else amqp.queue_delete)(key.name)
    assert key.call("EXISTS") is False
    assert client.call("KEYS", prefix=key.name) == []
    assert client.set(key.name, A, nx=True).value() == "a"


def test_a_queue_of_the_family_dialect_has_the_brokers_message_ids(client, family, name):
    family.call("queue.create", queue=name)
    messages = [{"payload": TEXT_A}, {"payload": 1}]
    first, second = family.call("queue.push", queue=name, messages=messages)["messages"]
    queue = Key(client, name)
    check(
        queue,
        ("CLAIM", {}, having(id=first["id"], value=A, attempts=1)),
        ("CLAIM", {}, having(id=second["id"], value=Value("json", 1))),
        ("ACK", {"id": first["id"]}, True),
    )
    results = family.call("queue.ack", queue=name, ids=[second["id"]])["results"]
    assert results == [{"id": second["id"], "ok": True}]
    assert queue.op("STATS") == {"ready": 0, "pending": 0, "dead": 0}


def test_the_family_dialect_takes_from_a_reliable_queue(new, family):
    queue = new("reliable_queue")
    queue.op("ENQUEUE", id="m", value=A)
    queue.op("ENQUEUE", id="n", value=ONE)
    popped = family.call("queue.pop", queue=queue.name, max=2)["messages"]
    assert [it["payload"] for it in popped] == [TEXT_A, {"type": "json", "data": 1}]
    assert queue.op("STATS") == {"ready": 0, "pending": 2, "dead": 0}
    family.call("queue.nack", queue=queue.name, ids=[popped[1]["id"]])
    assert queue.op("CLAIM") == having(id="n", value=ONE, attempts=2)


def test_the_dead_are_in_the_dead_letter_queue(new, family):
    queue = new("reliable_queue", max_attempts=1)
    queue.op("ENQUEUE", id="m", value=A)
    queue.op("NACK", id=queue.op("CLAIM")["id"])
    dlq = f"{queue.name}.dlq"
    dead = until(lambda: family.call("queue.peek", queue=dlq)["messages"], "the message is dead")
    assert dead == [having(payload=TEXT_A)]
    family.call("queue.redrive", queue=dlq)
    check(queue, ("CLAIM", {}, having(id="m", value=A)), ("STATS", {}, having(dead=0)))


def test_a_delayed_queue_delays_for_every_protocol(new, family):
    queue = new("delayed_queue")
    queue.op("ENQUEUE", id="later", value=B, available_at_ms=now_ms() + HOUR_MS)
    queue.op("ENQUEUE", id="due", value=A, available_at_ms=1)
    assert family.call("queue.stats", queue=queue.name) == having(depth=2, delayed=1)
    assert family.call("queue.pop", queue=queue.name, max=2)["messages"] == [having(payload=TEXT_A)]
    family.call("queue.push", queue=queue.name, messages=[{"payload": TEXT_A}])
    assert queue.op("POP_READY") == having(id=TEXT, value=A)


@pytest.mark.parametrize("type", BROKER_QUEUES)
def test_get_lists_at_most_1000_messages(new, family, type):
    queue = new(type)
    family.call("queue.push", queue=queue.name, messages=[{"payload": 1}] * 1001)
    if type == "delayed_queue":
        assert (len(queue.value()), queue.op("LEN")) == (1000, 1001)
    else:
        assert (len(queue.value()["ready"]), queue.op("STATS")["ready"]) == (1000, 1001)


@pytest.mark.parametrize(
    ("value", "content_type", "body", "type"),
    [
        (A, "text/plain; charset=utf-8", b"a", "utf8_string"),
        (Value("binary_string", "AP8="), "application/octet-stream", b"\0\xff", "binary_string"),
        (ONE, "application/json", b"1", "json"),
    ],
)
def test_amqp_consumes_from_and_publishes_to_a_reliable_queue(
    new, amqp, value, content_type, body, type
):
    queue = new("reliable_queue")
    queue.op("ENQUEUE", id="m", value=value)
    _, properties, received = amqp.basic_get(queue.name, auto_ack=True)
    assert (properties.content_type, received) == (content_type, body)
    amqp.basic_publish("", queue.name, body, pika.BasicProperties(content_type))
    claimed = queue.op("CLAIM")
    assert claimed == having(id=TEXT, value=Value(type, value.value))
    assert queue.op("ACK", id=claimed["id"]) is True


def test_an_amqp_queue_is_a_reliable_queue(client, amqp, name):
    amqp.queue_declare(name, durable=True)
    amqp.basic_publish("", name, b"\0\xff")
    queue = Key(client, name)
    assert queue.call("TYPE") == "reliable_queue"
    assert queue.op("STATS") == {"ready": 1, "pending": 0, "dead": 0}
    with fails("EXISTS"):
        client.create(name, "delayed_queue")
    client.create(name, "reliable_queue")
    assert queue.op("CLAIM") == having(value=Value("binary_string", "AP8="))


@pytest.mark.parametrize("type", BROKER_TYPES)
def test_one_of_two_concurrent_writes_with_nx_succeeds(client, name, type):
    started = {
        type: client.start("CREATE", key=name, type=type, nx=True),
        A.type: client.start("SET", key=name, **vars(A), nx=True),
    }
    winners = []
    for written, request_id in started.items():
        try:
            client.result(request_id)
            winners.append(written)
        except Failure as failure:
            assert failure.code == "EXISTS"
    assert winners == [client.call("TYPE", key=name)]


@broker_types
def test_one_of_many_concurrent_creations_with_nx_succeeds(client, name, type):
    first, *others = [client.start("CREATE", key=name, type=type, nx=True) for _ in range(5)]
    assert client.result(first) is True
    for request_id in others:
        with fails("EXISTS"):
            client.result(request_id)


def test_deleting_an_exchange_keeps_the_type_of_a_queue_with_its_name(start_broker):
    broker = start_broker(NATIVE, AUTHENTICATION)
    login = pika.PlainCredentials("any", ADMIN_KEY)
    parameters = pika.ConnectionParameters("127.0.0.1", broker.ports["amqp"], credentials=login)
    with broker.connect() as client, pika.BlockingConnection(parameters) as connection:
        # Queues and exchanges are numbered separately, so one of the exchanges has the queue's ID.
        queue = [client.create(f"q{number}", "delayed_queue") for number in range(20)][-1]
        channel = connection.channel()
        for _ in range(80):
            channel.exchange_declare(queue.name, "fanout")
            channel.exchange_delete(queue.name)
        assert queue.call("TYPE") == "delayed_queue"
