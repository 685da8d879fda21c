"""The commands that write, read, expire, list and describe keys."""

import pytest

from checks import (
    ABOUT_AN_HOUR,
    COUNT,
    HOUR_MS,
    IN_AN_HOUR,
    ONE,
    TEXT,
    A,
    B,
    any_order,
    between,
    fails,
    having,
    now_ms,
    time_at,
    until,
)
from client import Key, Value
from operations import BROKER_TYPES, OPERATIONS, READS, SCALARS, WITH_OPERATIONS

HOUR_AHEAD_MS = now_ms() + HOUR_MS
HOUR_AHEAD = {"expires_at_unix_nano": HOUR_AHEAD_MS * 1_000_000}
PAST = {"expires_at_unix_nano": 1_000_000_000}


def write(key, command, **options):
    """Writes the string "b", or creates a set."""
    if command == "CAS":
        options["expected_version"] = key.version()
    args = {"type": "set"} if command == "CREATE" else vars(B)
    assert key.call(command, **args, **options) is True


def test_get_exists_and_type(client, name):
    key = Key(client, name)
    assert key.call("EXISTS") is False
    client.set(name, A)
    version = between(1, 2**64)
    assert key.call("GET") == {"key": name, "type": "utf8_string", "value": "a", "version": version}
    assert key.call("EXISTS") is True
    assert key.call("TYPE") == "utf8_string"


@pytest.mark.parametrize(
    "command", ["GET", "CAS", "TYPE", "TTL", "EXPIRE", "PERSIST", "OP", "MEMORY", "BLOB_READ"]
)
def test_an_absent_key_is_not_found(client, name, command):
    key = Key(client, name)
    with fails("NOT_FOUND"):
        key.call(command, **vars(A), expected_version=1, ttl_ms=1000, operation="LEN")
    assert key.call("EXISTS") is False


def test_op_creates_no_key(client, name):
    with fails("NOT_FOUND"):
        Key(client, name).op("PUSH_BACK", value=A)
    assert client.call("EXISTS", key=name) is False


def test_a_key_has_1_to_4096_bytes(client, name):
    longest = name.ljust(4096, "k")
    assert client.set(longest, A).call("GET") == having(key=longest, value="a")
    assert client.create(longest, "list").op("PUSH_BACK", value=A) == 1
    for refused in ("", longest + "k", "é" * 2049):
        with fails("ERROR", naming="key"):
            client.set(refused, A)


@pytest.mark.parametrize("command", ["SET", "CREATE", "CAS"])
@pytest.mark.parametrize("old_type", ["integer", "set", "stream"])
def test_a_write_replaces_the_type_contents_and_expiry(new, command, old_type):
    key = new(old_type)
    key.op("ADD", delta=1, value=A, fields={"f": A})
    key.call("EXPIRE", ttl_ms=HOUR_MS)
    write(key, command)
    type, value = ("set", []) if command == "CREATE" else ("utf8_string", "b")
    assert key.call("GET") == {"key": key.name, "type": type, "value": value, "version": COUNT}
    assert key.call("TTL") == -1


@pytest.mark.parametrize("command", ["SET", "CREATE"])
def test_nx_and_xx(client, name, command):
    key = Key(client, name)
    with fails("NOT_FOUND"):
        write(key, command, xx=True)
    write(key, command, nx=True, xx=False)
    client.set(name, A)
    with fails("EXISTS"):
        write(key, command, nx=True)
    assert key.value() == "a"
    write(key, command, xx=True, nx=False)
    assert key.value() != "a"


@pytest.mark.parametrize("command", ["SET", "CREATE", "CAS", "EXPIRE"])
def test_ways_to_set_an_expiry(new, command):
    key = new("integer")
    for options, expires_at in [
        ({"ttl_ms": HOUR_MS}, IN_AN_HOUR),
        ({"ttl_ms": "1h"}, IN_AN_HOUR),
        ({"ttl_ms": HOUR_MS, **PAST}, IN_AN_HOUR),
        (HOUR_AHEAD, time_at(HOUR_AHEAD_MS)),
        ({"ttl_ms": 0, **HOUR_AHEAD}, time_at(HOUR_AHEAD_MS)),
    ]:
        write(key, command, **options)
        assert key.call("GET")["expires_at"] == expires_at, options
        assert key.call("TTL") == ABOUT_AN_HOUR
        assert key.call("PERSIST") is True
        assert key.call("TTL") == -1 and "expires_at" not in key.call("GET")
    assert key.call("PERSIST") is True
    write(key, command, **PAST)
    assert key.call("EXISTS") is False


