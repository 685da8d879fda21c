"""Wire values, alone and nested, and the operations of scalars."""

import json

import pytest

from checks import ERROR, A, any_order, check, fails, same, shows
from client import COMMAND, Key, Value
from operations import SCALARS

UUID = SCALARS["uuid"]
I64_MAX, U64_MAX = 2**63 - 1, 2**64 - 1
DIGITS_MAX = "9" * 10_000
DECIMALS = ["decimal", "big_decimal"]

UNCHANGED = {
    "binary_string": ["", "+/+/"],
    "utf8_string": ["", 'żółw \0 "🐢"'],
    "integer": [I64_MAX, -I64_MAX - 1],
    "unsigned_integer": [0, U64_MAX],
    "float": [0.1, -1.7976931348623157e308, 5e-324],
    **{type: ["0", "-0.050", "100", DIGITS_MAX] for type in DECIMALS},
    "boolean": [False],
    "timestamp": ["1969-12-31T23:59:59.5Z", "3000-01-01T00:00:00Z"],
    "duration": ["0s", "7ns", "1.5µs", "250ms", "2562047h47m16.854775807s"],
    "big_integer": ["0", f"-{DIGITS_MAX}"],
    "json": [None, True, 1, "text", [], {"type": "integer", "value": 1}],
}
NORMALISED = {
    "float": [(2, 2.0)],
    **{type: [("+001.50", "1.50"), ("-00.5", "-0.5"), ("000", "0")] for type in DECIMALS},
    "null": [({"ignored": 1}, None)],
    "timestamp": [
        ("2024-01-02T03:04:05.500+02:00", "2024-01-02T01:04:05.5Z"),
        ("2024-12-31T23:30:00.000-01:00", "2025-01-01T00:30:00Z"),
    ],
    "duration": [
        ("165m", "2h45m0s"),
        ("90s", "1m30s"),
        ("1500ms", "1.5s"),
        ("0.25s", "250ms"),
        ("0h", "0s"),
        ("1us", "1µs"),
        ("-1.5h", "-1h30m0s"),
        ("+1h1ns", "1h0m0.000000001s"),
    ],
    "uuid": [(UUID.upper(), UUID), (UUID.replace("-", ""), UUID), (f"0-{UUID[1:]}", UUID)],
    "big_integer": [("+007", "7")],
    "symbol": [("  name\n", "name")],
}
REFUSED = {
    "binary_string": ["AP8", "-_-_", "not base64", 1],
    "utf8_string": [1, ["a"]],
    "integer": [I64_MAX + 1, -I64_MAX - 2, 1.0, 1.5, True],
    "unsigned_integer": [-1, U64_MAX + 1, 1.0],
    "float": ["NaN", True],
    **{type: ["", "-", "1e5", "1.2.3", "1_0", 1.5, f"{DIGITS_MAX}9"] for type in DECIMALS},
    "boolean": [1, "true"],
    "timestamp": ["2024-01-02", "2024-01-02T03:04:05", "2024-02-30T00:00:00Z", 1],
    "duration": ["", "5", "1d", "h", "2562048h", True],
    "uuid": [UUID[:-1], f"{UUID}0", f"g{UUID[1:]}", 1],
    "big_integer": ["", "1.0", "0x10", "1_0", f"{DIGITS_MAX}9"],
    "symbol": ["", "  ", "two words", "a\tb", 1],
}
NESTED_FORMS = SCALARS | {"duration": 90 * 10**9, "uuid": list(range(16)), "null": {}}
UNIMPLEMENTED_VALUES = {
    "messagepack": "wA==",
    "cbor": "9g==",
    "geo_point": {"lat": 1, "lon": 2},
    "bounding_box": {"MinLat": 0, "MinLon": 0, "MaxLat": 1, "MaxLon": 1},
    "polygon": [{"lat": 0, "lon": 0}, {"lat": 0, "lon": 1}, {"lat": 1, "lon": 0}],
    "dense_vector": [0.5],
    "sparse_vector": {"dim": 8, "values": {"1": 0.5}},
    "quantized_vector": {"scale": 1, "zero_point": 0, "data": [1]},
    "cidr_network": "192.0.2.0/24",
    "url": "https://example.org/",
}
UNIMPLEMENTED_OTHERS = """
    record matrix tensor bitmap bit_set bit_field roaring_bitmap hyperloglog bloom_filter
    counting_bloom_filter cuckoo_filter count_min_sketch top_k t_digest timeseries counter_series
    gauge_series aggregated_series histogram timeseries_labels geo_spatial_index vector_set
    vector_metadata btree_index hash_index radix_tree trie inverted_index flat_vector_index
    hnsw_index geospatial_secondary_index secondary_index full_text_document tag_field
    numeric_field text_field adjacency_set
"""


