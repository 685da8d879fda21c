"""A job without a handler can be sent, and no worker or fake runs it."""

import asyncio
from typing import Any

import pytest

import tanda
from tanda.jobs.testing import AsyncFakeJobs, FakeJobs

URL = "http://unused.invalid"


def ellipsis(job: Any) -> None: ...


def documented(job: Any) -> None:
    """Its handler is in Go."""
    ...  # noqa: PIE790


class Nested:
    @staticmethod
    async def coroutine(
        job: Any,
    ) -> None: ...


def passing(job: Any) -> None:
    pass


def only_documented(job: Any) -> None:
    """It does nothing."""


def without_source() -> Any:
    names: dict[str, Any] = {}
    exec("def handler(job): ...", names)  # noqa: S102
    return names["handler"]


def names_of_worker(jobs: Any, **options: Any) -> dict[str, list[str]]:
    return {it.queue: list(it.plans) for it in jobs._worker_arguments(options)[0]}


@pytest.mark.parametrize("kind", [tanda.Jobs, tanda.AsyncJobs])
def test_a_worker_skips_a_declared_job(kind: Any) -> None:
    jobs = kind(URL)
    foreign = jobs.declare("foreign", queue="parts")(passing)
    with pytest.raises(tanda.InvalidArgumentError, match="handler"):
        names_of_worker(jobs)
    jobs.declare("neighbour")(Nested.coroutine)
    own = jobs.define("own")(passing)
    assert names_of_worker(jobs) == {"jobs": ["own"]}
    with pytest.raises(tanda.InvalidArgumentError, match="'foreign' has no handler"):
        names_of_worker(jobs, only=[own, foreign])
    with pytest.raises(tanda.InvalidArgumentError, match="parts"):
        names_of_worker(jobs, queues=["parts"])


def test_only_a_body_of_an_ellipsis_declares() -> None:
    jobs = tanda.AsyncJobs(URL)
    for handler in (ellipsis, documented, Nested.coroutine, passing, only_documented):
        jobs.define(handler.__name__)(handler)
    jobs.define("lambda")(lambda job: None)
    jobs.define("unreadable")(without_source())
    assert names_of_worker(jobs) == {"jobs": ["passing", "only_documented", "lambda", "unreadable"]}


def test_a_fake_leaves_a_declared_job_waiting() -> None:
    jobs = tanda.Jobs(URL)
    definitions = [
        jobs.declare("a")(passing),
        jobs.define("b")(ellipsis),
        jobs.define("c")(passing),
    ]
    with FakeJobs(jobs) as fake:
        for it in definitions:
            it.send()
        fake.drain()
    assert [it.state for it in fake.sent] == ["waiting", "waiting", "completed"]


def test_an_asynchronous_fake_leaves_a_declared_job_waiting() -> None:
    jobs = tanda.AsyncJobs(URL)
    with AsyncFakeJobs(jobs) as fake:
        asyncio.run(jobs.declare("a")(ellipsis).send())
        asyncio.run(fake.drain())
    assert [it.state for it in fake.sent] == ["waiting"]
