"""A client reuses at most 8 HTTP connections to each host, and further calls wait."""

import asyncio
import gc
import ssl
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from http_peer import http_peer
from peer import TIMEOUT, peer, until

import tanda
from tanda import fila
from tanda.management import AsyncManagement, Management

HOUR = 3600
POOL, HOSTS = "tanda.management._pool", "tanda.management._hosts"


def read(management):
    return management.schedules("jobs")


def write(management):
    return management.delete_schedule("jobs", "daily")


def in_threads(url, call, count, **options):
    management = Management(url, **options)
    with ThreadPoolExecutor(count) as threads:
        futures = [threads.submit(call, management) for _ in range(count)]
    return [it.exception() for it in futures if it.exception()]


def in_tasks(url, call, count, **options):
    async def main():
        management = AsyncManagement(url, **options)
        calls = [call(management) for _ in range(count)]
        return await asyncio.gather(*calls, return_exceptions=True)

    return [it for it in asyncio.run(main()) if isinstance(it, Exception)]


@pytest.fixture(params=[in_threads, in_tasks])
def failures_of_burst(request):
    return request.param


@pytest.fixture
def api(monkeypatch):
    """Time alone opens no connection, even on a busy machine."""
    monkeypatch.setattr(f"{POOL}._IDLE_MAX", HOUR)
    monkeypatch.setattr(f"{HOSTS}._REPEAT_DELAY", HOUR)
    with http_peer() as api:
        yield api


@pytest.mark.parametrize("call", [read, write])
def test_a_burst_shares_eight_connections(api, failures_of_burst, call):
    def answer_once_eight_run(_):
        until(lambda: len(api.requests) >= 8)
        return True

    api.on_request = answer_once_eight_run
    assert failures_of_burst(api.url, call, 1000) == []
    assert (api.accepted, len(api.requests)) == (8, 1000)


def test_waiting_calls_are_served_in_order(api):
    management = Management(api.url)
    (pool,) = management._http._pools.values()
    answers = threading.Semaphore(0)
    api.on_request = lambda _: answers.acquire(timeout=TIMEOUT)
    with ThreadPoolExecutor(12) as threads:
        for number in range(12):
            threads.submit(management.delete_schedule, "jobs", number)
            until(lambda number=number: len(pool._turns) > number)
        until(lambda: len(api.requests) == 8)
        for count in range(9, 13):
            answers.release()
            until(lambda count=count: len(api.requests) == count)
        answers.release(8)
    assert [it.path.rpartition("/")[2] for it in api.requests[8:]] == ["8", "9", "10", "11"]


def test_a_call_waits_beyond_its_timeout_while_others_get_answers(api, failures_of_burst):
    one_at_a_time = threading.Lock()

    def answer_slowly(_):
        with one_at_a_time:
            time.sleep(0.01)
        return True

    api.on_request = answer_slowly
    assert failures_of_burst(api.url, write, 300, timeout=2) == []


def test_calls_that_wait_for_a_silent_host_fail_unsent(api, failures_of_burst):
    api.may_answer.clear()
    failures = failures_of_burst(api.url, write, 200, timeout=1)
    assert len(failures) == 200
    assert all(isinstance(it, tanda.ConnectionLostError) for it in failures)
    in_doubt = [it for it in failures if it.outcome_unknown]
    until(lambda: len(api.requests) == len(in_doubt))
    assert len(in_doubt) < 50


def test_asyncio_calls_do_not_wait_forever_for_a_thread(api, monkeypatch):
    monkeypatch.setattr("tanda.management._threads._THREADS_MAX", 0)
    (failure,) = in_tasks(api.url, write, 1, timeout=0.01)
    assert isinstance(failure, tanda.ConnectionLostError)
    assert not failure.outcome_unknown


def test_a_read_that_waits_for_its_turn_is_not_repeated(api, monkeypatch):
    monkeypatch.setattr(f"{HOSTS}._REPEAT_DELAY", 0.001)
    management = Management(api.url)
    (pool,) = management._http._pools.values()
    api.may_answer.clear()
    with ThreadPoolExecutor(9) as threads:
        for _ in range(8):
            threads.submit(write, management)
        until(lambda: len(api.requests) == 8)
        reading = threads.submit(read, management)
        until(lambda: len(pool._turns) > 8)
        time.sleep(0.1)
        turns = len(pool._turns)
        api.may_answer.set()
    assert (turns, reading.result()) == (9, [])


