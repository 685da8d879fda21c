"""Clients in forked children, in process pools, under gevent and under gunicorn."""

import os
import signal
import socket
import subprocess
import sys
import threading
from collections import defaultdict
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

import pytest
from http_peer import http_peer
from peer import TIMEOUT, Connection, fire_frame, until
from queue_peer import QueuePeer, queue_peer

import tanda
from tanda.fila._wire import Op
from tanda.firemq._wire import Op as FireOp

PROGRAMS = Path(__file__).with_name("programs")
START_TIMEOUT = 3 * TIMEOUT

both_models = pytest.mark.parametrize("model", ["threads", "gevent"])


@contextmanager
def python(*arguments: str, env: Any = (), **options: Any) -> Iterator[subprocess.Popen[bytes]]:
    env = {**os.environ, "PYTHONPATH": str(Path(tanda.__file__).parents[1]), **dict(env)}
    command = [sys.executable, *arguments]
    with subprocess.Popen(command, cwd=PROGRAMS, env=env, process_group=0, **options) as process:
        try:
            yield process
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


def run(scenario: str, address: str, model: str = "threads") -> None:
    # Python warns about each fork of a process that has threads.
    arguments = "-Wignore::DeprecationWarning", "forking.py", scenario, address, model
    with python(*arguments, stderr=subprocess.PIPE) as process:
        assert process.communicate(timeout=START_TIMEOUT)[1].decode() == ""
        assert process.returncode == 0


def payloads(peer: QueuePeer) -> list[list[bytes]]:
    """Return what each connection has sent, in the order of the connections."""
    sent = defaultdict(list)
    for request in peer.of(Op.ENQUEUE):
        sent[request.connection].append(request.subject)
    return [sent[number] for number in range(peer.connections)]


@both_models
def test_each_process_sends_on_its_own_connection(model: str) -> None:
    with queue_peer() as peer:
        run("send", peer.address, model)
    assert payloads(peer) == [[b"parent"] * 2, [b"child"] * 4, [b"grandchild"]]


@both_models
def test_each_process_has_its_own_http_connections(model: str) -> None:
    with http_peer() as api:
        run("manage", api.address, model)
    assert [it.connection for it in api.requests] == [0, 0, 1, 1, 2, 2, 0, 0]


def test_greenlets_share_the_http_connections() -> None:
    with http_peer() as api:
        run("burst", api.address, "gevent")
    assert len(api.requests) == 200
    assert api.accepted < 50  # On a busy machine, a write may replace an idle connection.


@both_models
def test_a_child_runs_only_its_own_workers(model: str) -> None:
    with queue_peer(jobs=4) as peer:
        run("consume", peer.address, model)
    assert [it.connection for it in peer.of(Op.CONSUME)] == [0, 0, 1]
    assert [it.connection for it in peer.of(Op.ACK)] == [1, 0, 0]
    assert {it.connection for it in peer.of(Op.EXTEND_LEASE, Op.NACK)} == {0}


@both_models
def test_a_child_does_not_keep_the_parents_connection_open(model: str) -> None:
    with (
        queue_peer() as peer,
        python(
            "forking.py", "outlive_parent", peer.address, model, stdin=subprocess.PIPE
        ) as parent,
    ):
        assert parent.wait(START_TIMEOUT) == 0
        until(lambda: not peer.open)
        parent.stdin.close()
        until(lambda: payloads(peer) == [[], [b"child"]])


@pytest.mark.parametrize("scenario", ["publish", "publish_async"])
def test_firemq_publishes_after_a_fork(scenario: str) -> None:
    def serve() -> None:
        with listener.accept()[0] as sock:
            connection = Connection(sock)
            with connection.input, suppress(OSError):
                for _, header, body in connection.fire():
                    published.append((body, sock))
                    connection.send(fire_frame(FireOp.CONFIRM, {"upto": header["seq"]}))

    published: list[tuple[bytes, object]] = []
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(START_TIMEOUT)
        threads = [threading.Thread(target=serve) for _ in range(2)]
        for thread in threads:
            thread.start()
        run(scenario, f"127.0.0.1:{listener.getsockname()[1]}")
        for thread in threads:
            thread.join()
    assert [body for body, _ in published] == [b"child", b"parent"]
    assert published[0][1] is not published[1][1]


def test_an_asyncio_client_has_its_own_connection_in_a_child() -> None:
    with queue_peer() as peer:
        run("send_async", peer.address)
    assert payloads(peer) == [[b"parent"], [b"child"], [b"inherited"] * 2]


def test_a_handler_uses_a_process_pool_that_sends() -> None:
    with queue_peer(jobs=4) as peer, python("forking.py", "pool", peer.address, "") as process:
        assert process.wait(START_TIMEOUT) == 0
    parent, *children = payloads(peer)
    assert parent == [] and sum(map(len, children)) == 4
    assert [it.subject[:18] for it in peer.of(Op.ACK, Op.NACK)] == [b"tanda:reject:child"] * 4


def test_two_clients_connect_at_once_under_gevent() -> None:
    with queue_peer() as peer:
        run("two_clients", peer.address, "gevent")
    assert len(peer.of(Op.ENQUEUE)) == 2


@pytest.mark.parametrize(
    ("worker_class", "patch_first"), [("sync", ""), ("gevent", ""), ("gevent", "yes")]
)
def test_django_under_gunicorn_with_preload(worker_class: str, patch_first: str) -> None:
    with queue_peer(jobs=1) as peer, socket.create_server(("127.0.0.1", 0)) as listener:
        flags = "--preload", f"--worker-class={worker_class}", f"--bind=fd://{listener.fileno()}"
        env = {"ADDRESS": peer.address, "PATCH_FIRST": patch_first}
        with (
            python(
                "-m",
                "gunicorn",
                *flags,
                "--no-control-socket",
                "web",
                env=env,
                pass_fds=[listener.fileno()],
            ) as server,
            closing(HTTPConnection(*listener.getsockname(), timeout=START_TIMEOUT)) as http,
        ):
            http.request("GET", "/")
            assert http.getresponse().read() == b"ok"
            http.close()
            server.terminate()
            assert server.wait(START_TIMEOUT) == 0
    assert payloads(peer) == [[], [], [b"request"], [b"request"]]
    assert len(peer.of(Op.ACK)) == 1
