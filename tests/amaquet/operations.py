"""The implemented types, and the operations of each with their required arguments."""

from checks import A, unique
from client import Client, Json, Key, Value

SCALARS = {
    "binary_string": "AP8=",
    "utf8_string": "text",
    "integer": -7,
    "unsigned_integer": 2**64 - 2,
    "float": 1.5,
    "decimal": "1.50",
    "big_decimal": "-123456789012345678901234567890.10",
    "boolean": True,
    "null": None,
    "timestamp": "2024-01-02T03:04:05.123456789Z",
    "duration": "1m30s",
    "uuid": "00010203-0405-0607-0809-0a0b0c0d0e0f",
    "big_integer": "123456789012345678901234567890",
    "symbol": "name",
    "json": {"a": [1, None]},
}
BROKER_QUEUES = ["reliable_queue", "delayed_queue"]
BROKER_TYPES = [*BROKER_QUEUES, "pubsub"]
READS = {
    *("CMP", "CONTAINS", "COUNT", "ENTRIES", "GET", "HELD", "KEYS", "LEN", "LOAD", "MEMBERS"),
    *("PEEK", "PENDING", "RANGE", "READ", "REMAINING", "SCORE", "SNAPSHOT", "STATS", "VALUES"),
}


def each(operations: str, **args: object) -> dict[str, Json]:
    return dict.fromkeys(operations.split(), args)


_ENDS = each("PUSH_FRONT PUSH_BACK", value=A) | each("POP_FRONT POP_BACK LEN")
_MAP = each("SET", field="f", value=A) | each("GET DELETE", field="f")

# On a new key, the operations of a type succeed in this order without waiting.
OPERATIONS: dict[str, dict[str, Json]] = {
    **{type: {} for type in SCALARS},
    "integer": each("ADD", delta=1),
    "unsigned_integer": each("ADD", delta=1),
    "float": each("ADD", delta=0.5),
    "decimal": each("ADD SUB CMP", value="1"),
    "big_decimal": each("ADD SUB CMP", value="1"),
    "big_integer": each("ADD", value="1"),
    "boolean": each("TOGGLE"),
    "duration": each("ADD"),
    "json": each("GET") | each("SET", value={"b": 2}),
    "list": _ENDS | each("RANGE"),
    "array": each("APPEND", value=A)
    | each("SET", index=0, value=A)
    | each("GET", index=0)
    | each("VALUES LEN"),
    "deque": _ENDS | each("VALUES"),
    "ring_buffer": each("PUSH", value=A) | each("VALUES LEN"),
    "tuple": each("GET", index=0) | each("VALUES LEN"),
    "set": each("REMOVE ADD CONTAINS", value=A) | each("MEMBERS LEN"),
    "sorted_set": each("ADD", member=A, score=1.5) | each("REMOVE SCORE", member=A) | each("RANGE"),
    "ordered_set": each("ADD REMOVE", value=A) | each("VALUES"),
    "multiset": each("ADD REMOVE COUNT", value=A),
    "hashmap": _MAP | each("KEYS"),
    "ordered_map": _MAP | each("ENTRIES"),
    "multimap": each("ADD REMOVE", field="f", value=A) | each("GET", field="f"),
    "fifo_queue": each("DEQUEUE PEEK LEN") | each("ENQUEUE", value=A),
    "lifo_stack": each("PUSH", value=A) | each("POP PEEK LEN"),
    "priority_queue": each("ENQUEUE", value=A, priority=1.5) | each("DEQUEUE LEN"),
    "blocking_queue": each("ENQUEUE", value=A) | each("DEQUEUE LEN CLOSE"),
    "delayed_queue": each("ENQUEUE", id="m", value=A, available_at_ms=1) | each("POP_READY LEN"),
    "reliable_queue": each("ENQUEUE", id="m", value=A)
    | each("CLAIM STATS")
    | each("ACK NACK", id="m"),
    "stream": each("ADD", fields={"f": A})
    | each("GROUP_CREATE PENDING", group="g")
    | each("GROUP_READ", group="g", consumer="c")
    | each("ACK", group="g", ids=["1-0"])
    | each("RANGE LEN"),
    "consumer_group": each("SNAPSHOT"),
    "pubsub": each("PUBLISH", channel="c", value=A) | each("STATS"),
    "persistent_topic": each("PUBLISH", value=A) | {"READ": {"from": 0}},
    "event_log": each("APPEND", event_type="e", payload=A) | each("READ LEN"),
    "atomic_counter": each("ADD", delta=1) | each("LOAD") | each("CAS", old=7, new=8),
    "lease": each("ACQUIRE", owner="o", token="t")
    | each("RENEW RELEASE", token="t")
    | each("HELD"),
    "lock": each("TRY_LOCK", owner="o", token="t") | each("RENEW UNLOCK", token="t"),
    "barrier": each("WAIT"),
    "semaphore": each("ACQUIRE TRY_ACQUIRE RELEASE STATS"),
    "rate_limit_bucket": each("ALLOW REMAINING"),
}
WITH_OPERATIONS = [type for type, operations in OPERATIONS.items() if operations]


def create_key(client: Client, type: str, options: Json) -> Key:
    if type in SCALARS:
        return client.set(unique(), Value(type, options.get("value", SCALARS[type])))
    return client.create(unique(), type, options)
