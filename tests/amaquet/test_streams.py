"""Streams, consumer groups, persistent topics and event logs."""

import pytest

from checks import (
    ERROR,
    ONE,
    RECENT,
    A,
    B,
    C,
    between,
    check,
    having,
    now_ms,
    shows,
    time_at,
)

FIELDS = {"fields": {"f": A, "n": ONE}}
THEN_MS = 1_700_000_000_123
THEN = {"timestamp_unix_nano": THEN_MS * 1_000_000}


def entry_id(millis, sequence=0):
    return {"millis": millis, "sequence": sequence}


def entries(*millis):
    return [{"id": entry_id(it), **FIELDS} for it in millis]


def pending(**consumers):
    return [
        {"entry": entry, "consumer": consumer, "deliveries": 1, "last_delivered": RECENT}
        for consumer, millis in consumers.items()
        for entry in entries(*millis)
    ]


@pytest.fixture
def stream(new):
    """Entries whose IDs sort differently as numbers and as text."""
    key = new("stream")
    for millis in (9, 10, 100):
        assert key.op("ADD", id=f"{millis}-0", **FIELDS) == entry_id(millis)
    return key


def test_a_stream_is_read_from_its_start(new, stream):
    check(new("stream"), ("RANGE", {}, []), ("LEN", {}, 0), shows({"length": 0, "entries": []}))
    check(
        stream,
        ("RANGE", {}, entries(9, 10, 100)),
        ("RANGE", {"count": 2}, entries(9, 10)),
        ("RANGE", {"count": "1"}, entries(9)),
        ("LEN", {}, 3),
        shows({"length": 3, "entries": entries(9, 10, 100)}),
    )


def test_a_given_id_must_exceed_the_last(stream):
    check(
        stream,
        *(("ADD", {"id": id, **FIELDS}, ERROR) for id in ("100-0", "99-5", "x-1", "200-x")),
        ("ADD", {"id": "100-1", **FIELDS}, entry_id(100, 1)),
        ("ADD", {"fields": {"f": "bare"}}, ERROR),
        ("LEN", {}, 4),
    )


def test_generated_ids(stream):
    start_ms = now_ms()
    assert stream.op("ADD", **FIELDS) == entry_id(between(start_ms - 1000, start_ms + 60_000))
    future_ms = 2 * start_ms
    stream.op("ADD", id=f"{future_ms}-7", **FIELDS)
    assert stream.op("ADD", **FIELDS) == entry_id(future_ms, 8)


def test_a_group_hands_out_each_entry_once(stream):
    group = {"group": "g"}
    check(
        stream,
        ("GROUP_CREATE", group, True),
        ("PENDING", group, []),
        ("GROUP_READ", {**group, "consumer": "z", "count": 2}, entries(9, 10)),
        ("GROUP_READ", {**group, "consumer": "a"}, entries(100)),
        ("GROUP_READ", {**group, "consumer": "z"}, []),
        ("PENDING", group, pending(z=[9, 10], a=[100])),
        ("ACK", {**group, "ids": ["10-0", "10-0", "100-0", "5-0"]}, 2),
        ("ACK", {**group, "ids": ["10-0"]}, 0),
        ("PENDING", group, pending(z=[9])),
        ("ADD", {"id": "101-0", **FIELDS}, entry_id(101)),
        ("GROUP_READ", {**group, "consumer": "a"}, entries(101)),
        ("LEN", {}, 4),
    )


def test_groups_are_independent(stream):
    for group in ("gg", "g"):
        stream.op("GROUP_CREATE", group=group)
        assert stream.op("GROUP_READ", group=group, consumer="c") == entries(9, 10, 100)
    assert stream.op("ACK", group="g", ids=["9-0", "10-0", "100-0"]) == 3
    assert stream.op("PENDING", group="g") == []
    assert stream.op("PENDING", group="gg") == pending(c=[9, 10, 100])


