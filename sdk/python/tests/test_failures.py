"""The nack of a handler's error, and the fake deliveries for tests of handlers."""

import asyncio
import itertools
from collections.abc import Callable
from datetime import timedelta
from typing import Any

import pytest
from peer import until
from queue_peer import queue_peer

import tanda
from tanda import fila
from tanda.fila._wire import Op
from tanda.fila.testing import AsyncFakeDelivery, FakeDelivery, Settlement

Permanent = fila.PermanentError


def chain(*errors: BaseException, link: str = "__cause__") -> BaseException:
    for outer, inner in itertools.pairwise(errors):
        setattr(outer, link, inner)
    return errors[0]


def raising(error: BaseException) -> Callable[[object], None]:
    def handle(_: object) -> None:
        raise error

    return handle


def settle(error: BaseException) -> Settlement:
    return FakeDelivery(b"").run(raising(error))


class Unprintable(Permanent):
    def __str__(self) -> str:
        raise ValueError


@pytest.mark.parametrize(
    ("error", "action", "text"),
    [
        (KeyError("url"), "nack", "KeyError: 'url'"),
        (Permanent("invalid"), "reject", "invalid"),
        (Unprintable(), "reject", "Unprintable"),
        (chain(OSError("a"), Unprintable()), "nack", "OSError: a\ncaused by: Unprintable"),
        (chain(Permanent("a"), OSError("b")), "reject", "a\ncaused by: OSError: b"),
        (
            chain(OSError("a"), Permanent("b"), link="__context__"),
            "nack",
            "OSError: a\nwhile handling: b",
        ),
        (
            chain(tanda.ConnectionLostError("failed: (token)"), ValueError("eyJ")),
            "nack",
            f"{tanda.ConnectionLostError.__module__}.ConnectionLostError: failed: (token)",
        ),
        (chain(first := OSError("a"), Permanent("b"), first), "nack", "OSError: a\ncaused by: b"),
        (
            ExceptionGroup("all", [Permanent("a"), ExceptionGroup("inner", [Permanent("b")])]),
            "reject",
            (
                "ExceptionGroup: all (2 sub-exceptions)\n- a\n"
                "- ExceptionGroup: inner (1 sub-exception)\n  - b"
            ),
        ),
        (
            ExceptionGroup("some", [chain(Permanent("a"), OSError("b")), OSError("c")]),
            "nack",
            "ExceptionGroup: some (2 sub-exceptions)\n- a\n  caused by: OSError: b\n- OSError: c",
        ),
    ],
    ids=lambda it: it if isinstance(it, str) else "",
)
def test_the_text_has_causes_and_members(error: Exception, action: Any, text: str) -> None:
    assert settle(error) == Settlement(action, text)


def test_a_suppressed_context_is_omitted() -> None:
    error = chain(OSError("a"), OSError("secret"), link="__context__")
    error.__suppress_context__ = True
    assert settle(error).error == "OSError: a"


def test_the_text_is_bounded() -> None:
    deep: Exception = Permanent("leaf")
    for _ in range(50):
        deep = ExceptionGroup("group", [deep])
    assert settle(deep).action == "reject"
    wide = ExceptionGroup("group", [OSError("x" * 9000) for _ in range(100)])
    for error in (deep, wide, chain(*[OSError(number) for number in range(2000)])):
        text = settle(error).error
        assert len(text) <= 4096 and text.endswith("are omitted)")
    text = settle(chain(OSError("x" * 9000), OSError("root"))).error
    assert 4000 < len(text) <= 4096 and text.endswith("caused by: OSError: root")


@pytest.mark.parametrize("kind", [OSError, TimeoutError])
def test_a_cause_survives_the_handlers_thread(kind: type[Exception]) -> None:
    with queue_peer(jobs=1) as peer, fila.Client(peer.address) as client:
        client.consumer.work("jobs", raising(chain(kind("a"), KeyError("b"))))
        until(lambda: peer.of(Op.NACK))
    assert peer.of(Op.NACK)[0].subject.decode() == f"{kind.__name__}: a\ncaused by: KeyError: 'b'"


