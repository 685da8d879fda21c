"""Named jobs and HTTP requests with silent hosts and failing proxies, and the limit of a send."""

import asyncio
import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Any, Self

import pytest
from manual_peer import manual_peer
from peer import TIMEOUT, Connection, fila_frame, peer, until
from test_clients import error_body
from test_named_jobs_connection import SETTINGS, answer, read_head, refuse, serve_fila, upgrade

import tanda
from tanda import _dial
from tanda._options import Upgrade
from tanda._portal import Portal
from tanda._url import Host
from tanda.fila._upgrade import UpgradeExchange
from tanda.fila._wire import ErrorCode, Op
from tanda.jobs import _queues
from tanda.management import Management
from tanda.management._attempt import Attempt
from tanda.management._hosts import Hosts

HOUR = 3600
NO_SCHEDULES = answer(200, {"schedules": [], "next_cursor": None})


class App:
    def __init__(self, portal: Portal | None, *arguments: Any, **options: Any) -> None:
        self._portal = portal
        self.jobs: Any = (tanda.AsyncJobs if portal else tanda.Jobs)(*arguments, **options)
        self._job = self.jobs.define("a")(lambda job: None)

    def send(self, **options: Any) -> Any:
        return self._finish(self._job.options(**options).send())

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._finish(self.jobs.close(0))

    def _finish(self, result: Any) -> Any:
        return self._portal.run(result) if self._portal else result


Open = Callable[..., App]


@pytest.fixture(params=[False, True], ids=["blocking", "asyncio"])
def open_app(request: pytest.FixtureRequest) -> Iterator[Open]:
    portal = Portal(print) if request.param else None
    yield lambda *arguments, **options: App(portal, *arguments, **options)
    if portal:
        portal.close(asyncio.sleep(0))


