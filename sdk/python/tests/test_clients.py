"""Both clients against scripted peers: limits, interrupts, secrets and shutdown."""

import asyncio
import logging
import pickle
import signal
import struct
import threading
import time

import pytest
from peer import TIMEOUT, fila_frame, fire_frame, lease_times, peer, until
from websockets.sync.server import serve

import tanda
from tanda import fila, firemq
from tanda.fila._wire import Op
from tanda.firemq._wire import Op as FireOp

JOB = fila.Message("jobs", b"x")


def ignore_fila(connection):
    list(connection.fila())


def ignore_fire(connection):
    list(connection.fire())


def error_body(code, **metadata):
    strings = [it.encode() for pair in metadata.items() for it in pair]
    entries = b"".join(len(it).to_bytes(2) + it for it in strings)
    return struct.pack(">BHH", code, 0, len(metadata)) + entries


def enqueue_result(request_id, body):
    return fila_frame(0x11, request_id, body[:4] + bytes(18 * int.from_bytes(body[:4]) + 2))


def broker(seen, lease_ms=60_000, count=1, extension_code=0):
    """Return a script that delivers `count` messages, and records the later requests."""

    def script(connection):
        for op, request_id, body in connection.fila():
            seen.append((op, body))
            if op == Op.CONSUME:
                message = bytes(16) + b"\0\x04jobs" + bytes(20) + lease_times(lease_ms)
                connection.send(fila_frame(0x13, request_id, b"\0\0"))
                connection.send(fila_frame(0x14, request_id, count.to_bytes(4) + message * count))
            elif op in (Op.ACK, Op.NACK):
                connection.send(fila_frame(op + 1, request_id, body[:4] + bytes(count)))
            elif op == Op.EXTEND_LEASE and extension_code is not None:
                connection.send(
                    fila_frame(op + 1, request_id, struct.pack(">IBQ", 1, extension_code, 0))
                )

    return script


@pytest.mark.parametrize("connect", [fila.Client, lambda it: firemq.Client(f"fire://{it}")])
def test_another_protocol_gives_a_typed_error(connect):
    def script(connection):
        connection.send(b"HTTP/1.1 400 Bad Request\r\n\r\n")
        connection.input.read()

    with peer(script) as address, pytest.raises(tanda.ProtocolError, match="above the limit"):
        connect(address)


def test_a_silent_handshake_times_out():
    with peer(lambda it: it.input.read()) as address:
        with pytest.raises(tanda.ConnectionLostError, match="no answer within") as failure:
            fila.Client(address, connect_timeout=0.05)
        assert not failure.value.outcome_unknown


def test_a_missing_reply_times_out_with_an_unknown_outcome():
    with (
        peer(ignore_fila) as address,
        fila.Client(address, request_timeout=0.3, reconnect=False) as client,
    ):
        with pytest.raises(tanda.ConnectionLostError, match="no reply") as failure:
            client.producer.send(JOB)
        assert failure.value.outcome_unknown and failure.value.retryable


def test_a_silent_peer_is_left():
    def script(connection):
        next(connection.fila())
        connection.input.read()

    with peer(script) as address, fila.Client(address, keepalive=1, reconnect=False) as client:
        with pytest.raises(tanda.ConnectionLostError, match="silent"):
            client.producer.send(JOB)
        assert client.state == tanda.State.CLOSED


def test_overload_keeps_the_order_and_the_window():
    stored, sizes = [], []

    def script(connection):
        for op, request_id, body in connection.fila():
            if op == Op.ENQUEUE:
                sizes.append(int.from_bytes(body[:4]))
                if len(sizes) <= 2:
                    connection.send(
                        fila_frame(Op.ERROR, request_id, error_body(9, retry_after_ms="5"))
                    )
                else:
                    stored.extend(body[16::17])
                    connection.send(enqueue_result(request_id, body))

    with peer(script) as address, fila.Client(address, max_in_flight=8) as client:
        results = client.producer.send_batch(fila.Message("job", b"x%c" % n) for n in range(20))
    assert all(isinstance(it, fila.Receipt) for it in results)
    assert stored == list(range(20))
    assert max(sizes) == 8


def test_close_finishes_submitted_messages():
    def script(connection):
        for op, request_id, body in connection.fila():
            if op == Op.ENQUEUE:
                connection.send(enqueue_result(request_id, body))

    with peer(script) as address, fila.Client(address, max_in_flight=100) as client:
        futures = [client.producer.submit(JOB) for _ in range(3000)]
    assert not any(future.result(0).duplicate for future in futures)
    for call in (client.producer.submit, client.producer.send):
        with pytest.raises(tanda.ClosedError):
            call(JOB)


