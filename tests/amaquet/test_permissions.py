"""The grants that commands and operations need."""

import functools
import itertools

import pytest

from checks import HOUR_MS, TEXT, A, any_order, fails, having, until
from operations import BROKER_QUEUES, OPERATIONS, READS, WITH_OPERATIONS

KINDS = ("consume", "produce", "admin")
TAKES = {"CLAIM", "POP_READY", "ACK", "NACK"}
READ_COMMANDS = ["GET", "EXISTS", "TYPE", "TTL", "MEMORY", "BLOB_READ"]


@pytest.fixture(scope="module")
def secret_for(broker):
    return functools.cache(lambda *grants: broker.create_api_key(*grants)["key"])


@pytest.fixture
def granted(connect, secret_for):
    """A connection that has these kinds of grants on all names."""
    return functools.cache(lambda *kinds: connect(secret_for(*(f"{it}:*" for it in kinds))))


def all_but(kind):
    return [it for it in KINDS if it != kind]


@pytest.mark.parametrize("type", WITH_OPERATIONS)
def test_an_operation_needs_one_kind_of_grant(new, granted, type):
    key = new(type)
    for operation, args in OPERATIONS[type].items():
        consumes = operation in READS or (type in BROKER_QUEUES and operation in TAKES)
        kind = "consume" if consumes else "produce"
        with fails("FORBIDDEN"):
            key.through(granted(*all_but(kind))).op(operation.lower(), **args)
        key.through(granted(kind)).op(operation.lower(), **args)


@pytest.mark.parametrize(
    ("existing", "command", "args", "kinds"),
    [
        *(("binary_string", command, {}, "consume") for command in READ_COMMANDS),
        ("reliable_queue", "GET", {}, "consume"),
        (None, "SET", vars(A), "produce"),
        (None, "CREATE", {"type": "list"}, "produce"),
        (None, "CREATE", {"type": "pubsub"}, "produce"),
        (None, "BLOB_BEGIN", {"total_size": 1}, "produce"),
        ("integer", "SET", vars(A), "produce"),
        ("integer", "CAS", vars(A), "produce"),
        ("list", "CREATE", {"type": "list"}, "produce"),
        ("list", "SET", vars(A), "produce admin"),
        ("list", "CAS", vars(A), "produce admin"),
        ("list", "CREATE", {"type": "set"}, "produce admin"),
        ("stream", "CREATE", {"type": "event_log"}, "produce admin"),
        *((None, "CREATE", {"type": type}, "produce admin") for type in BROKER_QUEUES),
        *((type, "DEL", {}, "produce admin") for type in ("list", "reliable_queue", "pubsub")),
        ("list", "EXPIRE", {"ttl_ms": HOUR_MS}, "produce admin"),
        ("list", "PERSIST", {}, "produce admin"),
    ],
)
def test_the_grants_of_a_command(new, name, granted, existing, command, args, kinds):
    if existing:
        key = new(existing)
        name, args = key.name, {**args, "expected_version": key.version()}
    for kind in kinds.split():
        with fails("FORBIDDEN"):
            granted(*all_but(kind)).call(command, key=name, keys=[name], **args)
    assert granted(*kinds.split()).call(command, key=name, keys=[name], **args)


def test_a_commit_that_replaces_another_kind_needs_admin(new, granted):
    key, producer = new("list"), granted("produce")
    with fails("FORBIDDEN"):
        upload = {"upload_id": producer.call("BLOB_BEGIN", key=key.name, total_size=1)["upload_id"]}
        producer.call("BLOB_CHUNK", **upload, offset=0, data="YQ==")
        producer.call("BLOB_COMMIT", **upload)
    assert key.call("TYPE") == "list"


def test_subscribe_needs_consume(new, granted):
    bus = new("pubsub")
    with fails("FORBIDDEN"):
        granted("produce", "admin").subscribe(bus.name, "c")
    granted("consume").subscribe(bus.name, "c")
    assert bus.value() == {"c": 1}


def test_an_auditor_reads_the_state_of_the_server(connect, granted, secret_for):
    auditor = granted("consume")
    assert auditor.call("PING") == "PONG"
    assert len(auditor.call("TYPES")) == auditor.call("INFO")["types"]
    with fails("FORBIDDEN"):
        connect(secret_for("consume:one")).call("INFO")


def test_grants_cover_only_matching_names(client, connect, secret_for, name):
    own, foreign = client.set(f"{name}.own", A), client.set(f"{name}.foreign", A)
    limited = connect(secret_for(*(f"{kind}:{name}.o*" for kind in KINDS)))
    assert own.through(limited).value() == "a"
    # The error must not reveal whether a key exists.
    for other, command in itertools.product([foreign.name, name], [*READ_COMMANDS, "SET", "OP"]):
        with fails("FORBIDDEN"):
            limited.call(command, key=other, operation="LEN", **vars(A))
    with fails("FORBIDDEN"):
        limited.call("DEL", keys=[own.name, foreign.name])
    assert foreign.value() == "a"


def test_get_lists_dead_letters_only_with_a_grant_on_their_queue(connect, new, secret_for):
    queue = new("reliable_queue", max_attempts=1)
    queue.op("ENQUEUE", id="m", value=A)
    queue.op("CLAIM")
    queue.op("NACK", id="m")
    until(lambda: queue.op("STATS")["dead"], "the message is dead")
    for pattern, dead in [(queue.name, []), (f"{queue.name}*", [having(value=A)])]:
        assert queue.through(connect(secret_for(f"consume:{pattern}"))).value()["dead"] == dead


def test_keys_and_scan_list_only_readable_names(client, connect, secret_for, name):
    for owner, type in itertools.product(["own", "foreign"], ["list", "reliable_queue", "pubsub"]):
        client.create(f"{name}.{owner}.{type}", type)
    readable = any_order(*(f"{name}.own.{it}" for it in ["list", "reliable_queue", "pubsub"]))
    limited = connect(secret_for(f"consume:{name}.own.*", "produce:*", "admin:*"))
    assert limited.call("KEYS") == readable
    assert limited.scan() == readable


def test_a_batch_checks_each_request(new, granted):
    key = new("integer", value=5)
    requests = [{"command": it, "args": {"key": key.name, **vars(A)}} for it in ("SET", "GET")]
    results = granted("consume").call("BATCH", requests=requests, continue_on_error=True)
    assert results == [{"ok": False, "error": TEXT}, {"ok": True, "result": having(value=5)}]


def test_a_change_of_grants_applies_to_an_open_connection(broker, connect, new):
    created = broker.create_api_key("consume:*")
    key = new("integer", value=5).through(connect(created["key"]))
    assert key.value() == 5
    broker.set_grants(created["key_id"], "produce:*")
    with fails("FORBIDDEN"):
        key.value()
    assert key.op("ADD", delta=1) == 6
