"""One key of every type with state that a restart or a failover must keep."""

import json
from collections.abc import Iterable
from dataclasses import dataclass, field

from checks import (
    ERROR,
    HOUR_MS,
    ONE,
    RECENT,
    A,
    B,
    C,
    D,
    Step,
    check,
    having,
    now_ms,
    shows,
    time_at,
    until,
)
from client import Client, Json, Key, Value
from operations import SCALARS, create_key


@dataclass
class Sample:
    writes: list[tuple[str, Json]] = field(default_factory=list)
    # Operations that reveal what GET does not show.
    probes: list[Step] = field(default_factory=list)
    options: Json = field(default_factory=dict)


def values(operation: str, *items: Value) -> list[tuple[str, Json]]:
    return [(operation, {"value": item}) for item in items]


def fields(operation: str, names: str) -> list[tuple[str, Json]]:
    return [(operation, {"field": it, "value": Value("integer", n)}) for n, it in enumerate(names)]


def held(acquire: str, release: str) -> Sample:
    return Sample(
        [(acquire, {"owner": "o", "token": "t", "ttl_ms": HOUR_MS})],
        [(acquire, {"owner": "p", "token": "u"}, False), (release, {"token": "t"}, True)],
    )


SAMPLES = {
    **{type: Sample() for type in SCALARS},
    "integer": Sample([("ADD", {"delta": 3})]),
    "decimal": Sample([("SUB", {"value": "0.125"})]),
    "json": Sample([("SET", {"value": {"b": [True, 2.5]}})]),
    "list": Sample([*values("PUSH_FRONT", A, ONE, C), ("POP_BACK", {})]),
    "array": Sample(
        [*values("APPEND", A, B), ("SET", {"index": 0, "value": C})],
        [("APPEND", {"value": ONE}, ERROR)],
        {"typed": True, "element_type": "utf8_string"},
    ),
    "deque": Sample([*values("PUSH_BACK", A), ("POP_FRONT", {})], [shows([])]),
    "ring_buffer": Sample(
        values("PUSH", A, B, C), [("PUSH", {"value": D}, 2), shows([C, D])], {"capacity": 2}
    ),
    "tuple": Sample(options={"values": [A, ONE]}),
    "set": Sample(values("ADD", A, B, ONE) + values("REMOVE", B), [("ADD", {"value": ONE}, False)]),
    "sorted_set": Sample(
        [("ADD", {"member": it, "score": n}) for it, n in [(A, 1), (ONE, 2), (A, 2.5)]]
    ),
    "ordered_set": Sample(values("ADD", C, A), [("ADD", {"value": B}, True), shows([C, A, B])]),
    "multiset": Sample(values("ADD", A, A, ONE), [("ADD", {"value": A}, 3)]),
    "hashmap": Sample([*fields("SET", "xyz"), ("DELETE", {"field": "y"})]),
    "ordered_map": Sample(
        fields("SET", "zx"),
        [("SET", {"field": "a", "value": A}, True), shows([having(Key=it) for it in "zxa"])],
    ),
    "multimap": Sample(fields("ADD", "xyx")),
    "fifo_queue": Sample([*values("ENQUEUE", A, B, C), ("DEQUEUE", {})], [("DEQUEUE", {}, B)]),
    "lifo_stack": Sample([*values("PUSH", A, B, C), ("POP", {})], [("POP", {}, B)]),
    "priority_queue": Sample(
        [*(("ENQUEUE", {"value": A, "priority": n}) for n in (1, 2)), ("DEQUEUE", {})],
        [("ENQUEUE", {"value": B, "priority": 3}, 2), ("DEQUEUE", {}, having(sequence=3))],
    ),
    "blocking_queue": Sample(
        [*values("ENQUEUE", A), ("CLOSE", {})], [("DEQUEUE", {}, A), ("DEQUEUE", {}, ERROR)]
    ),
    "delayed_queue": Sample(
        [
            ("ENQUEUE", {"id": "later", "value": A, "available_at_ms": now_ms() + HOUR_MS}),
            ("ENQUEUE", {"id": "due", "value": ONE, "available_at_ms": 2000}),
            ("ENQUEUE", {"id": "taken", "value": B, "available_at_ms": 1000}),
            ("POP_READY", {}),
        ],
        [
            ("POP_READY", {}, having(id="due", value=ONE, available_at=time_at(2000))),
            ("POP_READY", {}, None),
            ("LEN", {}, 1),
        ],
    ),
    "reliable_queue": Sample(
        [
            *(("ENQUEUE", {"id": it, "value": ONE}) for it in ("acked", "dead", "held", "ready")),
            *[("CLAIM", {"lease_ms": HOUR_MS})] * 3,
            ("ACK", {"id": "acked"}),
            ("NACK", {"id": "dead"}),
        ],
        [
            ("STATS", {}, {"ready": 1, "pending": 1, "dead": 1}),
            ("CLAIM", {}, having(id="ready", value=ONE, attempts=1)),
            ("CLAIM", {}, None),
            ("ACK", {"id": "held"}, True),
        ],
        {"max_attempts": 1},
    ),
    "stream": Sample(
        [
            *(("ADD", {"fields": {"f": A}, "id": f"{n}-0"}) for n in (1, 2, 3)),
            ("GROUP_CREATE", {"group": "g"}),
            ("GROUP_READ", {"group": "g", "consumer": "c", "count": 2}),
            ("ACK", {"group": "g", "ids": ["1-0"]}),
        ],
        [
            ("PENDING", {"group": "g"}, [having(consumer="c", last_delivered=RECENT)]),
            ("ACK", {"group": "g", "ids": ["2-0"]}, 1),
            (
                "GROUP_READ",
                {"group": "g", "consumer": "c"},
                [having(id={"millis": 3, "sequence": 0})],
            ),
            ("ADD", {"fields": {"f": A}, "id": "3-0"}, ERROR),
        ],
    ),
    "consumer_group": Sample(options={"name": "workers"}),
    "pubsub": Sample(
        [("PUBLISH", {"channel": "c", "value": A})], [("PUBLISH", {"channel": "c", "value": A}, 0)]
    ),
    "persistent_topic": Sample(
        values("PUBLISH", A, B, C),
        [("PUBLISH", {"value": D}, 3), shows([having(offset=2), having(offset=3)])],
        {"max_messages": 2},
    ),
    "event_log": Sample(
        [("APPEND", {"event_type": "e", "payload": A, "aggregate_id": "x"})],
        [("APPEND", {"event_type": "e", "payload": B}, having(sequence=2))],
    ),
    "atomic_counter": Sample([("ADD", {"delta": 2})], [("LOAD", {}, 42)], {"initial": 40}),
    "lease": held("ACQUIRE", "RELEASE"),
    "lock": held("TRY_LOCK", "UNLOCK"),
    "barrier": Sample(options={"target": 3}),
    "semaphore": Sample(
        [("ACQUIRE", {})], [("TRY_ACQUIRE", {}, True), ("TRY_ACQUIRE", {}, False)], {"limit": 2}
    ),
    "rate_limit_bucket": Sample(
        [("ALLOW", {"cost": 4})],
        [("ALLOW", {"cost": 7}, False)],
        {"capacity": 10, "refill_per_second": 0},
    ),
}


