"""The thread of a blocking client. A signal handler may call it inside another call."""

import asyncio
import socket
from contextlib import suppress

import pytest

from tanda._future import resolve
from tanda._pipeline import Pipeline
from tanda._portal import Portal


@pytest.fixture
def portal():
    portal = Portal(print)
    yield portal
    portal.close(asyncio.sleep(0))


@pytest.mark.parametrize("interrupts", [False, True])
@pytest.mark.parametrize("waits", [False, True])
def test_an_item_does_not_wait_for_an_interrupted_submit(portal, monkeypatch, interrupts, waits):
    async def echo(item, future):
        resolve(future, item)

    def try_echo(item, future):
        resolve(future, item)
        return True

    def call_after_signal(*arguments):
        monkeypatch.undo()
        assert pipeline.submit("inner").result(30) == "inner"
        if interrupts:
            raise KeyboardInterrupt
        return portal.call(*arguments)

    pipeline = Pipeline(portal, echo, None if waits else try_echo)
    monkeypatch.setattr(portal, "call", call_after_signal)
    with suppress(KeyboardInterrupt):
        pipeline.submit("outer")
    assert pipeline.submit("later").result(30) == "later"


def test_no_item_overtakes_one_that_waits(portal):
    submitted = []

    def try_submit(item, future, *, has_waited=False):
        if item % 7 == 3 and not has_waited:
            return False
        submitted.append(item)
        resolve(future, item)
        return True

    async def submit(item, future):
        await asyncio.sleep(0)
        try_submit(item, future, has_waited=True)

    pipeline = Pipeline(portal, submit, try_submit)
    for item in range(3000):
        future = pipeline.submit(item)
        if item % 11 == 0:
            future.result(30)
    future.result(30)
    assert submitted == list(range(3000))


def test_an_endless_chain_of_callbacks_still_reads_the_sockets(portal):
    async def iterations_until_readable():
        loop, readable = asyncio.get_running_loop(), asyncio.Event()
        reader, writer = socket.socketpair()
        with reader, writer:
            writer.send(b"x")
            loop.add_reader(reader, readable.set)
            count = 0
            while not readable.is_set() and count < 1000:
                await asyncio.sleep(0)
                count += 1
            loop.remove_reader(reader)
        return count

    assert portal.run(iterations_until_readable()) < 20
