"""`wait` and `set_schedules` with the fake. The conformance suite runs them with a broker."""

import asyncio
import math
from typing import Any

import pytest

import tanda
from tanda.jobs.testing import AsyncFakeJobs, FakeJobs


def define(jobs: tanda.Jobs) -> Any:
    return jobs.define("a")(lambda job, number=0: None)


def test_a_wait_times_out_until_the_fake_has_run_the_job() -> None:
    job = define(jobs := tanda.Jobs())
    with FakeJobs(jobs) as fake:
        handle = job.options(track=True).send().handle
        with pytest.raises(TimeoutError, match=r"within 0\.01 s"):
            jobs.wait(handle, 0.01)
        fake.drain()
        assert jobs.wait(handle, math.inf) == "completed"
        with pytest.raises(tanda.InvalidArgumentError, match="timeout"):
            jobs.wait(handle, 0)


def test_an_asyncio_wait_ends_when_another_task_drains_the_fake() -> None:
    jobs = tanda.AsyncJobs()

    @jobs.define("a")
    async def job(job: tanda.AsyncJob) -> None:
        pass

    async def main(fake: AsyncFakeJobs) -> None:
        handle = (await job.options(track=True).send()).handle
        waiting = asyncio.create_task(jobs.wait(handle, math.inf))
        with pytest.raises(TimeoutError, match="still waiting"):
            await jobs.wait(handle, 0.01)
        await fake.drain()
        assert await waiting == "completed"
        assert await jobs.set_schedules("shop", [job.schedule_entry("daily", "@daily")]) == []
        assert list(fake.schedules) == ["daily"]

    with AsyncFakeJobs(jobs) as fake:
        asyncio.run(main(fake))


def test_the_fake_sets_adopts_and_deletes_schedules() -> None:
    job = define(jobs := tanda.Jobs())
    with FakeJobs(jobs) as fake:
        for name in "single", "adopted":
            job.schedule(name, "@daily")
        jobs.set_schedules("other", [job.schedule_entry("foreign", "@daily")])
        jobs.set_schedules("shop", (job.schedule_entry(it, "@daily") for it in ("adopted", "kept")))
        assert jobs.set_schedules("shop", [job.schedule_entry("kept", "@daily", 2)]) == ["adopted"]
        numbers = {name: it.args.get("number", 0) for name, it in fake.schedules.items()}
        assert numbers == {"single": 0, "foreign": 0, "kept": 2}
        with pytest.raises(tanda.InvalidArgumentError, match=r"'foreign'.*'other'"):
            jobs.set_schedules("shop", [job.schedule_entry("foreign", "@daily")])
        assert len(fake.schedules) == 3


def test_a_wrong_list_of_schedules_is_refused() -> None:
    job = define(jobs := tanda.Jobs())
    with pytest.raises(tanda.InvalidArgumentError, match="schedule_entry"):
        jobs.set_schedules("shop", [job.message()])
    with pytest.raises(tanda.InvalidArgumentError, match="track"):
        job.options(track=True).schedule_entry("daily", "@daily")
