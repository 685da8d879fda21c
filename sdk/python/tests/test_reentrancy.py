"""A signal handler may call the client while it has interrupted another call."""

import asyncio
import threading
from contextlib import suppress

import pytest

from tanda._future import resolve
from tanda._portal import Pipeline, Portal


@pytest.fixture
def portal():
    portal = Portal()
    yield portal
    portal.close(asyncio.sleep(0))


@pytest.mark.parametrize("interrupts", [False, True])
def test_an_item_does_not_wait_for_an_interrupted_submit(portal, monkeypatch, interrupts):
    async def echo(item, future):
        resolve(future, item)

    def spawn_after_signal(coroutine):
        monkeypatch.undo()
        assert pipeline.submit("inner").result(30) == "inner"
        if interrupts:
            coroutine.close()
            raise KeyboardInterrupt
        return portal.spawn(coroutine)

    pipeline = Pipeline(portal, echo)
    monkeypatch.setattr(portal, "spawn", spawn_after_signal)
    with suppress(KeyboardInterrupt):
        pipeline.submit("outer")
    assert pipeline.submit("later").result(30) == "later"


def test_a_handler_thread_reports_while_the_main_thread_is_inside_a_call(portal):
    reported = threading.Event()
    with portal._lock:
        thread = threading.Thread(target=portal.post, args=[reported.set])
        thread.start()
        assert reported.wait(30)
    thread.join()
