"""The same keys through the published dialect and the `family.verb` dialect."""

import pytest

from checks import (
    ABOUT_AN_HOUR,
    HOUR_MS,
    ONE,
    A,
    B,
    C,
    any_order,
    assert_waiting,
    check,
    fails,
    having,
    shows,
)
from client import AUTH, HELLO, SUBSCRIBE, Failure, Key, Value
from operations import BROKER_TYPES, OPERATIONS, SCALARS

LISTS = [
    "list",
    "deque",
    "array",
    "ring_buffer",
    "tuple",
    "fifo_queue",
    "lifo_stack",
    "blocking_queue",
]
KINDS = {
    **{type: type for type in OPERATIONS if type not in BROKER_TYPES},
    **dict.fromkeys(SCALARS, "value"),
    **dict.fromkeys(LISTS, "list"),
    "atomic_counter": "counter",
    "hashmap": "map",
    "sorted_set": "ranking",
    "lease": "lock",
}
FAMILY_READS = {
    "value": "value.get",
    "counter": "counter.get",
    "map": "map.length",
    "list": "list.length",
    "set": "set.length",
    "ranking": "ranking.length",
}
JSON_ONE = Value("json", 1)
MINE = {"owner": "me", "token": "mine", "ttl_ms": HOUR_MS}


def text(data):
    return {"type": "text", "data": data}


def test_the_family_listener_keeps_its_dialect(broker, family, name):
    hello = family.request(HELLO, nonce="A" * 43 + "=")
    assert family.last_header.opcode == HELLO
    assert hello["max_payload"] == 16 * 1024 * 1024 and "identity_public_key" not in hello
    assert family.request(SUBSCRIBE, key=name, channel="c") == {"key": name, "channel": "c"}
    with fails("UNKNOWN_COMMAND"):
        family.call("PING")
    with fails("BAD_REQUEST"):
        family.call("key.exists", key="k" * 1025)
    reply = family.request(AUTH, api_key=broker.create_api_key()["key"])
    assert reply.keys() == {"key_id", "name", "superadmin"}


@pytest.mark.parametrize(("type", "kind"), KINDS.items())
def test_key_commands_work_on_every_type(client, new, family, name, type, kind):
    key = new(type)
    assert family.call("key.kind", key=key.name) == {"kind": kind}
    for other in FAMILY_READS.keys() - {kind}:
        with fails("WRONG_TYPE"):
            family.call(FAMILY_READS[other], key=key.name)
    if kind != "lock":
        before = key.value()
        family.call("key.rename", key=key.name, to=name)
        key = Key(client, name)
        family.call("key.expire", key=name, ttl_ms=HOUR_MS)
        assert key.call("GET") == having(type=type, value=before)
        assert key.call("TTL") == ABOUT_AN_HOUR
    assert family.call("key.delete", key=key.name) == {"deleted": True}
    assert key.call("EXISTS") is False


def test_key_scan_and_key_ttl_see_a_published_type(client, family, name):
    client.create(name, "stream", ttl_ms=HOUR_MS)
    page = family.call("key.scan", glob=name)
    while not page["keys"] and page["cursor"]:
        page = family.call("key.scan", glob=name, cursor=page["cursor"])
    assert page["keys"] == [name]
    assert family.call("key.ttl", key=name) == {"ttl_ms": ABOUT_AN_HOUR}


@pytest.mark.parametrize("type", SCALARS)
def test_a_value_is_text_bytes_or_json_in_its_get_form(new, family, type):
    payload_type = {"utf8_string": "text", "binary_string": "bytes"}.get(type, "json")
    payload = {"type": payload_type, "data": SCALARS[type]}
    key, items = new(type), new("list")
    assert family.call("value.get", key=key.name) == {"value": payload, "version": key.version()}
    items.op("PUSH_BACK", value=Value(type, SCALARS[type]))
    assert family.call("list.pop", key=items.name) == {"value": payload}


