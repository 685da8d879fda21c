"""Both clients against scripted peers: outages, redirects, credit and leases."""

import struct
import threading

import pytest
from peer import TIMEOUT, fila_frame, fire_frame, peer
from test_clients import broker, error_body, ignore_fire

import tanda
from tanda import fila, firemq
from tanda._reconnector import Reconnector
from tanda.fila._wire import ErrorCode, Op
from tanda.firemq._wire import Op as FireOp

NOTE = firemq.Message("notes", b"x")
WAIT = 0.5


@pytest.fixture
def failed_waits(monkeypatch):
    """Record each wait for a connection that has run out."""
    errors, original = [], Reconnector.wait

    async def wait(*arguments):
        try:
            return await original(*arguments)
        except tanda.ConnectionLostError as error:
            errors.append(error)
            raise

    monkeypatch.setattr(Reconnector, "wait", wait)
    return errors


def hang_up_fila(connection):
    next(connection.fila())


def hang_up_fire(connection):
    next(connection.fire())


def test_a_fila_call_waits_once_for_a_connection(failed_waits):
    with (
        peer(hang_up_fila) as address,
        fila.Client(address, reconnect_wait=WAIT) as client,
    ):
        with pytest.raises(tanda.ConnectionLostError):
            client.producer.send(fila.Message("jobs", b""))
        failed_waits.clear()
        with pytest.raises(tanda.ConnectionLostError, match="still reconnecting"):
            client.admin.list_queues()
        assert len(failed_waits) == 1


@pytest.mark.parametrize("batch", [True, False])
def test_firemq_messages_share_one_wait_for_a_connection(batch, failed_waits):
    with (
        peer(hang_up_fire) as address,
        firemq.Client(f"fire://{address}", reconnect_wait=WAIT) as client,
    ):
        with pytest.raises(tanda.ConnectionLostError):
            client.publish(NOTE)
        failed_waits.clear()
        if batch:
            errors = client.publish_batch([NOTE] * 6)
        else:
            errors = [it.exception() for it in [client.submit(NOTE) for _ in range(6)]]
        assert 1 <= len(failed_waits) < 4
    assert [(it.retryable, it.outcome_unknown) for it in errors] == [(True, False)] * 6


def test_a_subscription_outlasts_redirects():
    def redirect(connection):
        refusals = None
        for op, request_id, _ in connection.fila():
            if op != Op.CONSUME:
                continue
            if refusals is None or refusals == 6:
                connection.send(fila_frame(0x13, request_id, b"\0\0"))
            if refusals == 6:
                message = bytes(16) + b"\0\x04jobs" + bytes(8) + struct.pack(">12xQQQ", 1, 1, 9999)
                connection.send(fila_frame(Op.DELIVERY, request_id, b"\0\0\0\1" + message))
            else:
                connection.send(fila_frame(Op.ERROR, request_id, error_body(ErrorCode.NOT_LEADER)))
                refusals = (refusals or 0) + 1

    with peer(redirect) as address, fila.Client(address, reconnect_wait=0.05) as client:
        assert client.consumer.subscribe("jobs").receive(TIMEOUT)


def test_an_unanswered_renewal_cancels_the_handler_when_the_lease_ends():
    cancelled = threading.Event()
    with peer(broker([], lease_ms=2000, extension_code=None)) as address:
        client = fila.Client(address)
        client.consumer.work(
            "jobs", lambda it: it.cancelled.wait(TIMEOUT) and cancelled.set(), grace=0
        )
        was_cancelled = cancelled.wait(TIMEOUT)
        client.close(timeout=0)
    assert was_cancelled


def test_acks_in_batches_above_half_the_prefetch_do_not_stall():
    def script(connection):
        tag = 0
        for op, header, _ in connection.fire():
            if op == FireOp.SUBSCRIBE:
                connection.send(fire_frame(FireOp.OK, {"rid": header["rid"]}))
            for _ in range(header.get("credit", 0)):
                tag += 1
                connection.send(fire_frame(FireOp.DELIVER, {"sub": 1, "tag": tag}))

    with peer(script) as address, firemq.Client(f"fire://{address}") as client:
        subscription = client.subscribe("jobs", prefetch=10)
        for _ in range(3):
            batch = [subscription.receive(TIMEOUT) for _ in range(8)]
            assert all(batch)
            batch[-1].ack(multiple=True)


def test_mandatory_needs_a_confirm():
    with (
        peer(ignore_fire) as address,
        firemq.Client(f"fire://{address}") as client,
        pytest.raises(tanda.InvalidArgumentError, match="mandatory"),
    ):
        client.publish(firemq.Message("notes", b"", mandatory=True), confirm=False)


def test_a_message_that_waits_for_a_reconnect_uses_the_new_queue_name():
    published = []

    def script(name):
        def run(connection):
            for op, header, _ in connection.fire():
                if op == FireOp.DECLARE_QUEUE:
                    connection.send(fire_frame(FireOp.OK, {"rid": header["rid"], "name": name}))
                elif name == "first":
                    return
                else:
                    published.append((header["key"], header["props"]["reply_to"]))
                    connection.send(fire_frame(FireOp.CONFIRM, {"upto": header["seq"]}))

        return run

    with (
        peer(script("first"), script("second")) as address,
        firemq.Client(f"fire://{address}", reconnect_delay=(WAIT, WAIT)) as client,
    ):
        queue = client.temporary_queue()
        with pytest.raises(tanda.ConnectionLostError):
            client.publish(NOTE)
        client.publish(firemq.Message(queue, b"", properties=firemq.Properties(reply_to=queue)))
    assert published == [("second", "second")]
