"""The claims that map a client's IDs to the leased messages of a broker queue."""

from collections.abc import Callable

import pytest

from checks import HOUR_MS, A, B, fails, having, until
from client import Client, Key
from operations import BROKER_QUEUES


def enqueue_twins(queue, family):
    """Enqueues two messages with the ID `m`, and returns the broker's IDs."""
    queue.repeat(2, "ENQUEUE", id="m", value=A)
    return [it["id"] for it in family.call("queue.peek", queue=queue.name, max=2)["messages"]]


@pytest.mark.parametrize("type", BROKER_QUEUES)
def test_an_id_has_at_most_1024_bytes(new, type):
    queue = new(type)
    with fails("ERROR", naming="id"):
        queue.op("ENQUEUE", id="x" * 1025, value=A, available_at_ms=1)
    queue.op("ENQUEUE", id="x" * 1024, value=A, available_at_ms=1)
    assert queue.op("CLAIM" if type == "reliable_queue" else "POP_READY") == having(id="x" * 1024)


@pytest.mark.parametrize("settlement", ["ACK", "NACK"])
def test_a_claim_that_another_protocol_ended_hides_no_other(new, family, settlement):
    queue = new("reliable_queue")
    first, _ = enqueue_twins(queue, family)
    queue.repeat(2, "CLAIM", lease_ms=HOUR_MS)
    family.call("queue.ack", queue=queue.name, ids=[first])
    assert [queue.op(settlement, id="m") for _ in range(2)] == [True, False]


def test_claiming_a_message_again_takes_no_more_memory(new, family):
    queue, sizes = new("reliable_queue"), set()
    ids = enqueue_twins(queue, family)
    for hours in (1, 2, 3):
        assert all(queue.repeat(2, "CLAIM", lease_ms=hours * HOUR_MS))
        sizes.add(queue.call("MEMORY")["approx_bytes"])
        family.call("queue.nack", queue=queue.name, ids=ids)
        until(lambda: queue.op("STATS")["ready"] == 2, "the messages are ready")
    assert len(sizes) == 1


def test_get_has_one_field_for_a_repeated_id(client, new, family):
    queue = new("reliable_queue")
    enqueue_twins(queue, family)
    queue.repeat(2, "CLAIM")
    assert queue.value()["pending"] == {"m": having(value=A)}
    assert client.last_payload.count(b'"m":') == 1


@pytest.mark.parametrize("settlement", ["ACK", "NACK"])
def test_concurrent_settlements_end_one_claim_each(new, settlement):
    queue = new("reliable_queue")
    empty = queue.call("MEMORY")["approx_bytes"]
    queue.repeat(20, "ENQUEUE", id="m", value=A)
    queue.repeat(20, "CLAIM", lease_ms=HOUR_MS)
    assert sum(queue.repeat(30, settlement, id="m")) == 20
    assert queue.op("STATS")["pending"] == 0
    assert queue.call("MEMORY")["approx_bytes"] == empty


def test_a_settlement_removes_the_expired_claims_that_it_passes(new):
    queue = new("reliable_queue", max_attempts=1)
    empty = queue.call("MEMORY")["approx_bytes"]
    queue.repeat(601, "ENQUEUE", id="m", value=A)
    queue.repeat(600, "CLAIM", lease_ms=1_000)
    queue.op("CLAIM", lease_ms=HOUR_MS)
    until(lambda: queue.op("STATS")["dead"] == 600, "the short leases have expired")
    assert [queue.op("ACK", id="m") for _ in range(2)] == [True, False]
    assert queue.call("MEMORY")["approx_bytes"] == empty


def test_a_connection_settles_its_own_message_among_those_with_one_id(
    new: Callable[..., Key], connect: Callable[[], Client]
) -> None:
    queue = new("reliable_queue")
    other = queue.through(connect())
    for worker, value in [(other, A), (queue, B)]:
        queue.op("ENQUEUE", id="m", value=value)
        worker.op("CLAIM", lease_ms=HOUR_MS)
    assert queue.op("ACK", id="m") is True
    assert queue.value()["pending"] == {"m": having(value=A)}
    assert queue.op("ACK", id="m") is True, "a pool may settle through any connection"


def test_a_late_settlement_ends_no_claim_of_the_successor(
    new: Callable[..., Key], connect: Callable[[], Client]
) -> None:
    queue = new("reliable_queue")
    slow = queue.through(connect())
    queue.repeat(2, "ENQUEUE", id="m", value=A)
    queue.op("CLAIM", lease_ms=HOUR_MS)
    slow.op("CLAIM", lease_ms=1)
    until(lambda: queue.op("CLAIM", lease_ms=HOUR_MS), "the short lease has expired")
    assert [slow.op(it, id="m") for it in ("ACK", "NACK")] == [False, False]
    queue.op("ENQUEUE", id="m", value=B)
    slow.op("CLAIM", lease_ms=HOUR_MS)
    assert slow.op("ACK", id="m") is True
    assert queue.value()["pending"] == {"m": having(value=A)}
    assert [queue.op("ACK", id="m") for _ in range(3)] == [True, True, False]
