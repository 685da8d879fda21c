"""mypy must report exactly the marked lines. The program never runs."""

import tanda

jobs, async_jobs = tanda.Jobs(), tanda.AsyncJobs()


@jobs.define("resize")
def resize(job: tanda.Job, asset: str, width: int = 100) -> None:
    job.delivery.cancelled.wait()


@async_jobs.define("scan")
async def scan(job: tanda.AsyncJob, folder: str) -> None:
    await job.delivery.postpone(1)


@jobs.declare("count")
def count(job: tanda.Job, text: str) -> int:
    raise NotImplementedError


@jobs.define("total")
def total(job: tanda.Job) -> int:
    assert job.batch
    "".join(job.batch.results(count))  # error: arg-type
    return sum(job.batch.results(count))


@jobs.define("split")
def split(job: tanda.Job, text: str) -> tanda.Continuation[int]:
    job.progress(stage="reading")
    return job.continue_with(map(count.message, text.split()), then=total.message())


@async_jobs.define("measure")
async def measure(job: tanda.AsyncJob) -> int | tanda.Continuation[int]:
    assert job.batch
    async for weight in job.batch.results(weigh):
        len(weight)  # error: arg-type
    return 0


@async_jobs.declare("weigh")
async def weigh(job: tanda.AsyncJob) -> int:
    raise NotImplementedError


async def read(handle: str) -> None:
    jobs.result(handle, split, timeout=1).bit_length()
    len(jobs.result(handle, split, timeout=1))  # error: arg-type
    (await async_jobs.result(handle, measure, timeout=1)).bit_length()
    len(await async_jobs.result(handle, measure, timeout=1))  # error: arg-type


async def main() -> None:
    resize.send("a1")
    resize.options(tenant="acme").send(asset="a1", width=200)
    resize.send(asset="a1", width="200")  # error: arg-type
    resize.send(width=200)  # error: call-arg
    resize.options(tenant="acme").message(asset="a1", height=200)  # error: call-arg
    resize.options(priority="high")  # error: arg-type
    resize.schedule("nightly", "@daily", asset=1)  # error: arg-type
    await scan.send(folder="/")
    await scan.send(folder=1)  # error: arg-type