@pytest.mark.parametrize("options", [{"ttl_ms": 0}, {"ttl_ms": -1}, {"expires_at_unix_nano": 0}])
def test_zero_or_less_means_no_expiry(client, name, options):
    key = client.set(name, A, **options)
    assert key.call("TTL") == -1
    with fails("ERROR"):
        key.call("EXPIRE", **options)


@pytest.mark.parametrize("type", ["json", "list", "stream", "lock"])
def test_an_expired_key_is_absent(client, name, type):
    key = client.create(name, type, ttl_ms=20)
    until(lambda: not key.call("EXISTS"), "the key expires")
    with fails("NOT_FOUND"):
        key.call("GET")
    assert client.call("KEYS", prefix=name) == []
    client.set(name, A, nx=True)


def test_cas_needs_the_current_version(new):
    key = new("integer")
    version = key.version()
    assert key.call("CAS", expected_version=version, **vars(A)) is True
    for stale in (version, key.version() + 1):
        with fails("CONFLICT"):
            key.call("CAS", expected_version=stale, **vars(B))
    with fails("ERROR", naming="expected_version"):
        key.call("CAS", expected_version=0, **vars(B))
    assert key.value() == "a"


def test_a_version_grows_by_one_with_each_change(client, new):
    key = new("set")
    first = key.version()
    changes = [
        lambda: key.op("ADD", value=A),
        lambda: key.op("REMOVE", value=B),
        lambda: key.call("EXPIRE", ttl_ms=HOUR_MS),
        lambda: key.call("PERSIST"),
        lambda: key.call("PERSIST"),
        lambda: write(key, "CREATE"),
        lambda: write(key, "SET"),
        lambda: write(key, "CAS"),
    ]
    for count, change in enumerate(changes, 1):
        new("integer")
        change()
        assert key.version() == first + count


def test_a_version_is_never_reused(client, name):
    client.set(name, A)
    version = client.set(name, B).version()
    client.call("DEL", keys=[name])
    assert client.set(name, A).version() > version


@pytest.mark.parametrize("type", [it for it in WITH_OPERATIONS if it not in BROKER_TYPES])
def test_only_writes_raise_the_version_and_none_changes_the_expiry(new, type):
    key = new(type)
    key.call("EXPIRE", ttl_ms=HOUR_MS)
    before = key.call("GET")
    for operation, args in OPERATIONS[type].items():
        key.op(operation, **args)
        after = key.call("GET")
        assert (after["version"] > before["version"]) == (operation not in READS), operation
        assert (after["type"], after["expires_at"]) == (type, before["expires_at"]), operation
        before = after


def test_del_counts_the_keys_that_existed(client, new, name):
    names = [new(type).name for type in ("integer", "list", "stream", "pubsub", "reliable_queue")]
    assert client.call("DEL", keys=[*names, names[0], name]) == 5
    assert not any(client.call("EXISTS", key=it) for it in names)
    assert client.call("DEL", keys=names) == client.call("DEL", keys=[]) == 0


@pytest.mark.parametrize("type", ["hashmap", "stream", "semaphore"])
def test_a_key_created_after_del_is_empty(client, new, type):
    key = new(type)
    empty = key.value()
    operation, args = next(iter(OPERATIONS[type].items()))
    key.op(operation, **args)
    client.call("DEL", keys=[key.name])
    assert client.create(key.name, type).value() == empty


def test_keys_and_scan_match_a_literal_prefix(client, name):
    names = [client.set(name + suffix, A).name for suffix in ("*a", "*b", "?", "c")]
    assert client.call("KEYS", prefix=name) == any_order(*names)
    assert client.call("KEYS", prefix=name + "*") == any_order(*names[:2])
    assert client.call("KEYS", prefix=name + "?") == [names[2]]
    assert client.call("KEYS", prefix=name[1:]) == []
    assert client.scan(prefix=name + "*") == any_order(*names[:2])
    assert len(client.call("KEYS", limit=3)) == 3
    assert client.scan("!unreadable!", prefix=name) == any_order(*names)