def test_a_permanent_error_in_a_task_group_rejects() -> None:
    async def decode(delivery: fila.AsyncDelivery) -> None:
        delivery.json(permanent=True)

    async def handle(delivery: fila.AsyncDelivery) -> None:
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(decode(delivery))

    async def main() -> None:
        async with fila.AsyncClient(peer.address) as client:
            await client.consumer.work("jobs", handle)
            await asyncio.to_thread(until, lambda: peer.of(Op.NACK))

    with queue_peer(jobs=1) as peer:
        asyncio.run(main())
    [nack] = peer.of(Op.NACK)
    assert nack.subject.startswith(b"tanda:reject:") and b"not valid JSON" in nack.subject


@pytest.mark.parametrize(
    ("handler", "expected"),
    [
        (lambda _: None, Settlement("ack")),
        (lambda it: it.ack(), Settlement("ack")),
        (
            lambda it: it.nack("busy", retry_after=timedelta(minutes=1)),
            Settlement("nack", "busy", 60),
        ),
        (lambda it: it.nack(retry_after=-0.001), Settlement("nack", "", 0)),
        (lambda it: it.reject("invalid"), Settlement("reject", "invalid")),
        (lambda it: it.requeue(), Settlement("requeue")),
        (raising(KeyError("url")), Settlement("nack", "KeyError: 'url'")),
    ],
)
def test_a_fake_delivery_records_its_settlement(handler: Any, expected: Settlement) -> None:
    async def handle(delivery: fila.AsyncDelivery) -> object:
        return handler(delivery)

    assert asyncio.run(AsyncFakeDelivery(b"").run(handle)) == expected
    delivery = FakeDelivery(b"")
    assert delivery.settlement is None
    assert delivery.run(handler) == delivery.settlement == expected
    for call in (delivery.ack, lambda: delivery.extend(1)):
        with pytest.raises(tanda.LeaseLostError):
            call()


def test_a_fake_delivery_has_the_fields_of_its_message() -> None:
    message = fila.Message.json("emails", {"to": "ada"}, fairness_key=7, priority=9, weight=2)
    delivery = FakeDelivery(message, attempt=3)
    assert (delivery.queue, delivery.json(), delivery.attempt) == ("emails", {"to": "ada"}, 3)
    assert (delivery.fairness_key, delivery.weight) == ("7", 2)
    assert delivery.headers["tanda-priority"] == "9"
    assert delivery.extend(timedelta(minutes=1)) > delivery.lease_expires_at > delivery.leased_at
    assert delivery.extensions == [60] and not delivery.cancelled.is_set()


@pytest.mark.parametrize(
    ("handler", "expected"),
    [
        (lambda it: it.postpone(timedelta(minutes=1)), Settlement("postpone", "", 60)),
        (lambda it: it.cool_down(30, "429"), Settlement("cool_down", "429", 30)),
        (lambda it: it.cool_down(-5), Settlement("cool_down", "", 0.001)),
        (
            lambda it: it.nack("tanda:postpone:", retry_after=1),
            Settlement("nack", " tanda:postpone:", 1),
        ),
    ],
)
def test_a_fake_delivery_records_a_postponement(
    handler: Callable[[Any], Any], expected: Settlement
) -> None:
    assert FakeDelivery(b"").run(handler) == expected
    assert asyncio.run(AsyncFakeDelivery(b"").run(handler)) == expected


@pytest.mark.parametrize(
    "error", [AssertionError(), ExceptionGroup("tasks", [OSError(), AssertionError()])]
)
def test_a_fake_delivery_raises_a_failed_assertion(error: Exception) -> None:
    with pytest.raises(type(error)):
        settle(error)
    with pytest.raises(type(error)):
        asyncio.run(AsyncFakeDelivery(b"").run(raising(error)))


def test_the_error_of_a_missing_queue_names_the_remedy() -> None:
    with queue_peer() as peer, fila.Client(peer.address) as client:
        worker = client.consumer.work("jobs", print)
        peer.end_subscription(0)
        with pytest.raises(tanda.ServerError, match=r"QUEUE_NOT_FOUND.*ensure_queue"):
            worker.wait()
