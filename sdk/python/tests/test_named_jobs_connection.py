"""Named jobs against scripted peers: the upgrade, the settings, time limits and forks."""

import asyncio
import itertools
import json
import os
import random
import re
import struct
import subprocess
import sys
from collections.abc import Callable
from datetime import timedelta
from typing import Any

import pytest
from peer import TIMEOUT, Connection, fila_frame, lease_times, peer, until
from queue_peer import queue_peer
from test_clients import enqueue_result, error_body

import tanda
from tanda._options import Upgrade
from tanda.fila import _wire as wire
from tanda.fila._upgrade import UpgradeExchange
from tanda.fila._wire import Op
from tanda.jobs import Cron, Definition, Every, _queues
from tanda.jobs._line import Line
from tanda.jobs._wait import Wait
from tanda.management import Management

Script = Callable[[Connection], None]

SETTINGS = {"priority_header": "rank", "has_idempotency_keys": True}


def read_head(link: Connection) -> str:
    return b"".join(iter(link.input.readline, b"\r\n")).decode()


def answer(status: int, body: object) -> Script:
    def script(link: Connection) -> None:
        read_head(link)
        data = json.dumps(body).encode()
        link.send(b"HTTP/1.1 %d X\r\nconnection: close\r\n" % status)
        link.send(b"content-length: %d\r\n\r\n%s" % (len(data), data))

    return script


def refuse(status: int, code: str) -> Script:
    return answer(status, {"error": {"code": code, "message": "refused"}})


def upgrade(seen: list[Any]) -> Script:
    def script(link: Connection) -> None:
        seen.append(read_head(link))
        link.send(b"HTTP/1.1 101 Switching Protocols\r\n\r\n")
        serve_fila(link, seen)

    return script


def serve_fila(link: Connection, seen: list[Any]) -> None:
    """Record the bodies of sends and nacks. A subscription gets one job."""
    for op, request_id, body in link.fila():
        if op == Op.ENQUEUE:
            seen.append(body)
            link.send(enqueue_result(request_id, body))
        elif op == Op.NACK:
            seen.append(body)
            link.send(fila_frame(op + 1, request_id, body[:4] + b"\0"))
        elif op == Op.CONSUME:
            job = wire.string("jobs") + wire.string_map({"tanda-job": "a"}) + wire.blob("{}")
            job += b"\0\0" + struct.pack(">III", 1, 1, 0) + lease_times()
            link.send(fila_frame(op + 1, request_id, b"\0\0"))
            link.send(fila_frame(Op.DELIVERY, request_id, wire.u32(1) + bytes(16) + job))


def define(jobs: tanda.Jobs) -> Definition[[]]:
    return jobs.define("a")(lambda job: None)


