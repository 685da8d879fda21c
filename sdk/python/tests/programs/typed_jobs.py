"""mypy must report exactly the marked lines. The program never runs."""

import tanda

jobs, async_jobs = tanda.Jobs(), tanda.AsyncJobs()


@jobs.define("resize")
def resize(job: tanda.Job, asset: str, width: int = 100) -> None:
    job.delivery.cancelled.wait()


@async_jobs.define("scan")
async def scan(job: tanda.AsyncJob, folder: str) -> None:
    await job.delivery.postpone(1)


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