def test_close_fails_what_the_deadline_leaves_unconfirmed():
    seen = []
    with peer(lambda it: seen.extend(it.fire())) as address:
        client = firemq.Client(f"fire://{address}", max_in_flight=2)
        futures = [client.submit(firemq.Message("jobs", b"")) for _ in range(4)]
        finished = []
        futures[0].add_done_callback(finished.append)
        with pytest.raises(TimeoutError):
            futures[0].result(0.01)
        until(lambda: len(seen) == 2)
        client.close(timeout=0.2)
    futures[1].add_done_callback(finished.append)
    assert finished == futures[:2]
    errors = [future.exception(0) for future in futures]
    assert all(isinstance(it, tanda.ClosedError) for it in errors)
    assert [it.outcome_unknown for it in errors] == [True, True, False, False]


def test_a_broker_must_not_exceed_the_credit():
    with (
        peer(broker([], count=3)) as address,
        fila.Client(address, reconnect=False) as client,
        pytest.raises(tanda.TandaError, match="3 messages for a credit of 2"),
    ):
        client.consumer.subscribe("jobs", prefetch=2).receive()


def test_cancelling_requeues_untaken_deliveries():
    seen = []
    with peer(broker(seen)) as address, fila.Client(address) as client:
        client.consumer.subscribe("jobs").cancel()
    assert [op for op, _ in seen[:3]] == [Op.CONSUME, Op.CANCEL_CONSUME, Op.NACK]
    assert b"tanda:requeue" in seen[2][1]


def test_a_blocking_handler_keeps_its_lease():
    seen = []

    def handle(_):
        until(lambda: [op for op, _ in seen].count(Op.EXTEND_LEASE) >= 3)
        started.wait()
        worker.stop()

    started = threading.Event()
    with peer(broker(seen, lease_ms=3000)) as address, fila.Client(address) as client:
        worker = client.consumer.work("jobs", handle)
        started.set()
        worker.wait()
    assert [op for op, _ in seen if op in (Op.ACK, Op.NACK)] == [Op.ACK]


def test_a_lost_lease_cancels_the_handler_without_settling():
    seen, cancelled = [], threading.Event()
    with (
        peer(broker(seen, lease_ms=3000, extension_code=2)) as address,
        fila.Client(address) as client,
    ):
        client.consumer.work("jobs", lambda it: it.cancelled.wait(TIMEOUT) and cancelled.set())
        assert cancelled.wait(TIMEOUT)
    assert not {Op.ACK, Op.NACK} & {op for op, _ in seen}


@pytest.mark.parametrize(
    "error", [ValueError("bad input"), StopIteration(), SystemExit(1)], ids=repr
)
def test_a_failing_handler_nacks(error):
    seen, called = [], threading.Event()

    def handle(_):
        called.set()
        raise error

    with peer(broker(seen)) as address, fila.Client(address) as client:
        client.consumer.work("jobs", handle)
        assert called.wait(TIMEOUT)
    assert [op for op, _ in seen if op in (Op.ACK, Op.NACK)] == [Op.NACK]


def test_ctrl_c_lets_a_running_handler_finish():
    seen, waiting = [], threading.Event()
    previous = signal.signal(signal.SIGINT, signal.default_int_handler)

    def handle(_):
        waiting.wait()
        time.sleep(0.05)
        signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)
        until(lambda: Op.CANCEL_CONSUME in [op for op, _ in seen])

    with (
        peer(broker(seen)) as address,
        pytest.raises(KeyboardInterrupt),
        fila.Client(address) as client,
    ):
        worker = client.consumer.work("jobs", handle)
        waiting.set()
        worker.wait()
    signal.signal(signal.SIGINT, previous)
    assert [op for op, _ in seen if op in (Op.ACK, Op.NACK)] == [Op.ACK]


def test_an_async_client_leaves_no_task():
    seen = []

    async def main(address):
        started = asyncio.Event()

        async def handle(_):
            started.set()
            await asyncio.sleep(60)

        client = await fila.AsyncClient(address).connect()
        await client.consumer.work("jobs", handle, grace=0.01)
        unconfirmed = await client.producer.submit(JOB)
        await started.wait()
        await client.close(timeout=1)
        assert asyncio.all_tasks() == {asyncio.current_task()}
        assert unconfirmed.exception().outcome_unknown

    with peer(broker(seen)) as address:
        asyncio.run(main(address))
    assert [b"tanda:requeue" in body for op, body in seen if op == Op.NACK] == [True]