def in_order(reply: Json) -> Json:
    """Sorts the value of a GET whose order is not specified."""
    if reply["type"] in ("set", "multiset", "priority_queue", "delayed_queue"):
        reply["value"].sort(key=json.dumps)
    return reply


class SampleKeys:
    """Writes the samples of some types, and remembers what GET returns for them."""

    def __init__(self, client: Client, types: Iterable[str]) -> None:
        self.names = {type: self._write(client, type).name for type in types}
        self.written = self.read(client)

    def read(self, client: Client) -> dict[str, Json]:
        return {type: in_order(client.call("GET", key=name)) for type, name in self.names.items()}

    def verify(self, client: Client) -> None:
        """Changes the keys, so it works once."""
        assert self.read(client) == self.written
        for type, name in self.names.items():
            assert client.call("KEYS", prefix=name) == [name], type
            check(Key(client, name), *SAMPLES[type].probes)

    @staticmethod
    def _write(client: Client, type: str) -> Key:
        key = create_key(client, type, SAMPLES[type].options)
        for operation, args in SAMPLES[type].writes:
            key.op(operation, **args)
        if type == "reliable_queue":
            until(lambda: key.op("STATS")["dead"], "the message is dead")
        if type in ("utf8_string", "list", "stream"):
            key.call("EXPIRE", ttl_ms=HOUR_MS)
        return key
