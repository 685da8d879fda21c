"""The operations of queues and stacks."""

import socket

import pytest

from checks import (
    ERROR,
    HOUR_MS,
    IN_AN_HOUR,
    ONE,
    RECENT,
    UNSET_TIME,
    A,
    B,
    C,
    any_order,
    assert_waiting,
    check,
    fails,
    having,
    now_ms,
    shows,
    time_after,
    time_at,
    until,
)
from client import CANCEL

FAR_FUTURE = {"now_unix_nano": 4 * 10**18}


def wait_for_counts(queue, ready=0, pending=0, dead=0):
    counts = {"ready": ready, "pending": pending, "dead": dead}
    until(lambda: queue.op("STATS") == counts, f"STATS returns {counts}")


@pytest.mark.parametrize(
    ("type", "add", "take", "order"),
    [("fifo_queue", "ENQUEUE", "DEQUEUE", [A, B]), ("lifo_stack", "PUSH", "POP", [B, A])],
)
def test_fifo_queue_and_lifo_stack(new, type, add, take, order):
    check(
        new(type),
        (add, {"value": A}, 1),
        (add, {"value": B}, 2),
        ("PEEK", {}, order[0]),
        ("LEN", {}, 2),
        shows([A, B]),
        *((take, {}, it) for it in [*order, None]),
        ("PEEK", {}, None),
        shows([]),
    )


def test_priority_queue(new):
    items = [
        {"value": value, "priority": priority, "sequence": sequence}
        for sequence, (value, priority) in enumerate([(B, 2), (C, -1), (ONE, 10.5), (A, 2)], 1)
    ]
    check(
        new("priority_queue"),
        *(("ENQUEUE", item, length) for length, item in enumerate(items, 1)),
        ("LEN", {}, 4),
        shows(any_order(*items)),
        *(("DEQUEUE", {}, items[index]) for index in (2, 0, 3, 1)),
        ("DEQUEUE", {}, None),
        shows([]),
        ("ENQUEUE", {"value": A, "priority": 0}, 1),
        ("DEQUEUE", {}, having(sequence=5)),
    )


def test_a_closed_blocking_queue_only_drains(new):
    check(
        new("blocking_queue"),
        shows({"closed": False, "items": []}),
        *(("ENQUEUE", {"value": it}, True) for it in (A, B, C)),
        ("DEQUEUE", {}, A),
        ("CLOSE", {}, True),
        ("CLOSE", {}, True),
        ("ENQUEUE", {"value": A}, ERROR),
        ("LEN", {}, 2),
        shows({"closed": True, "items": [B, C]}),
        *(("DEQUEUE", {}, it) for it in (B, C, ERROR)),
        shows({"closed": True, "items": []}),
    )


def test_each_item_wakes_one_waiter(client, connect, new):
    queue = new("blocking_queue")
    waiters = [queue.start("DEQUEUE") for _ in range(3)]
    assert_waiting(client, *waiters)
    producer = queue.through(connect())
    for value in (A, B, ONE):
        producer.op("ENQUEUE", value=value)
    assert [client.result(it) for it in waiters] == any_order(A, B, ONE)
    assert queue.op("LEN") == 0


def test_close_wakes_all_waiters(client, new):
    queue = new("blocking_queue")
    waiters = [queue.start("DEQUEUE") for _ in range(3)]
    assert_waiting(client, *waiters)
    queue.op("CLOSE")
    for waiter in waiters:
        with fails("ERROR"):
            client.result(waiter)


@pytest.mark.parametrize("ending", ["cancel", "disconnect"])
def test_an_ended_wait_takes_no_item(connect, new, ending):
    queue, consumer = new("blocking_queue"), connect()
    waiter = queue.through(consumer).start("DEQUEUE")
    assert_waiting(consumer, waiter)
    if ending == "cancel":
        consumer.request(CANCEL, request_id=waiter)
    else:
        consumer.socket.shutdown(socket.SHUT_WR)
    with fails("ERROR"):
        consumer.result(waiter)
    check(queue, ("ENQUEUE", {"value": A}, True), ("DEQUEUE", {}, A))


def test_delayed_queue(new):
    queue, items = new("delayed_queue"), []
    check(queue, shows([]), ("POP_READY", {}, None))
    schedule = [("later", now_ms() + HOUR_MS), ("z", 2000), ("first", 1000), ("a", 2000)]
    for sequence, (id, due_ms) in enumerate(schedule, 1):
        assert queue.op("ENQUEUE", id=id, value=ONE, available_at_ms=due_ms) == sequence
        items.append(
            {"id": id, "value": ONE, "available_at": time_at(due_ms), "sequence": sequence}
        )
    check(
        queue,
        ("LEN", {}, 4),
        shows(any_order(*items)),
        *(("POP_READY", {}, items[index]) for index in (2, 1, 3)),
        ("POP_READY", {}, None),
        ("POP_READY", FAR_FUTURE, None),
        ("LEN", {}, 1),
        shows(items[:1]),
    )


def test_a_delayed_message_becomes_due(new):
    queue, due_ms = new("delayed_queue"), now_ms() + 150
    queue.op("ENQUEUE", id="m", value=A, available_at_ms=due_ms)
    assert until(lambda: queue.op("POP_READY"), "the message is due") == having(id="m", value=A)
    assert now_ms() >= due_ms - 50


def test_pop_ready_takes_the_earliest_of_100_due_messages(new):
    queue = new("delayed_queue")
    queue.repeat(99, "ENQUEUE", id="m", value=A, available_at_ms=2000)
    queue.op("ENQUEUE", id="earliest", value=A, available_at_ms=1000)
    check(queue, ("POP_READY", {}, having(id="earliest")), ("LEN", {}, 99))