@pytest.mark.parametrize("type", SCALARS)
def test_get_returns_the_normal_form(client, name, type):
    unchanged = [(it, it) for it in [SCALARS[type], *UNCHANGED.get(type, [])]]
    for sent, returned in unchanged + NORMALISED.get(type, []):
        reply = client.set(name, Value(type, sent)).call("GET")
        assert reply["type"] == type and same(reply["value"], returned), sent


@pytest.mark.parametrize("type", REFUSED)
def test_a_malformed_value_is_an_error(client, new, name, type):
    key = new("list")
    for value in REFUSED[type]:
        with fails("ERROR", naming="value"):
            client.set(name, Value(type, value))
        with fails("ERROR", naming="value"):
            key.op("PUSH_BACK", value=Value(type, value))
    assert client.call("EXISTS", key=name) is False and key.value() == []


def set_verbatim(client, name, type, text):
    request = json.dumps({"command": "SET", "args": {"key": name, "type": type, "value": "@"}})
    client.result(client.send(COMMAND, request.replace('"@"', text).encode()))


def test_json_numbers_keep_their_digits(client, name):
    numbers = ["1.10", "123456789012345678901234567890", "0.1234567890123456789012345"]
    set_verbatim(client, name, "json", f"[{','.join(numbers)}]")
    client.call("GET", key=name)
    assert (
        json.loads(client.last_payload, parse_float=str, parse_int=str)["result"]["value"]
        == numbers
    )


def test_an_infinite_float_is_an_error(client, name):
    with fails("ERROR"):
        set_verbatim(client, name, "float", "1e999")


def test_other_types_are_errors(client, new, name):
    key = new("list")
    for type in [*UNIMPLEMENTED_VALUES, *UNIMPLEMENTED_OTHERS.split(), "unknown"]:
        value = Value(type, UNIMPLEMENTED_VALUES.get(type))
        with fails("ERROR"):
            client.create(name, type, {"dim": 2})
        with fails("ERROR"):
            client.set(name, value)
        with fails("ERROR"):
            key.op("PUSH_BACK", value=value)
    assert Key(client, name).call("EXISTS") is False and key.value() == []


@pytest.mark.parametrize(
    "value",
    ["a", 1, None, [], {"value": "a"}, {"type": "integer"}, Value("list", []), Value("set", [A])],
    ids=str,
)
def test_a_nested_value_needs_a_scalar_type_and_a_value(new, value):
    check(new("list"), ("PUSH_BACK", {"value": value}, ERROR), shows([]))


@pytest.mark.parametrize(
    ("container", "operation", "extract"),
    [
        ("list", "PUSH_BACK", list),
        ("set", "ADD", list),
        ("ordered_set", "ADD", list),
        ("sorted_set", "ADD", lambda got: [it["member"] for it in got]),
        ("multiset", "ADD", lambda got: [it["value"] for it in got]),
        ("hashmap", "SET", lambda got: list(got.values())),
        ("priority_queue", "ENQUEUE", lambda got: [it["value"] for it in got]),
        ("delayed_queue", "ENQUEUE", lambda got: [it["value"] for it in got]),
        ("reliable_queue", "ENQUEUE", lambda got: [it["value"] for it in got["ready"]]),
        ("stream", "ADD", lambda got: [it["fields"]["f"] for it in got["entries"]]),
        ("persistent_topic", "PUBLISH", lambda got: [it["value"] for it in got]),
    ],
)
def test_every_type_can_be_nested(new, container, operation, extract):
    key = new(container)
    for number, (type, sent) in enumerate(SCALARS.items(), 1):
        value = Value(type, sent)
        args = {"field": type, "id": f"{number}-0", "score": 1, "priority": 1, "available_at_ms": 1}
        key.op(operation, value=value, member=value, fields={"f": value}, **args)
    assert extract(key.value()) == any_order(*(Value(*it) for it in NESTED_FORMS.items()))


