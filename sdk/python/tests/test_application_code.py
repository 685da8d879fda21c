"""The application's log handlers, callbacks and interrupts change no job and no connection."""

import asyncio
import gc
import itertools
import logging
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

import pytest
from peer import TIMEOUT, until
from queue_peer import queue_peer

import tanda
from tanda import _log, _pipeline, fila
from tanda._reconnector import Reconnector
from tanda.fila._batcher import Batcher
from tanda.fila._job import Job
from tanda.fila._subscription import AsyncSubscription
from tanda.fila._wire import Op
from tanda.fila._worker import AsyncWorker
from tanda.jobs._shared import SharedCalls

MESSAGE = fila.Message("jobs", b"")
FAST = {"reconnect_delay": (0.01, 0.05)}


@pytest.fixture(params=["raises", "exits", "blocks"])
def misbehave(request):
    def misbehave(*_):
        misbehave.loops.append(asyncio._get_running_loop())
        if request.param == "blocks":
            misbehave.release.wait(2 * TIMEOUT)
        else:
            raise OSError if request.param == "raises" else SystemExit

    misbehave.loops, misbehave.release = [], threading.Event()
    yield misbehave
    misbehave.release.set()
    assert set(misbehave.loops) == {None}


@pytest.fixture
def on_log():
    handler = logging.Handler()
    logging.getLogger("tanda").addHandler(handler)
    yield lambda emit: setattr(handler, "emit", emit)
    logging.getLogger("tanda").removeHandler(handler)


def fail(delivery):
    secret = "a local variable"
    raise ValueError(len(secret))


def reconnect_and_fail_a_job(peer, client):
    peer.take_down()
    peer.is_up = True
    until(lambda: peer.connections == 2 and client.state is tanda.State.CONNECTED)
    peer._jobs += range(3)
    client.consumer.work("jobs", fail)
    until(lambda: len(peer.of(Op.NACK)) == 3)
    assert client.producer.send(MESSAGE).id
    assert peer.connections == 2


def test_a_log_handler_changes_nothing(on_log, misbehave):
    on_log(misbehave)
    with queue_peer() as peer, fila.Client(peer.address, **FAST) as client:
        reconnect_and_fail_a_job(peer, client)
        until(lambda: misbehave.loops)


@pytest.mark.parametrize("kind", ["on_state", "future"])
def test_a_callback_changes_nothing(misbehave, kind):
    options = {"on_state": misbehave} if kind == "on_state" else {}
    with queue_peer() as peer, fila.Client(peer.address, **FAST, **options) as client:
        if kind == "future":
            peer.ignored.add(Op.ENQUEUE)
            client.producer.submit(MESSAGE).add_done_callback(misbehave)
            until(lambda: peer.of(Op.ENQUEUE))
            peer.ignored.clear()
        reconnect_and_fail_a_job(peer, client)
        misbehave.release.set()


def test_submit_waits_while_too_many_callbacks_do(monkeypatch):
    def submit_all():
        for _ in range(200):
            client.producer.submit(MESSAGE).result(TIMEOUT)
            callbacks.submit(lambda: release.wait(TIMEOUT))

    monkeypatch.setattr(_pipeline, "_CALLBACKS_MAX", 10)
    release = threading.Event()
    with queue_peer() as peer, fila.Client(peer.address) as client, ThreadPoolExecutor(1) as pool:
        callbacks = client.consumer._portal._loop.callbacks
        submitting = pool.submit(submit_all)
        until(lambda: callbacks.backlog > 10)
        assert client.producer.send(MESSAGE).id
        wait([submitting], timeout=0.5)
        backlog = callbacks.backlog
        release.set()
        submitting.result(TIMEOUT)
    assert backlog <= 12


def test_a_callback_can_use_and_close_its_client():
    def on_state(state):
        if state is tanda.State.RECONNECTING:
            receipts.append(client.producer.send(MESSAGE))
            client.close()

    receipts = []
    with queue_peer() as peer, fila.Client(peer.address, on_state=on_state, **FAST) as client:
        peer.take_down()
        peer.is_up = True
        until(lambda: client.state is tanda.State.CLOSED)
    assert len(receipts) == 1


def test_a_slow_log_handler_sees_the_local_variables(on_log):
    def emit(record):
        until(lambda: peer.of(Op.NACK))
        worker.stop()
        worker.wait()
        traceback = record.exc_info[2]
        while traceback.tb_next:
            traceback = traceback.tb_next
        seen.append((traceback.tb_frame, traceback.tb_frame.f_locals.get("secret")))

    on_log(emit)
    seen = []
    with queue_peer() as peer, fila.Client(peer.address) as client:
        worker = client.consumer.work("jobs", fail)
        peer.deliver(1)
        until(lambda: seen)
    [(frame, secret)] = seen
    assert secret == "a local variable"
    until(lambda: not frame.f_locals)