def test_limits_of_keys_and_scan(client, name):
    names = {f"{name}{number}" for number in range(1001)}
    client.pipeline("SET", ({"key": it, **vars(ONE)} for it in names))
    for limit, count in [(None, 1000), (0, 1000), (-1, 1000), ([], 1000), ("7", 7), (10**9, 1001)]:
        listed = client.call("KEYS", prefix=name, limit=limit)
        assert len(listed) == len(names & set(listed)) == count, limit
    for count, page_max in [(None, 100), (0, 100), ("300", 300), (10**9, 1001)]:
        assert set(client.scan(prefix=name, count=count)) == names, count
        assert len(client.call("SCAN", prefix=name, count=count)["keys"]) <= page_max, count
    assert client.call("DEL", keys=list(names)) == 1001


def test_a_batch_runs_in_order(client, name):
    def op(operation, **args):
        return {"command": "op", "args": {"key": name, "operation": operation, "args": args}}

    create = {"command": "CREATE", "args": {"key": name, "type": "list"}}
    requests = [create, op("POP_BACK"), op("PUSH_BACK", value=A), op("RANGE"), {"command": "PING"}]
    results = [{"ok": True, "result": it} for it in (True, None, 1, [A], "PONG")]
    assert client.call("BATCH", requests=requests) == results
    assert client.call("BATCH", requests=[]) == []


@pytest.mark.parametrize("failing", [{"command": "FLY"}, {"command": "GET", "args": {"key": "?"}}])
@pytest.mark.parametrize("continues", [None, False, True])
def test_a_failure_in_a_batch_undoes_nothing(client, name, failing, continues):
    first, last = ({"command": "SET", "args": {"key": name, **vars(it)}} for it in (A, B))
    results = client.call("BATCH", requests=[first, failing, last], continue_on_error=continues)
    done = {"ok": True, "result": True}
    assert results == [done, {"ok": False, "error": TEXT}, *([done] if continues else [])]
    assert Key(client, name).value() == ("b" if continues else "a")


def test_a_batch_has_at_most_1024_requests(client):
    assert len(client.call("BATCH", requests=[{"command": "PING"}] * 1024)) == 1024
    with fails("ERROR", naming="requests"):
        client.call("BATCH", requests=[{"command": "PING"}] * 1025)


def test_types_lists_the_implemented_types(client):
    assert client.call("TYPES") == any_order(*OPERATIONS)
    assert len(OPERATIONS) == 44 and sum(map(len, OPERATIONS.values())) == 118


def test_set_and_create_each_take_their_own_types(client, name):
    for type in SCALARS.keys() - {"json"}:
        with fails("ERROR"):
            client.create(name, type)
    for type in OPERATIONS.keys() - SCALARS.keys():
        with fails("ERROR"):
            client.set(name, Value(type, []))
    assert client.create(name, "json").value() == {}


def test_info(client, new):
    new("integer")
    sizes = ["compressed_keys", "original_bytes", "stored_bytes", "savings_bytes"]
    memory = ["used_bytes", "heap_alloc_bytes", "heap_sys_bytes", "reserved_bytes", "max_bytes"]
    assert client.call("INFO") == {
        "name": "Amaquet",
        "protocol_version": 1,
        "keys": between(1, 10**6),
        "uptime_seconds": between(0, 3600),
        "types": 44,
        "compression": {**dict.fromkeys(sizes, COUNT), "savings_percent": 0, "by_algorithm": {}},
        "memory": {**dict.fromkeys(memory, COUNT), "policy": "noeviction", "evicted_keys": 0},
    }


@pytest.mark.parametrize("type", ["integer", "list", "stream", *BROKER_TYPES])
def test_memory(new, type):
    key = new(type)
    assert key.call("MEMORY") == {
        "key": key.name,
        "type": type,
        "version": key.version(),
        "access_count": COUNT,
        "approx_bytes": COUNT,
        "compressed": False,
    }


def test_memory_grows_with_the_contents(new):
    key = new("list")
    empty = key.call("MEMORY")["approx_bytes"]
    key.op("PUSH_BACK", value=Value("utf8_string", "x" * 10_000))
    assert key.call("MEMORY")["approx_bytes"] > empty