@pytest.mark.parametrize(
    ("login", "authorization"),
    [("", "Bearer env"), (":k%2Fy@", "Bearer k/y"), ("ada:p%40ss@", "Basic YWRhOnBAc3M=")],
)
@pytest.mark.usefixtures("known_settings")
def test_the_upgrade_has_the_path_and_the_login(
    login: str, authorization: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    seen: list[Any] = []
    with peer(upgrade(seen)) as address:
        monkeypatch.setenv("TANDA_URL", f"http://{login}{address}/mq/")
        monkeypatch.setenv("TANDA_API_KEY", "env")
        with tanda.Jobs(vhost="a/b") as jobs:
            define(jobs).send()
    assert seen[0].startswith("GET /mq/api/tanda/upgrade?vhost=a%2Fb HTTP/1.1\r\n")
    assert f"Authorization: {authorization}\r\n" in seen[0]


@pytest.mark.parametrize("url", ["http://:secret@", "ftp://:secret@a", "http://a:secret/@b"])
def test_the_error_of_a_malformed_url_has_no_secret(url: str) -> None:
    with pytest.raises(tanda.InvalidArgumentError) as raised:
        tanda.Jobs(url)
    assert "secret" not in str(raised.value)


@pytest.mark.usefixtures("known_settings")
def test_a_refused_upgrade_leaves_the_object_usable() -> None:
    def greet(link: Connection) -> None:
        read_head(link)
        link.send(b"220 mail.example.com ready\r\n")

    scripts = answer(404, "Not Found"), refuse(403, "tls_required"), greet, upgrade([])
    with peer(*scripts) as address, tanda.Jobs(f"http://{address}") as jobs:
        job = define(jobs)
        for text, retryable in ("HTTP 404", True), ("addresses", False), ("check the URL", False):
            with pytest.raises(tanda.TandaError, match=text) as raised:
                job.send()
            assert raised.value.retryable == retryable
        job.send()


def test_a_send_needs_the_route_of_the_settings() -> None:
    with (
        peer(refuse(404, "not_found")) as address,
        tanda.Jobs(f"http://{address}") as jobs,
        pytest.raises(tanda.ManagementError, match="upgrade the broker"),
    ):
        define(jobs).send()


def test_concurrent_senders_of_a_new_client_keep_their_order_and_share_requests() -> None:
    numbers = itertools.count()

    async def main(url: str, address: str) -> None:
        async with tanda.AsyncJobs(url, addresses=address) as jobs:
            job = jobs.define("a")(lambda job, number: None)

            async def sender() -> None:
                for _ in range(10):
                    await job.send(next(numbers))

            await asyncio.gather(*(sender() for _ in range(200)))

    with peer(answer(200, SETTINGS)) as address, queue_peer() as fila:
        asyncio.run(main(f"http://{address}", fila.address))
    assert [json.loads(it.subject)["number"] for it in fila.of(Op.ENQUEUE)] == list(range(2000))
    assert len(fila.enqueue_sizes) < 200


@pytest.mark.parametrize("seed", range(20))
def test_a_line_keeps_the_order_whatever_its_calls_wait_for(seed: int) -> None:
    draw, line, numbers = random.Random(seed), Line(), itertools.count()
    expected: list[int] = []
    returned: list[int] = []

    async def pause() -> None:
        for _ in range(draw.choice([0, 0, 0, 1, 2, 7])):
            await asyncio.sleep(0)

    async def step(number: int) -> int:
        await pause()
        if draw.random() < 0.1:
            raise asyncio.CancelledError
        expected.append(number)
        return number

    async def sender() -> None:
        for _ in range(20):
            await pause()
            returned.append(await line.wait(step(next(numbers))))

    async def main() -> None:
        await asyncio.gather(*(sender() for _ in range(1 + seed)), return_exceptions=True)

    asyncio.run(main())
    assert (returned, line.length) == (sorted(expected), 0)


def test_settings_come_from_a_host_that_serves_and_outlast_an_outage(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    seen: list[Any] = []
    with (
        peer(refuse(503, "no_quorum"), refuse(503, "no_quorum")) as first,
        peer(answer(200, SETTINGS), refuse(503, "starting")) as second,
        peer(lambda link: serve_fila(link, seen)) as fila,
        tanda.Jobs(f"http://{first},{second}", addresses=fila) as jobs,
    ):
        job = define(jobs).options(priority=1)
        job.send()
        job.send()
        monkeypatch.setattr(_queues, "MAX_AGE", 0)
        job.send()
    assert [b"rank" in it for it in seen] == [True] * 3


@pytest.mark.parametrize(
    ("when", "times"),
    [
        ("@daily", {"cron": "@daily"}),
        (
            Cron("@daily", "UTC", spread=2),
            {"cron": "@daily", "time_zone": "UTC", "spread_ms": 2000},
        ),
        (timedelta(minutes=1), {"every_ms": 60_000}),
        (
            Every(60, spread=2, catch_up=3),
            {"every_ms": 60_000, "spread_ms": 2000, "catch_up_ms": 3000},
        ),
    ],
)
@pytest.mark.usefixtures("known_settings")
def test_a_schedule_has_the_given_times(when: Any, times: dict[str, object]) -> None:
    bodies: list[Any] = []

    def record(link: Connection) -> None:
        [length] = re.findall(r"(?i)content-length: (\d+)", read_head(link))
        bodies.append(json.loads(link.input.read(int(length))))
        link.send(b"HTTP/1.1 400 X\r\ncontent-length: 0\r\n\r\n")

    with (
        peer(record) as address,
        tanda.Jobs(f"http://{address}") as jobs,
        pytest.raises(tanda.ManagementError),
    ):
        define(jobs).schedule("s", when)
    [body] = bodies
    assert body == {**times, "paused": False, "message": body["message"]}


def test_the_error_of_an_ignored_unique_key_names_all_settings() -> None:
    with peer(answer(200, SETTINGS)) as address:
        job = tanda.Jobs(f"http://{address}").define("a", unique=lambda: 1)(lambda job: None)
        with pytest.raises(tanda.InvalidArgumentError) as raised:
            job.send()
    settings = 'ordering-key: ["header:tanda-unique"]', "missing-ordering-key: unordered"
    for text in *settings, "debounce: 0", "dead-letter queue are empty", "new queue":
        assert text in str(raised.value)


@pytest.mark.parametrize("refusal", ["item", "request", "connection"])
@pytest.mark.usefixtures("known_settings")
def test_the_error_of_an_oversized_job_has_its_size(
    refusal: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse_job(link: Connection) -> None:
        for op, request_id, _ in link.fila():
            code = wire.ErrorCode.INVALID_FRAME
            if refusal == "item":
                result = wire.u32(1) + bytes([code]) + bytes(17) + wire.u16(0)
                link.send(fila_frame(op + 1, request_id, result))
            elif refusal == "request":
                link.send(fila_frame(Op.ERROR, request_id, error_body(code)))
            else:
                return

    if refusal != "item":
        monkeypatch.setattr("tanda.fila._session._DEFAULT_MAX_FRAME", 1500)
    with peer(refuse_job) as address, tanda.Jobs(addresses=address) as jobs:
        job = jobs.define("a")(lambda job, text: None)
        size = len(job.message("x" * 2000).payload)
        with pytest.raises(tanda.TandaError, match=f"{size} bytes.*limits.max_message"):
            job.send("x" * 2000)


@pytest.mark.parametrize(
    ("address", "secure", "host"),
    [("a:80", False, "a"), ("[::1]:443", True, "[::1]"), ("a:443", False, "a:443")],
)
def test_an_upgrade_omits_the_default_port(address: str, secure: bool, host: str) -> None:
    request = UpgradeExchange(Upgrade("/", None), address, secure=secure).request(None)
    assert f"Host: {host}\r\n".encode() in request


def test_asyncio_needs_no_executor_and_outlives_the_main_thread() -> None:
    program = """
import asyncio, sys, threading, tanda

async def main():
    asyncio.get_running_loop().run_in_executor = None
    async with tanda.AsyncJobs(sys.argv[1], addresses=sys.argv[2]) as jobs:
        await jobs.define("a")(lambda job: None).options(priority=1).send()
        print(await jobs.management.schedules("jobs"))

threading.Thread(target=lambda: (threading.main_thread().join(), asyncio.run(main()))).start()
"""
    empty = answer(200, {"schedules": [], "next_cursor": None})
    with peer(answer(200, SETTINGS), empty) as address, queue_peer() as fila:
        command = sys.executable, "-c", program, f"http://{address}", fila.address
        env = os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)}
        assert subprocess.check_output(command, env=env, timeout=TIMEOUT) == b"[]\n"


def test_a_time_limit_on_the_last_attempt_rejects_the_job() -> None:
    seen: list[Any] = []
    scripts = answer(200, SETTINGS), upgrade(seen)
    with peer(*scripts) as address, tanda.Jobs(f"http://{address}") as jobs:
        jobs.define("a", attempts=1)(lambda job: job.delivery.cancelled.wait(TIMEOUT))
        with jobs.start(timeout=0.01, concurrency=1):
            until(lambda: len(seen) == 2)
    assert b"tanda:reject:TimeoutError" in seen[1]


def test_a_forked_child_opens_its_own_connection() -> None:
    program = """
import os, tanda
jobs = tanda.Jobs(os.environ["URL"])
job = jobs.define("a")(lambda job: None)
if os.fork():
    os.wait()
job.send()
jobs.close()
"""
    seen: list[Any] = []
    with peer(*[answer(200, SETTINGS), upgrade(seen)] * 2) as address:
        env = os.environ | {"URL": f"http://{address}", "PYTHONPATH": os.pathsep.join(sys.path)}
        subprocess.run([sys.executable, "-c", program], env=env, check=True, timeout=TIMEOUT)
    assert len(seen) == 4


def test_sends_that_began_before_a_creation_ended_do_not_repeat_it(monkeypatch) -> None:
    """The second send learns that the queue was missing only after the first has created it."""
    management, created = Management("http://broker.invalid"), []
    monkeypatch.setattr(management._http, "request", lambda *request: created.append(request))
    queues, first, second = _queues.Queues(management), Wait(), Wait()
    queues.create("jobs", first)
    queues.create("jobs", second)
    assert len(created) == 1
    queues.create("jobs", Wait())  # The queue may have been deleted.
    assert len(created) == 2
