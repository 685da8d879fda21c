import asyncio
import os
import time
from pathlib import Path
from uuid import UUID

import tanda

UPLOADS = Path(os.environ["UPLOADS"])
KEEP_UPLOADS_S = 7 * 24 * 3600

jobs = tanda.AsyncJobs()
jobs.queue("parts", rate=tanda.Rate(10, per=1, each="tenant"), running_per_tenant=4)


@jobs.declare("summarize", queue="parts")  # summarize.ts has the handler.
def summarize(job: tanda.AsyncJob, text: str) -> str:
    raise NotImplementedError


@jobs.define("split", queue="documents")
async def split(job: tanda.AsyncJob, upload: UUID) -> tanda.Continuation[str]:
    job.progress(stage="reading")
    try:
        text = await asyncio.to_thread((UPLOADS / str(upload)).read_text)
    except UnicodeDecodeError:
        raise tanda.PermanentError("the file is not text; save it as UTF-8") from None
    pages = [it for it in text.split("\n\n") if it.strip()]
    return job.continue_with(map(summarize.message, pages), then=merge.message())


@jobs.define("merge", queue="documents")
async def merge(job: tanda.AsyncJob) -> str:
    assert job.batch
    return "\n".join([it async for it in job.batch.results(summarize)])


@jobs.define("delete_old_uploads", queue="documents")
async def delete_old_uploads(job: tanda.AsyncJob) -> None:
    def delete() -> None:
        for file in UPLOADS.iterdir():
            if file.stat().st_mtime < time.time() - KEEP_UPLOADS_S:
                file.unlink()

    await asyncio.to_thread(delete)


async def deploy() -> None:
    async with jobs:
        await jobs.apply_queues()
        nightly = delete_old_uploads.schedule_entry("delete-old-uploads", "0 3 * * *")
        await jobs.set_schedules("documents", [nightly])


if __name__ == "__main__":
    asyncio.run(deploy())
