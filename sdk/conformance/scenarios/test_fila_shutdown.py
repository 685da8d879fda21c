"""Fila: a worker's shutdown, which uses no attempt."""

import pytest

from suite.checks import LONG_MS, has, sleep_until


def test_shutdown_drains(connect, fila, broker, name):
    fila.fill(fila.create(name), [b"x"] * 2)
    worker = connect.worker(fila, name, concurrency=3)
    jobs = [worker.next(), worker.next()]
    stopping = worker.stop()
    broker.wait_for(name, active_consumers=0)
    fila.send(name, b"late").ok()
    stopping.assert_pending()
    for job in jobs:
        assert not worker.is_cancelled(job)
        worker.finish(job)
    stopping.ok()
    has(broker.api(f"tanda/queues/{name}")["counts"], depth=1, in_flight=0)
    worker.assert_quiet()


def test_shutdown_leaves_no_delivery_in_transit_leased(connect, fila, broker, fila_proxy, name):
    fila.create(name, max_attempts=1, visibility_timeout_ms=LONG_MS)
    worker = connect.worker(connect.fila(fila_proxy.port), name, concurrency=2)
    # A first job proves that the worker has read its subscription's confirmation.
    fila.send(name).ok()
    worker.finish(worker.next())
    broker.wait_for(name, depth=0, in_flight=0)
    fila_proxy.passes_replies.clear()
    fila.send(name).ok()
    broker.wait_for(name, in_flight=1)
    stopping = worker.stop()
    broker.wait_for(name, active_consumers=0)
    fila_proxy.passes_replies.set()
    stopping.ok()
    broker.wait_for(name, depth=1, in_flight=0)


def test_deployments_use_no_attempt(connect, fila, broker, name):
    fila.fill(fila.create(name, max_attempts=1, visibility_timeout_ms=LONG_MS), [b"x"])
    for _ in range(3):
        client = connect.fila(broker)
        worker = connect.worker(client, name, concurrency=1)
        job = worker.next()
        has(job["message"], attempt=1)
        worker.stop(timeout_ms=50).outcome()
        client.close().ok()
        assert worker.cancel_cause(job) == "shutdown"
        broker.wait_for(name, ready=1, in_flight=0)
    has(fila.subscribe(name).next(), attempt=1)
    broker.wait_for(f"{name}.dlq", depth=0)


@pytest.mark.except_sdk("rust")  # The worker drops the future of a cancelled handler.
def test_a_handler_that_ignores_the_shutdown_keeps_its_lease(connect, fila, broker, name):
    fila.create(name, max_attempts=1, visibility_timeout_ms=2000)
    worker = connect.worker(fila, name, concurrency=1, ignore_cancel=True)
    fila.send(name).ok()
    job = worker.next()
    try:
        stopping = worker.stop(timeout_ms=1)
        assert worker.cancel_cause(job) == "shutdown"
        broker.wait_for(name, active_consumers=0)
        successor = connect.fila(broker).subscribe(name)
        sleep_until(job["message"]["lease_expires_at_ms"] + 500)
        successor.assert_quiet()
        has(broker.api(f"tanda/queues/{name}")["counts"], depth=0, in_flight=1)
    finally:
        worker.finish(job)
    stopping.outcome()
    has(successor.next(), id=job["message"]["id"], attempt=1)


@pytest.mark.parametrize("first", ["stop", "outage"])
def test_shutdown_outlasts_a_lost_connection(connect, fila, broker, fila_proxy, name, first):
    fila.fill(fila.create(name, max_attempts=1, visibility_timeout_ms=LONG_MS), [b"x"])
    client = connect.fila(fila_proxy.port)
    worker = connect.worker(client, name, concurrency=1)
    job = worker.next()
    if first == "stop":
        worker.stop()
        broker.wait_for(name, active_consumers=0)
    fila_proxy.take_down()
    client.wait_for_states("reconnecting")
    stopping = worker.stopping or worker.stop()
    stopping.assert_pending()
    fila_proxy.is_up = True
    client.wait_for_states("reconnecting", "connected")
    assert not worker.is_cancelled(job)
    worker.finish(job)
    stopping.ok()
    broker.wait_for(name, depth=0, in_flight=0, active_consumers=0)
    broker.wait_for(f"{name}.dlq", depth=0)


def test_a_second_stop_shortens_the_grace_period(connect, fila, broker, name):
    fila.fill(fila.create(name, max_attempts=1, visibility_timeout_ms=LONG_MS), [b"x"])
    worker = connect.worker(fila, name, concurrency=1)
    job = worker.next()
    first = worker.stop(timeout_ms=LONG_MS)
    broker.wait_for(name, active_consumers=0)
    assert not worker.is_cancelled(job)
    worker.stop(timeout_ms=50).outcome()
    first.outcome()
    assert worker.cancel_cause(job) == "shutdown"
    broker.wait_for(name, ready=1, in_flight=0)