@pytest.fixture
def silent() -> Iterator[str]:
    """The kernel accepts connections to this address, as it does for a frozen process."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        yield f"127.0.0.1:{listener.getsockname()[1]}"


def test_a_slow_get_is_overlapped_and_later_requests_avoid_its_host(
    silent: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("tanda.management._hosts._OVERLAP_DELAY", 0.01)
    with peer(NO_SCHEDULES, answer(200, {})) as address:
        management = Management(f"http://{silent},{address}", timeout=HOUR)
        assert management.schedules("jobs") == []
        management.delete_schedule("jobs", "daily")


def test_a_write_is_not_overlapped_but_the_next_one_avoids_a_silent_host(silent: str) -> None:
    with peer(answer(200, {})) as address:
        management = Management(f"http://{silent},{address}", timeout=0.05)
        with pytest.raises(tanda.ConnectionLostError) as raised:
            management.delete_schedule("jobs", "daily")
        assert raised.value.outcome_unknown
        management._http._timeout = TIMEOUT
        management.delete_schedule("jobs", "daily")


@pytest.mark.usefixtures("known_settings")
def test_requests_start_with_the_host_of_the_fila_connection(
    silent: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_dial, "_CONNECT_DELAY", 0.05)
    monkeypatch.setattr(_dial, "_HANDSHAKE_DELAY", 0.1)
    monkeypatch.setattr(_dial, "_SILENT_ROUNDS", ())
    with peer(upgrade([]), answer(200, {})) as address:
        with App(None, f"http://{silent},{address}") as app:
            app.send()
        app.jobs.management.delete_schedule("jobs", "daily")


@pytest.mark.parametrize("status", [502, 504])
def test_the_error_of_a_gateway_is_retryable(status: int) -> None:
    with peer(answer(status, ""), answer(status, "")) as address:
        management = Management(f"http://{address}")
        with pytest.raises(tanda.ManagementError) as read:
            management.schedules("jobs")
        with pytest.raises(tanda.ManagementError) as write:
            management.delete_schedule("jobs", "daily")
    assert (read.value.retryable, read.value.outcome_unknown) == (True, False)
    assert (write.value.retryable, write.value.outcome_unknown) == (True, True)


def test_only_a_read_goes_to_the_next_host_after_the_503_of_a_proxy() -> None:
    with peer(answer(503, ""), answer(503, "")) as proxy, peer(NO_SCHEDULES) as other:
        with pytest.raises(tanda.ManagementError, match="503"):
            Management(f"http://{proxy},{other}").delete_schedule("jobs", "daily")
        assert Management(f"http://{proxy},{other}").schedules("jobs") == []


def test_a_send_outlasts_a_503_to_the_creation_of_its_queue(open_app: Open) -> None:
    missing = refuse(404, "queue_not_found")
    scripts = missing, answer(503, ""), missing, answer(200, {}), answer(200, SETTINGS)
    with (
        peer(*scripts) as address,
        peer(lambda link: serve_fila(link, [])) as fila,
        open_app(f"http://{address}", addresses=fila) as app,
    ):
        app.send(priority=1)


def test_a_send_outlasts_a_proxy_without_a_backend(open_app: Open) -> None:
    scripts = answer(502, ""), read_head, answer(200, SETTINGS), answer(503, ""), read_head
    with peer(*scripts, upgrade([])) as address, open_app(f"http://{address}") as app:
        app.send(priority=1)


def test_a_first_send_fails_at_once_if_nothing_listens(open_app: Open) -> None:
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        app = open_app(f"http://127.0.0.1:{unused.getsockname()[1]}")
        with app, pytest.raises(tanda.ConnectionLostError, match="Connection refused"):
            app.send()


def test_sends_use_the_old_settings_during_a_refresh(
    open_app: Open, monkeypatch: pytest.MonkeyPatch
) -> None:
    seen: list[bytes] = []
    may_answer = threading.Event()

    def answer_late(link: Connection) -> None:
        monkeypatch.setattr(_queues, "MAX_AGE", HOUR)
        assert may_answer.wait(TIMEOUT)
        answer(200, SETTINGS | {"priority_header": "level"})(link)

    with (
        peer(answer(200, SETTINGS), answer_late) as address,
        peer(lambda link: serve_fila(link, seen)) as fila,
        open_app(f"http://{address}", addresses=fila) as app,
    ):
        app.send(priority=1)
        monkeypatch.setattr(_queues, "MAX_AGE", 0)
        app.send(priority=1)
        assert b"rank" in seen[1]
        may_answer.set()
        until(lambda: app.send(priority=1) and b"level" in seen[-1])


@pytest.mark.parametrize("has_settings", [True, False], ids=["connection", "settings"])
def test_reconnect_wait_limits_the_wait_for_a_silent_host(
    open_app: Open, silent: str, has_settings: bool, request: pytest.FixtureRequest
) -> None:
    if has_settings:
        request.getfixturevalue("known_settings")
    with (
        open_app(f"http://{silent}", reconnect_wait=0.05) as app,
        pytest.raises(tanda.ConnectionLostError, match="reconnect_wait") as raised,
    ):
        app.send()
    assert not raised.value.outcome_unknown


@pytest.mark.usefixtures("known_settings")
def test_reconnect_wait_limits_the_creation_of_a_queue(open_app: Open, silent: str) -> None:
    def lack_queue(link: Connection) -> None:
        for _, request_id, _ in link.fila():
            link.send(fila_frame(Op.ERROR, request_id, error_body(ErrorCode.QUEUE_NOT_FOUND)))

    def fails_in_time() -> bool:
        with pytest.raises(tanda.ConnectionLostError, match="reconnect_wait") as raised:
            app.send()
        return "creation" in str(raised.value) and not raised.value.outcome_unknown

    with (
        peer(lack_queue) as fila,
        open_app(f"http://{silent}", addresses=fila, reconnect_wait=0.1) as app,
    ):
        until(fails_in_time)


@pytest.mark.usefixtures("known_settings")
def test_a_send_that_runs_out_of_time_says_whether_it_has_left(open_app: Open) -> None:
    def is_in_doubt() -> bool:
        with pytest.raises(tanda.ConnectionLostError, match="reconnect_wait") as raised:
            app.send(headers={"late": ""})
        return raised.value.outcome_unknown

    with manual_peer() as fila, open_app(addresses=fila.address, reconnect_wait=0.05) as app:
        until(is_in_doubt)
        fila.is_up = False
        fila.accept().close()
        until(lambda: fila.refused)
        assert not is_in_doubt()
        fila.is_up = True
        link = fila.accept()

        def has_sent() -> object:
            with suppress(tanda.ConnectionLostError):
                app.send()
            return link.of(Op.ENQUEUE)

        until(has_sent)
        assert b"late" not in link.expect(Op.ENQUEUE).body


@pytest.mark.parametrize(
    ("status", "body", "is_of_proxy"),
    [
        (400, b"", True),
        (403, b"", True),
        (426, b"", True),
        (426, b'{"error": {"code": "upgrade_required", "message": "no"}}', True),
        (403, b'{"error": {"code": "forbidden", "message": "no"}}', False),
    ],
)
def test_an_upgrade_that_a_proxy_refuses_names_the_alternative(
    status: int, body: bytes, is_of_proxy: bool
) -> None:
    exchange = UpgradeExchange(Upgrade("/", None), "a:80", secure=False)
    with pytest.raises(tanda.TandaError) as raised:
        exchange.feed(b"HTTP/1.1 %d X\r\n\r\n%s" % (status, body))
    assert [it in str(raised.value) for it in ("WebSocket", "`addresses`")] == [is_of_proxy] * 2


@pytest.mark.parametrize("first_answers", [[None], [None, "no_leader"]], ids=["single", "failed"])
def test_a_get_is_repeated_while_a_host_is_silent(
    first_answers: list[str | None], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("tanda.management._hosts._OVERLAP_DELAY", 0.01)
    monkeypatch.setattr("tanda.management._hosts._REPEAT_DELAY", 0.01)
    hosts = [Host("host", port) for port in range(len(first_answers))]
    unused = dict(zip(hosts, first_answers, strict=True))
    has_ended = threading.Event()

    def send(attempt: Attempt) -> bytes:
        code = unused.pop(attempt.host, "")
        if code:
            raise tanda.ManagementError("", 503, code)
        if code is None or attempt.host != hosts[-1]:
            has_ended.wait(TIMEOUT)
            raise tanda.ConnectionLostError("silent")
        return b"ok"

    assert Hosts(hosts).request(send, is_read=True) == b"ok"
    has_ended.set()
