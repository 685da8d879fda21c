import asyncio
from collections.abc import AsyncIterable
from pathlib import Path
from uuid import UUID, uuid4

from fastapi import FastAPI, Request
from fastapi.sse import EventSourceResponse
from tanda.jobs import Report

from pipeline import UPLOADS, jobs, split

app = FastAPI()
app.frontend("/", directory=Path(__file__).with_name("static"))


@app.post("/{tenant}/uploads", status_code=202)
async def start(tenant: str, request: Request) -> UUID:
    upload = uuid4()
    await asyncio.to_thread((UPLOADS / str(upload)).write_bytes, await request.body())
    await split.options(tenant=tenant, idempotency_key=upload, track=True).send(upload)
    return upload


@app.get("/{tenant}/uploads/{upload}", response_class=EventSourceResponse)
async def watch(tenant: str, upload: UUID) -> AsyncIterable[Report]:
    async for report in jobs.watch(split.handle_of(idempotency_key=upload, tenant=tenant)):
        yield report


@app.delete("/{tenant}/uploads/{upload}")
async def cancel(tenant: str, upload: UUID) -> bool:
    return await jobs.cancel(split.handle_of(idempotency_key=upload, tenant=tenant), force=True)
