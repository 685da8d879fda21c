"""What the conformance suite cannot reach of jobs, tracing and the management client."""

import asyncio
import struct
import subprocess
import sys
import threading
from contextlib import suppress
from pathlib import Path

import pytest
from opentelemetry.sdk.trace import TracerProvider
from peer import TIMEOUT, peer, until
from test_clients import JOB, broker, enqueue_result
from test_workers import Requests, nack_of, work_async

import tanda
from tanda import fila
from tanda.fila._wire import Op
from tanda.management import Management


def test_a_json_error_is_permanent_only_on_request() -> None:
    assert b"tanda:reject:" not in (nack := nack_of(work_async(lambda it: it.json())))
    assert b"JSONDecodeError" in nack
    seen: Requests = []
    with peer(broker(seen)) as address, fila.Client(address) as client:
        delivery = client.consumer.subscribe("jobs").receive(TIMEOUT)
        with pytest.raises(fila.PermanentError), delivery.process():
            delivery.json(permanent=True)
    assert b"tanda:reject:" in nack_of(seen)


@pytest.mark.parametrize("value", [b"bytes", float("nan"), "\ud800"], ids=ascii)
def test_a_value_without_a_json_form_is_refused(value: object) -> None:
    with pytest.raises(tanda.InvalidArgumentError):
        fila.Message.json("jobs", value)


def test_a_renewal_keeps_the_handlers_longer_extension() -> None:
    seen: Requests = []

    def extensions() -> list[int]:
        found = [struct.unpack(">Q", body[-8:])[0] for op, body in seen if op == Op.EXTEND_LEASE]
        return found[found.index(3_600_000) :] if 3_600_000 in found else []

    def handle(delivery: fila.Delivery) -> None:
        delivery.extend(3600)
        delivery.cancelled.wait(TIMEOUT)

    with peer(broker(seen)) as address, fila.Client(address) as client:
        client.consumer.work("jobs", handle, renew_interval=0.001, grace=0)
        until(lambda: len(extensions()) > 3)
    assert min(extensions()) > 3_000_000


def test_a_worker_stops_while_a_timed_out_thread_is_stuck() -> None:
    seen, released = [], threading.Event()
    with peer(broker(seen)) as address, fila.Client(address) as client:
        worker = client.consumer.work("jobs", lambda _: released.wait(TIMEOUT), timeout=0.05)
        until(lambda: Op.NACK in dict(seen))
        worker.stop(grace=0)
        worker.wait()
        released.set()
    assert b"time limit of 0.05 s" in nack_of(seen)


def test_the_time_limit_ends_the_lease_of_a_handler_that_ignores_a_shutdown() -> None:
    async def main(address: str) -> None:
        called = asyncio.Event()

        async def handle(_: object) -> None:
            called.set()
            with suppress(asyncio.CancelledError):
                await asyncio.Event().wait()
            await asyncio.to_thread(until, lambda: Op.NACK in dict(seen))
            ended.append(True)

        async with fila.AsyncClient(address) as client:
            worker = await client.consumer.work("jobs", handle, timeout=0.3)
            await called.wait()
            for job in worker._jobs.values():  # `stop` would race with the time limit.
                job.cancel("shutdown")

    seen, ended = [], []
    with peer(broker(seen)) as address:
        asyncio.run(main(address))
    assert ended


def test_none_never_selects_all_tenants() -> None:
    with peer() as address:
        management = Management(f"http://{address}")
        for call in (
            lambda: management.pause("jobs", fairness_key=None),
            lambda: management.resume("jobs", fairness_key=None),
            lambda: management.remove("jobs", {"state": "ready", "fairness_key": None}),
        ):
            with pytest.raises(tanda.InvalidArgumentError, match="fairness_key is None"):
                call()


def test_a_blocking_send_continues_the_callers_trace() -> None:
    provider, bodies = TracerProvider(), []

    def script(connection) -> None:
        for op, request_id, body in connection.fila():
            if op == Op.ENQUEUE:
                bodies.append(body)
                connection.send(enqueue_result(request_id, body))

    with (
        peer(script) as address,
        fila.Client(address, tracer_provider=provider) as client,
        provider.get_tracer("test").start_as_current_span("request") as span,
    ):
        client.producer.send(JOB)
        client.producer.submit(JOB).result()
        client.producer.send_batch([JOB])
    assert [b"%032x" % span.context.trace_id in it for it in bodies] == [True] * 3
    assert JOB.headers is None


def test_opentelemetry_is_optional() -> None:
    program = "import sys; sys.modules['opentelemetry'] = None; from tanda import fila, management"
    command = [sys.executable, "-c", f"{program}; fila.AsyncClient()"]
    subprocess.run(command, cwd=Path(tanda.__file__).parents[1], timeout=60, check=True)


@pytest.mark.parametrize(
    "login",
    [{"api_key": "secret\n"}, {"password": "secret"}, {"api_key": "secret", "username": "a"}],
)
def test_an_unusable_login_is_refused_without_its_secret(login: dict[str, str]) -> None:
    with pytest.raises(tanda.InvalidArgumentError) as refusal:
        Management("http://broker.invalid", **login)
    assert "secret" not in str(refusal.value)


@pytest.mark.parametrize(
    ("rest", "text"),
    [
        (b"\r\n<html>", "unexpected response"),
        (b"\r\n[]", "unexpected response"),
        (b"\r\n" + bytes(17 << 20), "exceeds"),
        (b"Content-Length: 9\r\n\r\n{", "IncompleteRead"),
    ],
    ids=["html", "shape", "large", "cut"],
)
def test_an_unreadable_response_has_an_unknown_outcome(rest: bytes, text: str) -> None:
    def script(connection) -> None:
        while connection.input.readline().strip():
            pass
        connection.send(b"HTTP/1.1 200 OK\r\n" + rest)

    with peer(script) as address, pytest.raises(tanda.TandaError, match=text) as failure:
        Management(f"http://{address}").cancel("jobs", "1")
    assert failure.value.outcome_unknown