def test_firemq_restores_in_order_and_follows_a_new_name():
    restored = []

    def script(name, log):
        def run(connection):
            for op, header, _ in connection.fire():
                log.append((op, header.get("queue")))
                connection.send(fire_frame(FireOp.OK, {"rid": header["rid"], "name": name}))
                if op == FireOp.SUBSCRIBE:
                    if name == "first":
                        return
                    connection.send(
                        fire_frame(FireOp.DELIVER, {"sub": header["sub"], "tag": 1}, b"hi")
                    )

        return run

    with peer(script("first", []), script("second", restored)) as address:
        with firemq.Client(f"fire://{address}", reconnect_delay=(0.01, 0.01)) as client:
            queue = client.temporary_queue()
            client.declare_exchange("events")
            client.bind("events", queue)
            delivery = client.subscribe(queue).receive(TIMEOUT)
        assert delivery.body == b"hi"
        with pytest.raises(tanda.StaleDeliveryError):
            delivery.ack()
    assert restored == [
        (FireOp.DECLARE_EXCHANGE, None),
        (FireOp.DECLARE_QUEUE, None),
        (FireOp.BIND, "second"),
        (FireOp.SUBSCRIBE, "second"),
    ]


def test_a_multiple_ack_settles_once_and_returns_credit():
    seen = []

    def script(connection):
        for op, header, _ in connection.fire():
            seen.append((op, header))
            if op == FireOp.SUBSCRIBE:
                connection.send(fire_frame(FireOp.OK, {"rid": header["rid"]}))
                for tag in (1, 2):
                    connection.send(fire_frame(FireOp.DELIVER, {"sub": 1, "tag": tag}))

    with peer(script) as address, firemq.Client(f"fire://{address}") as client:
        subscription = client.subscribe("jobs", prefetch=4)
        first, second = subscription.receive(TIMEOUT), subscription.receive(TIMEOUT)
        assert subscription.receive(0) is None
        second.ack(multiple=True)
        first.nack()
    assert seen[1:] == [
        (FireOp.ACK, {"tag": 2, "multiple": True}),
        (FireOp.CREDIT, {"sub": 1, "credit": 2}),
    ]


def test_close_sends_submitted_messages_while_a_queue_is_locked():
    refused = threading.Event()

    def lost(connection):
        _, header, _ = next(connection.fire())
        connection.send(fire_frame(FireOp.OK, {"rid": header["rid"], "name": "owned"}))

    def locked(connection):
        for op, header, _ in connection.fire():
            if op == FireOp.DECLARE_QUEUE:
                connection.send(fire_frame(FireOp.ERROR, {"rid": header["rid"], "code": 405}))
                refused.set()
            elif op == FireOp.PUBLISH:
                connection.send(fire_frame(FireOp.CONFIRM, {"upto": header["seq"]}))

    message = firemq.Message("jobs", b"x")
    with (
        peer(lost, locked) as address,
        firemq.Client(f"fire://{address}", max_in_flight=1) as client,
    ):
        client.declare_queue("owned", exclusive=True)
        assert refused.wait(TIMEOUT)
        client.publish(message)
        assert client.state == tanda.State.RECONNECTING
        confirms = [client.submit(message) for _ in range(20)]
    assert [it.exception(TIMEOUT) for it in confirms] == [None] * 20


def test_a_websocket_login_keeps_the_password_out_of_logs(caplog):
    def handler(websocket):
        assert b"s3cret" in websocket.recv()
        refusal = fire_frame(FireOp.ERROR, {"code": 403, "msg": "refused", "fatal": True})
        websocket.send([refusal[4:8], refusal[8:]])

    quiet = logging.getLogger("peer")
    quiet.disabled = True
    caplog.set_level(logging.DEBUG)
    with serve(handler, "127.0.0.1", 0, logger=quiet, ping_interval=None) as server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        with pytest.raises(tanda.ServerError, match="403") as refusal:
            firemq.Client(f"ws://bob:s3cret@127.0.0.1:{server.socket.getsockname()[1]}")
    for other in set(threading.enumerate()) - {threading.current_thread()}:
        other.join(TIMEOUT)
    assert "s3cret" not in repr(refusal.value)
    assert not [it for it in caplog.records if "websocket" in it.name]


def test_a_new_key_hides_its_secret():
    assert "s3cret" not in repr(fila.NewApiKey("k1", "s3cret", False))


def test_an_error_survives_pickling():
    error = tanda.NackedError("full", 406, {"a": "b"}, retryable=True)
    assert vars(pickle.loads(pickle.dumps(error))) == vars(error)
