"""Lists, sets and maps."""

import pytest

from checks import ERROR, ONE, A, B, C, D, any_order, check, fails, shows
from client import Failure, Value


def scored(*pairs):
    return [{"member": member, "score": score} for member, score in pairs]


@pytest.mark.parametrize(
    ("type", "options", "read"), [("list", {}, "RANGE"), ("deque", {"capacity": 2}, "VALUES")]
)
def test_list_and_deque(new, type, options, read):
    check(
        new(type, **options),
        shows([]),
        ("PUSH_BACK", {"value": B}, 1),
        ("PUSH_FRONT", {"value": A}, 2),
        ("PUSH_BACK", {"value": ONE}, 3),
        (read, {}, [A, B, ONE]),
        shows([A, B, ONE]),
        ("LEN", {}, 3),
        ("POP_FRONT", {}, A),
        ("POP_BACK", {}, ONE),
        ("POP_BACK", {}, B),
        ("POP_FRONT", {}, None),
        ("POP_BACK", {}, None),
        (read, {}, []),
        ("LEN", {}, 0),
    )


@pytest.mark.parametrize("type", ["list", "sorted_set"])
def test_ranges_include_stop_and_are_clamped(new, type):
    key = new(type)
    for score, item in enumerate([A, B, C, D]):
        key.op("PUSH_BACK" if type == "list" else "ADD", value=item, member=item, score=score)
    items = [A, B, C, D] if type == "list" else scored((A, 0), (B, 1), (C, 2), (D, 3))
    for args, expected in [
        ({"start": 1, "stop": 2}, items[1:3]),
        ({"start": "1", "stop": "2"}, items[1:3]),
        ({"start": -2}, items[2:]),
        ({"stop": 0}, items[:1]),
        ({"stop": -2}, items[:3]),
        ({"start": -(2**63), "stop": 2**63 - 1}, items),
        ({"start": 2, "stop": 1}, []),
        ({"start": 4}, []),
    ]:
        assert key.op("RANGE", **args) == expected, args


def test_array(new):
    check(
        new("array"),
        shows({"typed": False, "element_type": "", "items": []}),
        ("SET", {"index": 0, "value": A}, ERROR),
        ("APPEND", {"value": A}, 1),
        ("APPEND", {"value": B}, 2),
        ("SET", {"index": 0, "value": ONE}, True),
        ("SET", {"index": -1, "value": C}, True),
        ("SET", {"index": 2, "value": D}, ERROR),
        ("SET", {"index": -3, "value": D}, ERROR),
        ("GET", {"index": 1}, C),
        ("GET", {"index": -2}, ONE),
        ("GET", {"index": 2}, None),
        ("GET", {"index": -3}, None),
        ("VALUES", {}, [ONE, C]),
        ("LEN", {}, 2),
        shows({"typed": False, "element_type": "", "items": [ONE, C]}),
    )


def test_typed_array(new):
    check(
        new("array", typed=True, element_type="integer"),
        ("APPEND", {"value": A}, ERROR),
        ("APPEND", {"value": ONE}, 1),
        ("SET", {"index": 0, "value": Value("unsigned_integer", 1)}, ERROR),
        shows({"typed": True, "element_type": "integer", "items": [ONE]}),
    )


@pytest.mark.parametrize("capacity", [2, "2"], ids=repr)
def test_ring_buffer(new, capacity):
    check(
        new("ring_buffer", capacity=capacity),
        ("VALUES", {}, []),
        ("PUSH", {"value": A}, 1),
        ("PUSH", {"value": B}, 2),
        ("PUSH", {"value": C}, 2),
        ("VALUES", {}, [B, C]),
        ("LEN", {}, 2),
        shows([B, C]),
    )


def test_a_ring_buffer_holds_1024_values_by_default(new):
    assert max(new("ring_buffer").repeat(1025, "PUSH", value=A)) == 1024


def test_a_ring_buffer_never_has_capacity_0(new):
    try:
        key = new("ring_buffer", capacity=0)
    except Failure as failure:
        assert failure.code == "ERROR" and "capacity" in failure.message
    else:
        check(key, ("PUSH", {"value": A}, 1), ("PUSH", {"value": B}, 1), shows([B]))


def test_tuple(new):
    check(new("tuple"), shows([]), ("LEN", {}, 0), ("GET", {"index": 0}, None))
    check(
        new("tuple", values=[A, ONE]),
        ("GET", {"index": 0}, A),
        ("GET", {"index": -1}, ONE),
        ("GET", {"index": 2}, None),
        ("VALUES", {}, [A, ONE]),
        ("LEN", {}, 2),
        shows([A, ONE]),
    )


def test_set(new):
    check(
        new("set"),
        ("ADD", {"value": A}, True),
        ("ADD", {"value": A}, False),
        ("ADD", {"value": ONE}, True),
        ("CONTAINS", {"value": A}, True),
        ("CONTAINS", {"value": B}, False),
        ("MEMBERS", {}, any_order(A, ONE)),
        shows(any_order(A, ONE)),
        ("LEN", {}, 2),
        ("REMOVE", {"value": A}, True),
        ("REMOVE", {"value": A}, False),
        ("REMOVE", {"value": ONE}, True),
        ("MEMBERS", {}, []),
    )