def test_concurrent_pops_take_each_message_once(new):
    queue = new("delayed_queue")
    queue.repeat(10, "ENQUEUE", id="m", value=A, available_at_ms=1000)
    taken = [it for it in queue.repeat(10, "POP_READY") if it]
    taken += iter(lambda: queue.op("POP_READY"), None)
    assert len(taken) == 10 and queue.op("LEN") == 0


def test_reliable_queue(new):
    queue = new("reliable_queue")
    check(
        queue,
        shows({"ready": [], "pending": {}, "dead": []}),
        ("CLAIM", {}, None),
        ("ENQUEUE", {"id": "z", "value": ONE, **FAR_FUTURE}, True),
        ("ENQUEUE", {"id": "a", "value": A}, True),
        ("ACK", {"id": "z"}, False),
        ("NACK", {"id": "z"}, False),
    )
    claimed = queue.op("CLAIM", lease_ms=HOUR_MS)
    enqueued = {"enqueued_at": RECENT, "leased_until": UNSET_TIME}
    assert claimed == enqueued | {
        "id": "z",
        "value": ONE,
        "attempts": 1,
        "leased_until": IN_AN_HOUR,
    }
    ready = enqueued | {"id": "a", "value": A, "attempts": 0}
    check(
        queue,
        ("STATS", {}, {"ready": 1, "pending": 1, "dead": 0}),
        shows({"ready": [ready], "pending": {"z": claimed}, "dead": []}),
        ("CLAIM", {}, having(id="a")),
        ("CLAIM", FAR_FUTURE, None),
        ("ACK", {"id": "a"}, True),
        ("ACK", {"id": "a"}, False),
        ("NACK", {"id": "a"}, False),
        ("ACK", {"id": "z"}, True),
        shows({"ready": [], "pending": {}, "dead": []}),
    )


@pytest.mark.parametrize(
    ("lease", "duration_ms"), [(None, 30_000), (90_000, 90_000), ("2m", 120_000)]
)
def test_the_duration_of_a_claim(new, lease, duration_ms):
    queue, start_ms = new("reliable_queue"), now_ms()
    queue.op("ENQUEUE", id="m", value=A)
    assert queue.op("CLAIM", lease_ms=lease)["leased_until"] == time_after(start_ms, duration_ms)


@pytest.mark.parametrize(
    ("max_attempts", "attempts"), [(None, 5), (0, 5), (-1, 5), (1, 1), ("2", 2)]
)
def test_nack_retries_without_backoff_until_the_message_is_dead(new, max_attempts, attempts):
    queue = new("reliable_queue", max_attempts=max_attempts)
    queue.op("ENQUEUE", id="m", value=ONE)
    for attempt in range(1, attempts + 1):
        check(queue, ("CLAIM", {}, having(id="m", attempts=attempt)), ("NACK", {"id": "m"}, True))
    wait_for_counts(queue, dead=1)
    dead = [having(id="m", value=ONE)]
    check(queue, ("CLAIM", {}, None), shows({"ready": [], "pending": {}, "dead": dead}))


def test_an_expired_claim_is_a_failed_attempt(new):
    queue = new("reliable_queue", max_attempts=2)
    queue.op("ENQUEUE", id="m", value=A)
    for attempt in (1, 2):
        claimed = until(lambda: queue.op("CLAIM", lease_ms=30), "the message is ready")
        assert claimed == having(id="m", attempts=attempt)
    wait_for_counts(queue, dead=1)
    assert queue.op("ACK", id="m") is False


@pytest.mark.parametrize("messages", [1, 2])
def test_a_late_settlement_leaves_the_next_claim_to_its_holder(connect, new, messages: int) -> None:
    queue, slow = new("reliable_queue"), connect()
    for _ in range(messages):
        queue.op("ENQUEUE", id="m", value=A)
    assert queue.through(slow).op("CLAIM", lease_ms=1) == having(id="m")
    wait_for_counts(queue, ready=messages)
    check(queue, *[("CLAIM", {}, having(id="m"))] * messages)
    assert [queue.through(slow).op(it, id="m") for it in ("ACK", "NACK")] == [False, False]
    check(queue, *[("ACK", {"id": "m"}, True)] * messages)
    wait_for_counts(queue)


def test_ids_need_not_be_unique(new):
    queue = new("reliable_queue")
    for value in (A, B):
        queue.op("ENQUEUE", id="m", value=value)
    for value in (A, B):
        check(queue, ("CLAIM", {}, having(id="m", value=value)), ("ACK", {"id": "m"}, True))
    wait_for_counts(queue)


def test_a_claim_outlives_its_connection_and_any_other_settles_it(connect, new):
    queue, worker = new("reliable_queue"), connect()
    for id in "ab":
        queue.op("ENQUEUE", id=id, value=A)
        queue.through(worker).op("CLAIM", lease_ms=HOUR_MS)
    worker.socket.shutdown(socket.SHUT_WR)
    worker.read_to_end()
    check(
        queue,
        ("CLAIM", {}, None),
        ("ACK", {"id": "a"}, True),
        ("NACK", {"id": "b"}, True),
        ("STATS", {}, {"ready": 1, "pending": 0, "dead": 0}),
    )


def test_concurrent_claims_take_each_message_once(new):
    queue = new("reliable_queue")
    for id in "abcde":
        queue.op("ENQUEUE", id=id, value=A)
    assert [it["id"] for it in queue.repeat(10, "CLAIM") if it] == any_order(*"abcde")
