"""The tenants, keys and headers of sends, and the fake's treatment of them."""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest

import tanda
from tanda.jobs import Middleware, Send
from tanda.jobs.testing import AsyncFakeJobs, FakeJobs


class Tenants(Middleware):
    """Gives each send the next of its tenants."""

    def __init__(self, *tenants: str) -> None:
        self._tenants = iter(tenants)

    @contextmanager
    def send(self, send: Send) -> Iterator[None]:
        send.tenant = next(self._tenants, send.tenant)
        yield


def define(jobs: Any) -> Any:
    return jobs.define("a", unique=lambda: "7:é")(lambda job: None)


def message_of(tenant: str, **options: Any) -> Any:
    return define(tanda.Jobs()).options(tenant=tenant, **options).message()


@pytest.mark.parametrize("first", ["", "earlier"])
def test_the_keys_have_the_tenant_that_a_middleware_sets(first: str) -> None:
    tenants = "acme", "glöbex", ""
    job = define(jobs := tanda.Jobs(middleware=[Tenants(*tenants)])).options(idempotency_key="k")
    with FakeJobs(jobs) as fake:
        handles = [job.options(tenant=first).send().handle for _ in tenants]
        assert [jobs.status(it) for it in handles] == ["waiting"] * 3
    assert len(set(handles)) == 3
    assert [it.message for it in fake.sent] == [
        message_of(it, idempotency_key="k") for it in tenants
    ]


def test_a_batch_has_the_tenant_that_a_middleware_sets() -> None:
    job = define(jobs := tanda.Jobs(middleware=[Tenants("acme", "acme")]))
    messages = [job.message(), job.options(tenant="earlier").message()]
    with FakeJobs(jobs) as fake:
        assert jobs.send_batch("b", messages, then=job.message()).fairness_key == "acme"
    assert [it.message for it in fake.sent] == [message_of("acme")] * 3


@pytest.mark.parametrize("tenants", [("acme", "globex"), ("acme", "acme", "globex")])
def test_a_batch_fails_if_its_jobs_end_with_different_tenants(tenants: tuple[str, ...]) -> None:
    job = define(jobs := tanda.Jobs(middleware=[Tenants(*tenants)]))
    with FakeJobs(jobs) as fake, pytest.raises(tanda.InvalidArgumentError, match=r"globex.*acme"):
        jobs.send_batch("b", [job.message(), job.message()], then=job.message())
    assert fake.sent == []


def test_an_asyncio_middleware_sets_the_tenant() -> None:
    job = define(jobs := tanda.AsyncJobs(middleware=[Tenants("acme", "acme")]))
    with AsyncFakeJobs(jobs) as fake:
        asyncio.run(job.send())
        asyncio.run(jobs.send_batch("b", [job.message()], then=job.message()))
    assert [it.message for it in fake.sent] == [message_of("acme")] * 3


def test_a_send_has_its_own_headers() -> None:
    job = define(tanda.Jobs())
    assert job.options(headers={"request": "7"}).message().headers["request"] == "7"
    for name in "tanda-job", "tanda-unique", "tanda-cost", "tanda-batch", "Content-Type":
        with pytest.raises(tanda.InvalidArgumentError, match=name):
            job.options(headers={name: "x"}).message()


def test_the_check_of_arguments_can_be_turned_off() -> None:
    def handler(job: Any, count: int) -> None: ...

    for kind in tanda.Jobs, tanda.AsyncJobs:
        assert kind(check_arguments=False).define("a")(handler).message("7").payload
        with pytest.raises((TypeError, tanda.InvalidArgumentError), match="count"):
            kind().define("a")(handler).message("7")


@pytest.mark.parametrize("forget_key", [False, True])
def test_a_cancellation_can_free_the_key(forget_key: bool) -> None:
    job = define(jobs := tanda.Jobs()).options(idempotency_key="k")
    with FakeJobs(jobs):
        assert jobs.cancel(job.send().handle, forget_key=forget_key)
        assert job.send().duplicate != forget_key


def test_the_fake_keeps_the_schedule_of_another_tenant_or_job() -> None:
    job = define(jobs := tanda.Jobs())
    other = jobs.define("b")(lambda job: None)
    with FakeJobs(jobs) as fake:
        job.schedule("daily", "@daily")
        job.options(tenant="acme").schedule("daily", "@daily")
        for it, tenant in (job, "globex"), (job, ""), (other, "acme"):
            with pytest.raises(tanda.ManagementError, match=r"for the tenant .acme.") as raised:
                it.options(tenant=tenant).schedule("daily", "@daily")
            assert raised.value.code == "schedule_taken"
    assert (fake.schedules["daily"].name, fake.schedules["daily"].tenant) == ("a", "acme")


def test_drain_limits_only_the_jobs_that_handlers_send(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("tanda.jobs.testing._MAX_FURTHER_RUNS", 5)
    jobs = tanda.Jobs()
    poll = jobs.define("poll")(lambda job, again: again and poll.send(again))
    with FakeJobs(jobs) as fake:
        for _ in range(7):
            poll.send(False)
        fake.drain()
        poll.send(True)
        with pytest.raises(tanda.TandaError, match=r"5 jobs.*'poll'"):
            fake.drain()
    assert [it.state for it in fake.sent] == ["completed"] * 13 + ["waiting"]