@pytest.mark.parametrize(
    ("command", "args", "type", "value"),
    [
        ("value.set", {"value": text("a")}, "utf8_string", "a"),
        ("value.set", {"value": {"type": "bytes", "data": "AP8="}}, "binary_string", "AP8="),
        ("value.set", {"value": 5}, "json", 5),
        ("counter.add", {"by": 5}, "atomic_counter", 5),
        ("map.set", {"field": "f", "value": 1}, "hashmap", {"f": JSON_ONE}),
        ("list.push", {"values": [text("a"), 1]}, "list", [A, JSON_ONE]),
        ("set.add", {"members": ["a", "b"]}, "set", any_order(A, B)),
        ("ranking.add", {"member": "a", "score": 2}, "sorted_set", [{"member": A, "score": 2}]),
        ("lock.acquire", {"ttl_ms": HOUR_MS}, "lock", having()),
    ],
)
def test_the_type_of_a_key_that_a_family_command_created(
    client, family, name, command, args, type, value
):
    family.call(command, key=name, **args)
    assert client.call("GET", key=name) == having(type=type, value=value)
    assert client.call("KEYS", prefix=name) == [name]


def test_both_dialects_compare_the_same_versions(new, family):
    key = new("integer")
    version = family.call("value.set", key=key.name, value="x", if_version=key.version())["version"]
    assert key.call("GET") == having(type="json", value="x", version=version)
    key.call("CAS", expected_version=version, **vars(A))
    with fails("CONFLICT"):
        family.call("value.set", key=key.name, value=1, if_version=version)


def test_a_family_write_raises_the_version_of_a_collection(new, family):
    key = new("list")
    version = key.version()
    family.call("list.push", key=key.name, values=[1])
    with fails("CONFLICT"):
        key.call("CAS", expected_version=version, **vars(A))


def test_a_counter_wraps_only_in_the_published_dialect(new, family):
    key = new("atomic_counter", initial=2**63 - 2)
    assert family.call("counter.add", key=key.name) == {"value": 2**63 - 1}
    with fails("CONFLICT"):
        family.call("counter.add", key=key.name)
    key.op("ADD", delta=1)
    assert family.call("counter.get", key=key.name) == {"value": -(2**63)}


def test_map(new, family):
    key = new("hashmap")
    key.op("SET", field="f", value=A)
    key.op("SET", field="n", value=ONE)
    fields = {"f": text("a"), "n": {"type": "json", "data": 1}}
    assert family.call("map.all", key=key.name) == {"fields": fields}
    assert family.call("map.add", key=key.name, field="n") == {"value": 2}
    assert key.op("GET", field="n")["value"] == 2


def test_members_of_the_family_dialect_are_strings(new, family):
    key = new("set")
    key.op("ADD", value=A)
    assert family.call("set.add", key=key.name, members=["a", "b"]) == {"added": 1}
    assert family.call("set.members", key=key.name) == {"members": ["a", "b"]}
    key.op("ADD", value=ONE)
    assert family.call("set.contains", key=key.name, member="1") == {"contains": False}
    assert family.call("set.length", key=key.name) == {"length": 3}
    check(key, ("CONTAINS", {"value": B}, True), shows(any_order(A, B, ONE)))


def test_ranking(new, family):
    key = new("sorted_set")
    key.op("ADD", member=A, score=2)
    family.call("ranking.add", key=key.name, member="b", score=1)
    assert family.call("ranking.rank", key=key.name, member="a") == {"rank": 1}
    assert key.op("SCORE", member=B) == 1


@pytest.mark.parametrize("type", [it for it in LISTS if it != "tuple"])
def test_every_list_type_has_its_oldest_item_at_the_front(new, family, type):
    key = new(type)
    add = next(it for it in ("PUSH_BACK", "APPEND", "PUSH", "ENQUEUE") if it in OPERATIONS[type])
    key.op(add, value=A)
    assert family.call("list.push", key=key.name, values=[text("b")]) == {"length": 2}
    key.op(add, value=C)
    values = family.call("list.range", key=key.name, start=0, stop=-1)["values"]
    assert values == [text("a"), text("b"), text("c")]
    assert key.call("TYPE") == type