def test_a_read_leaves_the_queue_of_a_silent_host_for_the_next_host(api):
    api.may_answer.clear()
    with http_peer() as other, ThreadPoolExecutor(8) as threads:
        management = Management(f"{api.url},{other.address}", timeout=HOUR)
        pool, _ = management._http._pools.values()
        for _ in range(8):
            threads.submit(write, management)
        until(lambda: len(api.requests) == 8)
        assert read(management) == []
        until(lambda: len(pool._turns) == 8)
        api.may_answer.set()
    assert [it.method for it in api.requests] == ["DELETE"] * 8


def test_the_repeat_of_a_slow_read_has_a_new_connection(api, monkeypatch):
    """All older connections may lead to one silent node behind a load balancer."""
    management = Management(api.url, timeout=HOUR)
    api.may_answer.clear()
    with ThreadPoolExecutor(8) as threads:
        for _ in range(8):
            threads.submit(write, management)
        until(lambda: len(api.requests) == 8)
        api.may_answer.set()
    api.may_answer.clear()
    api.on_request = lambda it: it.connection >= 8 or api.may_answer.wait(TIMEOUT)
    monkeypatch.setattr(f"{HOSTS}._REPEAT_DELAY", 0.01)
    assert read(management) == []
    assert len([it for it in api.requests[8:] if it.connection < 8]) <= 1


@pytest.mark.parametrize("call", [read, write])
def test_a_connection_that_the_broker_has_closed_is_replaced(api, call):
    management = Management(api.url)
    call(management)
    api.close_connections()
    until(lambda: not api.open)
    call(management)
    assert [it.connection for it in api.requests] == [0, 1]


def test_only_a_read_is_repeated_if_a_reused_connection_closes(api):
    management = Management(api.url)
    api.on_request = lambda _: len(api.requests) % 2 == 1
    read(management)
    read(management)
    with pytest.raises(tanda.ConnectionLostError) as raised:
        write(management)
    assert raised.value.outcome_unknown
    sent = [(it.connection, it.method) for it in api.requests]
    assert sent == [(0, "GET"), (0, "GET"), (1, "GET"), (1, "DELETE")]


def test_a_call_avoids_a_connection_that_the_broker_may_be_closing(api, monkeypatch):
    monkeypatch.setattr(f"{POOL}._IDLE_MAX", 0)
    management = Management(api.url)
    for call in read, read, write:
        call(management)
    assert [it.connection for it in api.requests] == [0, 1, 2]
    until(lambda: list(api.open) == [2])


def test_close_ends_the_connections_until_the_next_call(api):
    jobs = tanda.Jobs(api.url)
    for _ in range(2):
        read(jobs.management)
        jobs.close()
        until(lambda: not api.open)
    assert api.accepted == 2


def test_an_asyncio_client_closes_its_connections(api):
    jobs = tanda.AsyncJobs(api.url)

    async def main():
        async with jobs:
            await read(jobs.management)

    asyncio.run(main())
    until(lambda: not api.open)


def test_a_call_that_outlasts_close_keeps_no_connection(api):
    management = Management(api.url)
    api.on_request = lambda _: management.close() or True
    write(management)
    until(lambda: not api.open)


def test_a_discarded_client_closes_its_connections_without_a_warning(api):
    read(Management(api.url))
    until(lambda: gc.collect() >= 0 and not api.open)


@pytest.mark.parametrize(
    "connect",
    [
        lambda address: fila.Client(address, tls=ssl.create_default_context()),
        lambda address: write(Management(f"https://{address}")),
    ],
    ids=["fila", "http"],
)
def test_a_close_during_the_tls_handshake_lets_a_first_send_try_again(connect):
    with (
        peer(lambda link: link.input.read1()) as address,
        pytest.raises(tanda.ConnectionLostError) as raised,
    ):
        connect(address)
    assert raised.value._is_from_peer
    assert not raised.value.outcome_unknown