def test_a_duplicate_or_unknown_group_is_an_error(stream):
    args = {"group": "g", "consumer": "c", "ids": ["9-0"]}
    check(
        stream,
        *((operation, args, ERROR) for operation in ("GROUP_READ", "ACK", "PENDING")),
        ("GROUP_CREATE", args, True),
        ("GROUP_CREATE", args, ERROR),
    )


def test_counts_of_a_long_stream(new):
    key = new("stream")
    ids = key.repeat(1001, "ADD", fields={"f": A})
    ids.sort(key=lambda it: (it["millis"], it["sequence"]))
    for count, expected in [(None, 100), (0, 1001), (-1, 1001)]:
        assert [it["id"] for it in key.op("RANGE", count=count)] == ids[:expected]
    assert key.value() == {"length": 1001, "entries": key.op("RANGE", count=1000)}
    key.op("GROUP_CREATE", group="g")
    assert len(key.op("GROUP_READ", group="g", consumer="c")) == 10
    assert len(key.op("GROUP_READ", group="g", consumer="c", count=0)) == 991


@pytest.mark.parametrize(("options", "group"), [({}, "default"), ({"name": "workers"}, "workers")])
def test_consumer_group(new, options, group):
    snapshot = {"name": group, "last_delivered": entry_id(0), "pending": []}
    check(new("consumer_group", **options), ("SNAPSHOT", {}, snapshot), shows(snapshot))


def test_persistent_topic(new):
    messages = [
        {"offset": 0, "value": A, "timestamp": RECENT},
        {"offset": 1, "key": "k", "value": ONE, "timestamp": RECENT},
        {"offset": 2, "value": C, "timestamp": time_at(THEN_MS)},
    ]
    check(
        new("persistent_topic"),
        shows([]),
        ("PUBLISH", {"value": A}, 0),
        ("PUBLISH", {"value": ONE, "message_key": "k"}, 1),
        ("PUBLISH", {"value": C, "message_key": "", **THEN}, 2),
        ("READ", {"from": 0}, messages),
        ("READ", {"from": 1, "count": 1}, messages[1:2]),
        ("READ", {"from": 3}, []),
        shows(messages),
    )


def test_a_bounded_topic_drops_its_oldest_messages(new):
    kept = [having(offset=1, value=B), having(offset=2, value=C)]
    check(
        new("persistent_topic", max_messages=2),
        *(("PUBLISH", {"value": value}, offset) for offset, value in enumerate([A, B, C])),
        ("READ", {"from": 0}, kept),
        ("READ", {"from": 2}, kept[1:]),
        shows(kept),
    )


def test_counts_of_a_long_topic(new):
    key = new("persistent_topic")
    assert sorted(key.repeat(1001, "PUBLISH", value=A)) == list(range(1001))
    for count, expected in [(None, 100), (0, 1001), (-1, 1001)]:
        assert len(key.op("READ", count=count, **{"from": 0})) == expected
    assert len(key.value()) == 1001


def test_event_log(new):
    events = [
        {"sequence": 1, "type": "opened", "payload": A, "at": RECENT},
        {
            "sequence": 2,
            "type": "paid",
            "aggregate_id": "x",
            "payload": ONE,
            "at": time_at(THEN_MS),
        },
    ]
    check(
        new("event_log"),
        shows([]),
        ("APPEND", {"event_type": "opened", "payload": A}, events[0]),
        ("APPEND", {"event_type": "paid", "payload": ONE, "aggregate_id": "x", **THEN}, events[1]),
        ("READ", {}, events),
        ("READ", {"from": 2}, events[1:]),
        ("READ", {"count": 1}, events[:1]),
        ("READ", {"from": 3}, []),
        ("LEN", {}, 2),
        shows(events),
    )


def test_counts_of_a_long_event_log(new):
    key = new("event_log")
    key.repeat(1001, "APPEND", event_type="e", payload=A)
    for count, expected in [(None, 100), (0, 1001), (-1, 1001)]:
        assert len(key.op("READ", count=count)) == expected
    assert [it["sequence"] for it in key.value()] == list(range(1, 1001))