@pytest.mark.parametrize(
    ("first", "second", "equal"),
    [
        (("integer", 1), ("unsigned_integer", 1), False),
        (("integer", 1), ("float", 1), False),
        (("integer", 1), ("json", 1), False),
        (("utf8_string", "a"), ("symbol", "a"), False),
        (("utf8_string", "a"), ("binary_string", "YQ=="), False),
        (("decimal", "1.5"), ("big_decimal", "1.5"), False),
        (("decimal", "1.5"), ("decimal", "2.5"), False),
        (("big_integer", "1"), ("big_integer", "2"), False),
        (("json", {"a": 1}), ("json", {"a": 2}), False),
        (("timestamp", "2024-01-01T00:00:00Z"), ("timestamp", "2024-01-01T00:00:01Z"), False),
        (("timestamp", "2024-01-01T00:00:00Z"), ("timestamp", "2024-01-01T01:00:00+01:00"), True),
        (("json", {"a": 1, "b": 2}), ("json", {"b": 2, "a": 1}), True),
        (("decimal", "1.5"), ("decimal", "+01.5"), True),
        (("duration", "90s"), ("duration", "1m30s"), True),
        (("uuid", UUID), ("uuid", UUID.upper()), True),
        (("float", 1), ("float", 1.0), True),
        (("null", None), ("null", "ignored"), True),
    ],
    ids=str,
)
def test_nested_values_are_equal_if_type_and_content_are(new, first, second, equal):
    key = new("set")
    key.op("ADD", value=Value(*first))
    assert key.op("CONTAINS", value=Value(*second)) is equal
    assert key.op("ADD", value=Value(*second)) is not equal


ARITHMETIC = [
    ("integer", 5, "ADD", {"delta": -7}, -2),
    ("integer", 2**53, "ADD", {"delta": 2**53 + 1}, 2**54 + 1),
    ("integer", I64_MAX, "ADD", {"delta": 1}, -I64_MAX - 1),
    ("integer", -I64_MAX - 1, "ADD", {"delta": -1}, I64_MAX),
    ("integer", 5, "ADD", {"delta": 1.0}, ERROR),
    ("integer", 5, "ADD", {"delta": I64_MAX + 1}, ERROR),
    ("unsigned_integer", 1, "ADD", {"delta": U64_MAX - 1}, U64_MAX),
    ("unsigned_integer", U64_MAX, "ADD", {"delta": 2}, 1),
    ("unsigned_integer", 5, "ADD", {"delta": -1}, ERROR),
    ("float", 1.5, "ADD", {"delta": -0.25}, 1.25),
    ("float", 1.5, "ADD", {"delta": 1}, 2.5),
    ("float", 1e308, "ADD", {"delta": 1e308}, ERROR),
    *(
        (type, start, operation, {"value": value}, result)
        for type in DECIMALS
        for start, operation, value, result in [
            ("0.1", "ADD", "0.2", "0.3"),
            ("1.50", "ADD", "2", "3.50"),
            ("1", "SUB", "1.005", "-0.005"),
            ("1.50", "SUB", "1.5", "0.00"),
            ("9" * 40, "ADD", "1.0", f"1{'0' * 40}.0"),
            ("1", "ADD", "1e2", ERROR),
            (DIGITS_MAX, "ADD", "1", ERROR),
        ]
    ),
    ("big_integer", "9" * 40, "ADD", {"value": "1"}, f"1{'0' * 40}"),
    ("big_integer", "1", "ADD", {"value": "-3"}, "-2"),
    ("big_integer", "1", "ADD", {"value": "0.5"}, ERROR),
    ("big_integer", DIGITS_MAX, "ADD", {"value": "1"}, ERROR),
    ("boolean", True, "TOGGLE", {}, False),
    ("boolean", False, "TOGGLE", {}, True),
    ("duration", "1m0s", "ADD", {"delta_ms": 1500}, "1m1.5s"),
    ("duration", "1s", "ADD", {"delta_ms": -1250}, "-250ms"),
    ("duration", "1s", "ADD", {"delta_ms": "1h"}, "1h0m1s"),
    ("duration", "1s", "ADD", {}, "1s"),
]


@pytest.mark.parametrize(
    ("type", "start", "operation", "args", "result"), ARITHMETIC, ids=lambda it: str(it)[:16]
)
def test_arithmetic(new, type, start, operation, args, result):
    key = new(type, value=start)
    check(key, (operation, args, result), shows(start if result is ERROR else result))


@pytest.mark.parametrize("type", DECIMALS)
def test_decimals_compare_by_value(new, type):
    cases = [("1.5", 0), ("1.500", 0), ("10", -1), ("1.49", 1), ("-2", 1)]
    steps = [("CMP", {"value": other}, order) for other, order in cases]
    check(new(type, value="1.50"), *steps, shows("1.50"))


def test_json_operations(new):
    check(
        new("json", value={"a": 1}),
        ("GET", {}, {"a": 1}),
        ("SET", {"value": {"b": [2]}}, True),
        ("GET", {}, {"b": [2]}),
        ("SET", {"value": "text"}, True),
        shows("text"),
    )
