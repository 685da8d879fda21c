"""FireMQ's `process` loses no message whose block has failed."""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest
from peer import TIMEOUT, Connection, fire_frame, peer, until

from tanda import firemq
from tanda.firemq import _requeues
from tanda.firemq._wire import Op

type Settlements = list[tuple[int, int, bool | None]]


@contextmanager
def two_deliveries() -> Iterator[tuple[Settlements, firemq.Delivery, firemq.Delivery]]:
    settled: Settlements = []

    def script(connection: Connection) -> None:
        frames: Any = connection.fire()
        for op, header, _ in frames:
            if op == Op.SUBSCRIBE:
                connection.send(fire_frame(Op.OK, {"rid": header["rid"]}))
                for tag in 1, 2:
                    connection.send(fire_frame(Op.DELIVER, {"sub": 1, "tag": tag}))
            elif op in (Op.ACK, Op.NACK):
                settled.append((op, header["tag"], header.get("requeue")))

    with peer(script) as address, firemq.Client(f"fire://{address}") as client:
        subscription = client.subscribe("jobs")
        first = subscription.receive(TIMEOUT)
        second = subscription.receive(TIMEOUT)
        assert first
        assert second
        yield settled, first, second


def fail(delivery: firemq.Delivery, **options: bool) -> None:
    with pytest.raises(ConnectionError), delivery.process(**options):
        raise ConnectionError


def test_a_failed_message_is_requeued_unless_the_caller_declines() -> None:
    with two_deliveries() as (settled, first, second):
        fail(first, requeue=False)
        fail(second)
        until(lambda: len(settled) == 2)
    assert settled == [(Op.NACK, 1, False), (Op.NACK, 2, True)]


def test_no_ack_removes_a_message_that_waits_for_its_requeue(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(_requeues, "_FIRST_DELAY", 10)
    with two_deliveries() as (settled, first, second):
        fail(first)
        first.ack()
        second.ack(multiple=True)
    assert settled == [(Op.NACK, 1, True), (Op.ACK, 2, None)]


def test_the_delay_grows_for_each_message_until_it_succeeds() -> None:
    async def delays() -> list[float]:
        requeues = _requeues.DelayedRequeues(lambda _: None)
        for tag in range(9):
            requeues.add(tag, message_hash=1)
        requeues.add(9, message_hash=2)
        requeues.forget(1)
        requeues.add(10, message_hash=1)
        return [it.when() for it in requeues._timers.values()]

    with asyncio.Runner() as runner, pytest.MonkeyPatch.context() as patch:
        patch.setattr(runner.get_loop(), "time", lambda: 0)
        assert runner.run(delays()) == [0.1, 0.2, 0.4, 0.8, 1.6, 3.2, 6.4, 10, 10, 0.1, 0.1]