@pytest.mark.parametrize("is_disabled", [False, True])
def test_only_the_program_itself_disables_the_logger(is_disabled):
    program = f"""
import logging.config, tanda
logging.getLogger("tanda").disabled = {is_disabled}
logging.config.dictConfig({{"version": 1}})
tanda._log.Log().error("a line")
"""
    source = Path(tanda.__file__).parents[1]
    done = subprocess.run(
        [sys.executable, "-c", program], cwd=source, capture_output=True, check=True
    )
    assert done.stderr == (b"" if is_disabled else b"a line\n")


def test_a_slow_log_holds_a_limited_number_of_lines(on_log):
    async def write(count):
        for _ in range(count):
            _log.Log().warning("a line")

    lines, release = [], threading.Event()
    on_log(lambda it: release.wait(TIMEOUT) and lines.append(it.getMessage()))
    asyncio.run(write(3000))
    release.set()
    _log.flush_log()
    until(lambda: len(lines) >= 1000)
    asyncio.run(write(1))
    until(lambda: "were lost" in lines[-1])
    assert len(lines) <= 1002


@pytest.mark.parametrize(
    ("kind", "method"),
    [
        (Reconnector, "_redial"),
        (Batcher, "_dispatch"),
        (Batcher, "_dispatch_to"),
        (AsyncSubscription, "_recover"),
        (AsyncWorker, "_receive"),
        (Job, "_settle"),
    ],
)
def test_a_bug_in_the_background_fails_the_calls(kind, method, monkeypatch, caplog):
    def bug(*_):
        if is_armed:
            raise ZeroDivisionError
        return original(*_)

    def send_until_closed():
        while True:
            try:
                client.producer.send(MESSAGE)
            except tanda.ConnectionLostError:
                continue

    original, is_armed = getattr(kind, method), False
    monkeypatch.setattr(kind, method, bug)
    with (
        queue_peer() as peer,
        ThreadPoolExecutor() as pool,
        fila.Client(peer.address, **FAST) as client,
    ):
        waiting = pool.submit(client.consumer.work("jobs", fail).wait)
        is_armed = True
        if kind in (AsyncWorker, Job):
            peer.deliver(1)
        else:
            peer.take_down()
            peer.is_up = method != "_dispatch"
        for call in pool.submit(send_until_closed), waiting:
            with pytest.raises(tanda.ClosedError, match="internal ZeroDivisionError"):
                call.result(TIMEOUT)
    until(lambda: "ZeroDivisionError" in caplog.text)


def interrupted_at(step, call):
    """Raise an error in the call's `step`, as a time limit may. Return whether it had one."""

    def count(frame, event, argument):
        if event in ("call", "c_return") and next(steps) == step:
            raised.append(TimeoutError("the time limit"))
            raise raised[0]

    steps, raised = itertools.count(), []
    # A collection would run the finalizers of abandoned coroutines, which ignore errors.
    gc.disable()
    try:
        sys.setprofile(count)
        call()
        sys.setprofile(None)
    except TimeoutError as error:
        assert raised == [error]
        return True
    finally:
        gc.enable()
    assert not raised, f"the error of step {step} has not reached its thread"
    return False


@pytest.mark.filterwarnings("ignore::RuntimeWarning")  # An interrupt may abandon a coroutine.
@pytest.mark.parametrize("method", ["send", "submit", "send_batch"])
def test_an_exception_at_any_step_of_a_send_reaches_only_its_thread(method):
    with queue_peer() as peer, fila.Client(peer.address) as client, ThreadPoolExecutor(1) as pool:
        argument = [MESSAGE] if method == "send_batch" else MESSAGE
        send = lambda: getattr(client.producer, method)(argument)
        for step in itertools.count():
            if not pool.submit(interrupted_at, step, send).result(TIMEOUT):
                break
            assert client.producer.submit(MESSAGE).result(TIMEOUT).id
        assert step > 20
        assert peer.connections == 1
    gc.collect()


def test_an_exception_at_any_step_leaves_no_shared_call_unstarted(monkeypatch):
    # An exception can leave a lock of `Thread.start` locked, and thereby that thread.
    threads = ThreadPoolExecutor(1)
    threads.submit(bool).result()

    def start_thread(function):
        sys.setprofile(None)
        threads.submit(function)

    monkeypatch.setattr("tanda.jobs._shared.start_thread", start_thread)
    calls = SharedCalls()
    with threads:
        for step in itertools.count():
            if not interrupted_at(step, lambda: calls.start(int)):
                break
            assert calls.start(int).result(TIMEOUT) == 0
            until(lambda: not calls.running())
    assert step > 3