@pytest.mark.parametrize("declared", [True, False])
@pytest.mark.parametrize("dialect", ["published", "family"])
@pytest.mark.parametrize(
    ("type", "add", "remove", "operation"),
    [
        ("list", "list.push", "list.pop", "POP_FRONT"),
        ("hashmap", "map.set", "map.remove", "DELETE"),
        ("set", "set.add", "set.remove", "REMOVE"),
        ("sorted_set", "ranking.add", "ranking.remove", "REMOVE"),
    ],
)
def test_only_a_declared_key_survives_being_emptied(
    client, family, name, declared, dialect, type, add, remove, operation
):
    key = client.create(name, type) if declared else Key(client, name)
    args = {"values": [1], "field": "f", "value": 1, "members": ["a"], "member": "a", "score": 1}
    family.call(add, key=name, **args)
    if dialect == "family":
        family.call(remove, key=name, **args)
    else:
        assert key.op(operation, field="f", value=A, member=A)
    assert key.call("EXISTS") is declared
    assert family.call("key.exists", key=name) == {"exists": declared}


@pytest.mark.parametrize(
    ("type", "options", "command"),
    [
        *(("tuple", {"values": [A, B]}, it) for it in ("list.push", "list.pop", "list.trim")),
        ("array", {"typed": True, "element_type": "utf8_string"}, "list.push"),
        ("blocking_queue", {}, "list.push"),
    ],
)
def test_a_family_write_cannot_break_a_declared_constraint(new, family, type, options, command):
    key = new(type, **options)
    if type == "blocking_queue":
        key.op("CLOSE")
    before = key.value()
    with fails("WRONG_TYPE"):
        family.call(command, key=key.name, values=[text("a"), 1], start=0, stop=0)
    assert key.value() == before


def test_a_family_write_cannot_overfill_a_ring_buffer(new, family):
    key = new("ring_buffer", capacity=2)
    try:
        family.call("list.push", key=key.name, values=[text(it) for it in "abc"])
    except Failure as failure:
        assert failure.code == "WRONG_TYPE" and key.value() == []
    else:
        assert key.value() == [B, C]


def test_a_push_wakes_a_waiter_of_the_other_dialect(client, new, family):
    queue = new("blocking_queue")
    waiter = queue.start("DEQUEUE")
    assert_waiting(client, waiter)
    family.call("list.push", key=queue.name, values=[text("a")])
    assert client.result(waiter) == A
    waiter = family.start("list.pop", key=queue.name, wait_ms=20_000)
    family.call("list.length", key=queue.name)
    queue.op("ENQUEUE", value=B)
    assert family.result(waiter) == {"value": text("b")}


@pytest.mark.parametrize(
    ("type", "acquire", "release"),
    [("lease", "ACQUIRE", "RELEASE"), ("lock", "TRY_LOCK", "UNLOCK")],
)
def test_a_lock_excludes_the_other_dialect(new, family, type, acquire, release):
    key = new(type)
    lock = {"key": key.name, "ttl_ms": HOUR_MS}
    first = family.call("lock.acquire", **lock)["token"]
    check(key, (acquire, MINE, False), (release, {"token": ""}, False))
    family.call("lock.release", key=key.name, token=first)
    assert key.op(acquire, **MINE) is True
    with fails("CONFLICT"):
        family.call("lock.acquire", **lock)
    waiter = family.start("lock.acquire", **lock, wait_ms=20_000)
    family.call("key.exists", key=key.name)
    assert key.op(release, **MINE) is True
    assert family.result(waiter)["token"] > first
    assert key.call("TYPE") == type
