"""A fake runs the handlers of dead letters, and reaches no broker."""

import asyncio

import pytest
from http_peer import http_peer

import tanda
from tanda.jobs.testing import AsyncFakeJobs, FakeJobs


@pytest.mark.parametrize("ending", ["raise", "reject"])
def test_a_failed_job_reaches_its_handler_on_the_dead_letter_queue(ending):
    jobs, seen = tanda.Jobs(), []

    @jobs.define("split", queue="documents")
    def split(job, upload: str):
        if ending == "raise":
            raise ValueError("no text")
        job.delivery.reject("no text")

    @jobs.define("split", queue="documents.dlq")
    def record(job, upload: str):
        seen.append((upload, job.tenant, job.delivery.headers))

    with FakeJobs(jobs) as fake:
        handle = split.options(tenant="acme", track=True).send("a.pdf").handle
        if ending == "raise":
            with pytest.raises(ValueError, match="no text"):
                fake.drain()
            assert [it.error for it in split.failed()] == ["ValueError: no text"]
        fake.drain()
        fake.drain()
        assert (jobs.status(handle), split.failed(), len(fake.sent)) == ("failed", [], 1)
    [(upload, tenant, headers)] = seen
    assert (upload, tenant, headers["x-dead-letter-source"]) == ("a.pdf", "acme", "documents")
    assert "no text" in headers["x-dead-letter-error"]


def test_a_fake_reaches_no_broker():
    async def with_asyncio(jobs):
        with AsyncFakeJobs(jobs):
            jobs.queue("parts", running_per_tenant=1)
            await jobs.apply_queues()
            with pytest.raises(tanda.TandaError, match="a fake has no management client"):
                await jobs.management.purge("parts")

    with http_peer() as api, tanda.Jobs(f"http://{api.address}") as jobs:
        asyncio.run(with_asyncio(tanda.AsyncJobs(f"http://{api.address}")))
        management = jobs.management
        with FakeJobs(jobs):
            jobs.queue("parts", running_per_tenant=1)
            jobs.apply_queues()
            with pytest.raises(tanda.TandaError, match="a fake has no management client"):
                management.cancel_job_batch("parts", "import")
        assert api.requests == []
        management.schedules("parts")
        assert len(api.requests) == 1


@pytest.mark.parametrize(
    "declare",
    [
        lambda: tanda.Rate(1.5, per=1),
        lambda: tanda.Rate(1, per=1, each="customer"),
        lambda: tanda.Jobs().queue("a", rate=10),
        lambda: tanda.Jobs().queue("a", running_per_tenant=0),
    ],
)
def test_an_invalid_limit_is_refused(declare):
    with pytest.raises(tanda.InvalidArgumentError):
        declare()
