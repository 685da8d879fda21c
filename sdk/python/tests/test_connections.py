"""The choice of an address, dead brokers, and locks that outlast a reconnect."""

import asyncio
import socket
import struct
import threading

import pytest
from peer import TIMEOUT, Connection, fila_frame, fire_frame, peer
from test_clients import error_body, ignore_fire
from test_recovery import NOTE

import tanda
from tanda import _dial, _socket, fila, firemq
from tanda.fila._wire import ErrorCode, Op
from tanda.firemq import _recovery
from tanda.firemq._endpoint import parse_hosts
from tanda.firemq._wire import Op as FireOp


def resolve_to(monkeypatch: pytest.MonkeyPatch, *addresses: str) -> None:
    ports = [int(it.split(":")[1]) for it in addresses]
    found = [(socket.AF_INET, socket.SOCK_STREAM, 0, "", ("127.0.0.1", it)) for it in ports]
    monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: found)
    monkeypatch.setattr(_dial, "_CONNECT_DELAY", TIMEOUT)


def test_a_url_lists_hosts() -> None:
    endpoints = parse_hosts("fire://u:a,b@h:1,[::1]/x,y")
    assert [it.address for it in endpoints] == ["h:1", "[::1]:5673"]
    assert {(it.password, it.vhost) for it in endpoints} == {("a,b", "x,y")}
    for url in "fire://h,/v", "fire://a,fire://b", "fire://u:1,a/b@h":
        with pytest.raises(tanda.InvalidArgumentError):
            parse_hosts(url)


def test_a_refused_request_moves_to_the_next_ip_address(monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(connection: Connection) -> None:
        for _, request_id, _ in connection.fila():
            connection.send(fila_frame(Op.ERROR, request_id, error_body(ErrorCode.NODE_NOT_READY)))

    def confirm(connection: Connection) -> None:
        for _, request_id, _ in connection.fila():
            connection.send(fila_frame(Op.ENQUEUE.reply, request_id, struct.pack(">I20x", 1)))

    with peer(refuse) as first, peer(confirm) as second:
        resolve_to(monkeypatch, first, second)
        with fila.Client("broker.invalid") as client:
            assert client.producer.send(fila.Message("jobs", b""))


def test_a_dead_node_does_not_delay_one_that_becomes_ready(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_dial, "_CONNECT_DELAY", 0.001)
    monkeypatch.setattr(_dial, "_HANDSHAKE_DELAY", 0.002)
    discarded: list[str] = []

    async def open(attempt: _dial.Attempt) -> str:
        if attempt.target.address == "dead":
            with pytest.raises(asyncio.CancelledError):
                await asyncio.Event().wait()
        elif not attempt.is_repeat:
            raise tanda.ServerError("not ready", retryable=True)
        return attempt.target.address

    hosts = [_dial.Target(it, "127.0.0.1", 1) for it in ("dead", "electing")]
    winner = asyncio.run(_dial.Dialer(open, discarded.append, TIMEOUT).dial(hosts, None))
    assert (winner, discarded) == ("electing", ["dead"])


@pytest.mark.parametrize("idle", [0, 30])
def test_tcp_keepalive_is_set(idle: int) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        address = socket.AF_INET, socket.SOCK_STREAM, 0, "", server.getsockname()
        with asyncio.run(_socket.connect(address, idle)) as sock:
            assert bool(sock.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE)) == bool(idle)
            assert not idle or sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL) == 10


def test_an_unanswered_write_is_noticed_without_heartbeats() -> None:
    with (
        peer(ignore_fire) as address,
        firemq.Client(
            f"fire://{address}", heartbeat=0, tcp_keepalive=0.05, reconnect=False
        ) as client,
        pytest.raises(tanda.ConnectionLostError, match="was silent"),
    ):
        client.publish(NOTE)


def test_a_deadline_does_not_run_during_a_pause() -> None:
    resume = threading.Event()

    def script(connection: Connection) -> None:
        connection.send(fire_frame(FireOp.FLOW, {"pause": True}))
        for _ in connection.fire():
            resume.wait(TIMEOUT)
            connection.send(fire_frame(FireOp.FLOW, {"pause": False}))

    async def run(url: str) -> None:
        async with firemq.AsyncClient(url, request_timeout=0.02, reconnect=False) as client:
            request = asyncio.create_task(client.purge_queue("jobs"))
            ended, _ = await asyncio.wait([request], timeout=0.1)
            resume.set()
            with pytest.raises(tanda.ConnectionLostError, match="no reply"):
                await request
            assert not ended

    with peer(script) as address:
        asyncio.run(run(f"fire://{address}"))


@pytest.mark.parametrize(
    ("code", "waited", "text"), [(405, 75, "still locked 75 s"), (404, 50, "404")]
)
def test_a_lasting_refusal_ends_the_subscription(
    monkeypatch: pytest.MonkeyPatch, code: int, waited: int, text: str
) -> None:
    now = 0
    monkeypatch.setattr(_recovery, "monotonic", lambda: now)
    monkeypatch.setattr(_recovery, "_RETRY_DELAY", 0)

    def accept(connection: Connection) -> None:
        frames = connection.fire()
        connection.send(fire_frame(FireOp.OK, {"rid": next(frames)[1]["rid"]}))

    def refuse(connection: Connection) -> None:
        nonlocal now
        for _, header, _ in connection.fire():
            now += 25
            connection.send(fire_frame(FireOp.ERROR, {"rid": header["rid"], "code": code}))

    with peer(accept, refuse) as address, firemq.Client(f"fire://{address}") as client:
        subscription = client.subscribe("jobs", exclusive=True)
        with pytest.raises(tanda.ServerError, match=text) as refusal:
            subscription.receive(TIMEOUT)
    assert (refusal.value.code, now) == (code, waited)