def test_sorted_set(new):
    check(
        new("sorted_set"),
        ("ADD", {"member": A, "score": 1}, True),
        ("ADD", {"member": ONE, "score": -0.5}, True),
        ("ADD", {"member": B, "score": 2}, True),
        ("ADD", {"member": A, "score": 10.5}, False),
        ("SCORE", {"member": A}, 10.5),
        ("SCORE", {"member": C}, None),
        ("RANGE", {}, scored((ONE, -0.5), (B, 2), (A, 10.5))),
        ("RANGE", {"reverse": True, "stop": 1}, scored((A, 10.5), (B, 2))),
        shows(scored((ONE, -0.5), (B, 2), (A, 10.5))),
        *(("REMOVE", {"member": it}, True) for it in (A, B, ONE)),
        ("REMOVE", {"member": A}, False),
        shows([]),
    )


def test_ties_in_a_sorted_set_have_a_fixed_order(new):
    key = new("sorted_set")
    for member in (C, A, ONE, B):
        key.op("ADD", member=member, score=1)
    ordered = key.op("RANGE")
    assert ordered == any_order(*scored((A, 1), (B, 1), (C, 1), (ONE, 1)))
    assert ordered == [key.op("RANGE", start=rank, stop=rank)[0] for rank in range(4)]


def test_ordered_set(new):
    check(
        new("ordered_set"),
        *(("ADD", {"value": it}, True) for it in (C, A, B)),
        ("ADD", {"value": C}, False),
        ("VALUES", {}, [C, A, B]),
        ("REMOVE", {"value": A}, True),
        ("REMOVE", {"value": A}, False),
        ("ADD", {"value": A}, True),
        shows([C, B, A]),
        *(("REMOVE", {"value": it}, True) for it in (A, B, C)),
        ("VALUES", {}, []),
    )


def test_multiset(new):
    check(
        new("multiset"),
        ("ADD", {"value": A}, 1),
        ("ADD", {"value": A, "count": 4}, 5),
        ("ADD", {"value": B, "count": "2"}, 2),
        ("REMOVE", {"value": A}, 4),
        ("COUNT", {"value": A}, 4),
        shows(any_order({"value": A, "count": 4}, {"value": B, "count": 2})),
        ("REMOVE", {"value": A, "count": 9}, 0),
        ("REMOVE", {"value": B, "count": 2}, 0),
        ("REMOVE", {"value": C}, 0),
        ("COUNT", {"value": A}, 0),
        shows([]),
    )


@pytest.mark.parametrize(("type", "empty"), [("hashmap", {}), ("ordered_map", [])])
def test_fields_of_a_map(new, type, empty):
    check(
        new(type),
        ("GET", {"field": "f"}, None),
        ("SET", {"field": "f", "value": A}, True),
        ("SET", {"field": "f", "value": ONE}, True),
        ("GET", {"field": "f"}, ONE),
        ("DELETE", {"field": "f"}, True),
        ("DELETE", {"field": "f"}, False),
        shows(empty),
    )


def test_a_hashmap_sorts_its_keys(new):
    check(
        new("hashmap"),
        ("KEYS", {}, []),
        *(("SET", {"field": field, "value": A}, True) for field in ("b", "ab", "é", "Z")),
        ("KEYS", {}, ["Z", "ab", "b", "é"]),
        shows({"Z": A, "ab": A, "b": A, "é": A}),
    )


def test_an_ordered_map_keeps_the_order_of_first_insertion(new):
    def entries(**values):
        return [{"Key": field, "Value": value} for field, value in values.items()]

    check(
        new("ordered_map"),
        *(("SET", {"field": field, "value": A}, True) for field in "zam"),
        ("SET", {"field": "z", "value": B}, True),
        ("ENTRIES", {}, entries(z=B, a=A, m=A)),
        ("DELETE", {"field": "a"}, True),
        ("SET", {"field": "a", "value": C}, True),
        shows(entries(z=B, m=A, a=C)),
    )


def test_multimap(new):
    check(
        new("multimap"),
        ("GET", {"field": "f"}, []),
        *(("ADD", {"field": "f", "value": it}, True) for it in (A, B, A)),
        ("ADD", {"field": "ff", "value": C}, True),
        shows({"f": [A, B, A], "ff": [C]}),
        ("REMOVE", {"field": "f", "value": A}, True),
        ("REMOVE", {"field": "f", "value": C}, False),
        ("GET", {"field": "f"}, [B, A]),
        ("REMOVE", {"field": "ff", "value": C}, True),
        shows({"f": [B, A]}),
    )


@pytest.mark.parametrize(
    ("type", "operation", "argument"),
    [
        *((type, "ADD", "value") for type in ("set", "ordered_set", "multiset")),
        ("sorted_set", "ADD", "member"),
        ("hashmap", "SET", "field"),
        ("ordered_map", "SET", "field"),
        ("multimap", "ADD", "field"),
    ],
)
def test_members_and_field_names_have_at_most_32_kib(new, type, operation, argument):
    def add(size):
        text = "x" * size if argument == "field" else Value("utf8_string", "x" * size)
        key.op(operation, **{"value": A, "score": 1, argument: text})

    key = new(type)
    add(32 * 1024)
    with fails("ERROR", naming=argument):
        add(32 * 1024 + 1)
    assert len(key.value()) == 1
