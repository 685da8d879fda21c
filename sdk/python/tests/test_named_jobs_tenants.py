"""A job keeps its tenant in a pool's thread and in a message; see also the conformance suite."""

import asyncio
import contextvars
import itertools
import threading
from collections.abc import AsyncIterator, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, contextmanager
from typing import Any

import pytest

import tanda
from tanda.jobs import Middleware, Send, SendManyError
from tanda.jobs.testing import AsyncFakeJobs, FakeJobs

CALLS: dict[str, Callable[[Any], object]] = {
    "send": lambda it: it.send(),
    "message": lambda it: it.message(),
    "prepare": lambda it: it.prepare(),
    "schedule": lambda it: it.schedule("daily", "@daily"),
}


class Acme(Middleware):
    @contextmanager
    def send(self, send: Send) -> Iterator[None]:
        send.tenant = "acme"
        yield


class AsyncAcme(Middleware):
    @asynccontextmanager
    async def send(self, send: Send) -> AsyncIterator[None]:
        send.tenant = "acme"
        yield


def in_pool(call: Callable[..., object], *args: object) -> object:
    with ThreadPoolExecutor(thread_name_prefix="own") as pool:
        return pool.submit(call, *args).result()


def in_handler(work: Callable[[Any], object], tenant: str = "acme", **options: Any) -> list[str]:
    """Pass the definition `child` to `work` in a handler, and return the tenants of its jobs."""
    jobs = tanda.Jobs(**options)
    child = jobs.define("child")(lambda job: None)
    parent = jobs.define("parent")(lambda job: work(child))
    with FakeJobs(jobs) as fake:
        parent.options(tenant=tenant).send()
        try:
            fake.drain()
        finally:
            in_pool(child.message)  # The check ends with the handler.
    return [it.tenant for it in fake.sent[1:]]


@pytest.mark.parametrize("call", CALLS)
def test_a_pools_thread_cannot_lose_the_tenant(call: str) -> None:
    with pytest.raises(tanda.InvalidArgumentError, match=r"'child' has no tenant.*job\.tenant"):
        in_handler(lambda child: in_pool(CALLS[call], child))


def test_the_check_lasts_until_a_returned_future_is_done() -> None:
    with ThreadPoolExecutor(1) as pool, pytest.raises(tanda.InvalidArgumentError):
        in_handler(lambda child: pool.submit(lambda: threading.Event().wait(0.01) or child.send()))


def test_an_asyncio_handler_cannot_lose_the_tenant_in_an_executor() -> None:
    jobs = tanda.AsyncJobs()

    @jobs.define("a")
    async def parent(job: tanda.AsyncJob) -> None:
        assert (await asyncio.to_thread(parent.message)).fairness_key == "acme"
        await asyncio.get_running_loop().run_in_executor(None, parent.message)

    with AsyncFakeJobs(jobs) as fake:
        asyncio.run(parent.options(tenant="acme").send())
        with pytest.raises(tanda.InvalidArgumentError, match="no tenant"):
            asyncio.run(fake.drain())


def test_no_other_send_fails() -> None:
    def in_thread(child: Any) -> None:
        (thread := threading.Thread(target=child.send, context=contextvars.Context())).start()
        thread.join()

    other = tanda.Jobs().define("other")(lambda job: None)
    assert in_handler(in_thread) == [""]
    assert in_handler(lambda it: in_pool(it.send), tenant="") == [""]
    assert in_handler(lambda it: in_pool(it.options(tenant="").send)) == [""]
    assert in_handler(lambda it: in_pool(it.options(tenant="b").send)) == ["b"]
    assert in_handler(lambda it: in_pool(contextvars.copy_context().run, it.send)) == ["acme"]
    assert in_handler(lambda it: in_pool(it.send), middleware=[Acme()]) == ["acme"]
    assert in_handler(lambda _: in_pool(other.message)) == []


def test_message_runs_the_middleware_or_fails() -> None:
    for jobs in tanda.Jobs(middleware=[Acme()]), tanda.AsyncJobs(middleware=[Acme()]):
        define: Any = jobs.define("a")
        assert define(lambda job: None).message().fairness_key == "acme"
    define = tanda.AsyncJobs(middleware=[AsyncAcme()]).define("a")
    job = define(lambda job: None)
    with pytest.raises(TypeError, match="await `prepare`"):
        job.message()
    assert asyncio.run(job.prepare()).fairness_key == "acme"


def test_the_message_of_another_client_passes_through_the_middleware() -> None:
    jobs, other = tanda.Jobs(middleware=[Acme()]), tanda.Jobs(middleware=[Middleware()])
    _, job = (it.define("a")(lambda job: None) for it in (jobs, other))
    with FakeJobs(jobs) as fake:
        jobs.send_many([job.message(), job.options(tenant="kept").message()])
    assert [it.tenant for it in fake.sent] == ["acme", "kept"]


@pytest.mark.parametrize("is_async", [False, True])
def test_a_message_from_outside_a_request_gets_the_tenant_of_its_send(is_async: bool) -> None:
    tenant = ""

    class OfRequest(Middleware):
        @contextmanager
        def send(self, send: Send) -> Iterator[None]:
            send.tenant = tenant
            send.headers["seen"] = send.headers.get("seen", "") + "a"
            yield

    jobs: Any = (tanda.AsyncJobs if is_async else tanda.Jobs)(middleware=[OfRequest()])
    finish: Any = asyncio.run if is_async else id
    message = jobs.define("a")(lambda job: None).message()
    tenant = "acme"
    with AsyncFakeJobs(jobs) if is_async else FakeJobs(jobs) as fake:
        finish(jobs.send_many([message]))
        finish(jobs.send_batch("b", [message], then=message))
    assert [(it.tenant, (it.message.headers or {})["seen"]) for it in fake.sent] == [
        ("acme", "a")
    ] * 3


@pytest.mark.parametrize("is_async", [False, True])
@pytest.mark.parametrize(
    ("create", "count"),
    [
        (lambda job: job.message("text"), 301),
        (lambda job: tanda.fila.Message("unknown", "{}"), 512),
        (lambda job: None, None),
    ],
)
def test_every_failure_of_send_many_says_which_jobs_were_stored(
    is_async: bool, create: Callable[[Any], Any], count: int | None
) -> None:
    def handler(job: Any, number: int) -> None:
        pass

    jobs: Any = tanda.AsyncJobs() if is_async else tanda.Jobs()
    job = jobs.define("a")(handler)
    endless = (create(job) if it == 300 else job.message(it) for it in itertools.count())
    fake = AsyncFakeJobs(jobs) if is_async else FakeJobs(jobs)
    with fake, pytest.raises(SendManyError, match="job 300 failed") as caught:
        asyncio.run(jobs.send_many(endless))
    results = caught.value.results
    assert caught.value.__cause__ is results[300]
    assert len(fake.sent) + 1 == len(results) == (count or len(results))
