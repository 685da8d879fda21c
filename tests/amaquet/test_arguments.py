"""Errors for missing and mistyped arguments, and for operations that a type lacks."""

import pytest

from checks import ONE, A, fails
from client import AUTH, CANCEL, COMMAND, SUBSCRIBE, UNSUBSCRIBE, Value
from operations import OPERATIONS

ALL_OPERATIONS = {name: args for it in OPERATIONS.values() for name, args in it.items()}
COMMANDS = {
    "SET": {"key": "k", "type": "integer", "value": 1},
    "CREATE": {"key": "k", "type": "list"},
    "CAS": {"key": "k", "expected_version": 1, "type": "integer", "value": 1},
    **{it: {"key": "k"} for it in ["GET", "EXISTS", "TYPE", "TTL", "PERSIST", "MEMORY"]},
    "DEL": {"keys": ["k"]},
    "EXPIRE": {"key": "k", "ttl_ms": 1000},
    "OP": {"key": "k", "operation": "LEN"},
    "BATCH": {"requests": []},
    "BLOB_BEGIN": {"key": "k", "total_size": 1},
    "BLOB_CHUNK": {"upload_id": "k", "offset": 0, "data": "YQ=="},
    "BLOB_COMMIT": {"upload_id": "k"},
    "BLOB_ABORT": {"upload_id": "k"},
    "BLOB_READ": {"key": "k"},
}
OPCODES = {
    AUTH: {"api_key": "k"},
    SUBSCRIBE: {"key": "k", "channel": "c"},
    UNSUBSCRIBE: {"key": "k", "channel": "c"},
    CANCEL: {"request_id": 1},
}


def broken(args, mistyped=True):
    """Each argument's name, with the arguments that lack it or have another type for it."""
    for name, value in args.items():
        yield name, {other: it for other, it in args.items() if other != name}
        if mistyped:
            yield name, args | {name: True}
            yield name, args | {name: 5 if isinstance(value, str) else "x"}


@pytest.mark.parametrize("command", COMMANDS)
def test_a_command_names_its_bad_argument(client, command):
    client.create("k", "list")
    client.call("BLOB_ABORT", upload_id="k")
    client.call("BLOB_BEGIN", key="k", total_size=1, upload_id="k")
    for argument, args in broken(COMMANDS[command]):
        with fails("ERROR", naming=argument):
            client.call(command, **args)


@pytest.mark.parametrize("opcode", OPCODES)
def test_an_opcode_names_its_bad_argument(client, opcode):
    for argument, args in broken(OPCODES[opcode]):
        with fails("ERROR", naming=argument):
            client.request(opcode, **args)


@pytest.mark.parametrize("type", [type for type, it in OPERATIONS.items() if any(it.values())])
def test_an_operation_names_its_bad_argument_and_changes_nothing(new, type):
    key = new(type)
    for operation, valid in OPERATIONS[type].items():
        before = key.call("GET")
        for argument, args in broken(valid, mistyped=type != "json"):
            with fails("ERROR", naming=argument):
                key.op(operation, **args)
        assert key.call("GET") == before, operation
        key.op(operation, **valid)


@pytest.mark.parametrize("type", OPERATIONS)
def test_an_operation_that_the_type_lacks_is_an_error(client, new, type):
    key = new(type)
    before = key.call("GET")
    lacking = (ALL_OPERATIONS.keys() - OPERATIONS[type].keys()) | {"FLY"}
    any_args = {name: it for args in ALL_OPERATIONS.values() for name, it in args.items()}
    any_args |= {"value": A, "delta": 1, "index": 0}
    for request_id in [key.start(operation, **any_args) for operation in lacking]:
        with fails("ERROR"):
            client.result(request_id)
    assert key.call("GET") == before


@pytest.mark.parametrize(
    ("type", "options", "argument"),
    [
        ("array", {"typed": True}, "element_type"),
        ("array", {"typed": True, "element_type": "unknown"}, "element_type"),
        ("tuple", {"values": [A, "bare"]}, "values"),
        ("tuple", {"values": [Value("url", "https://example.org/")]}, "values"),
        ("barrier", {"target": 0}, "target"),
        ("barrier", {"target": -1}, "target"),
        ("semaphore", {"limit": 0}, "limit"),
        ("semaphore", {"limit": -1}, "limit"),
    ],
)
def test_create_names_its_bad_option_and_replaces_nothing(client, name, type, options, argument):
    key = client.set(name, ONE)
    with fails("ERROR", naming=argument):
        client.create(name, type, options)
    assert key.value() == 1


def test_a_mistyped_optional_argument_takes_its_default(client, name):
    key = client.create(name, "barrier", {"target": []}, ttl_ms=[])
    assert key.value() == {"target": 1} and key.call("TTL") == -1
    key = client.create(name, "list", nx=[])
    key.repeat(2, "PUSH_BACK", value=A)
    assert key.op("RANGE", start={}, stop="last") == [A, A]


@pytest.mark.parametrize("last", ["0", "null", "[]"])
def test_only_the_last_of_a_repeated_argument_counts(client, name, last):
    args = f'"key":"{name}","type":"list","ttl_ms":60000,"ttl_ms":{last}'
    client.result(client.send(COMMAND, f'{{"command":"CREATE","args":{{{args}}}}}'.encode()))
    assert client.call("TTL", key=name) == -1
