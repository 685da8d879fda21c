"""Unit tests, which need no broker."""

import asyncio
import os
from collections.abc import Iterator
from uuid import UUID, uuid4

import pytest
import tanda
from fastapi.testclient import TestClient
from tanda.jobs import Report
from tanda.jobs.testing import AsyncFakeJobs

from pipeline import UPLOADS, delete_old_uploads, jobs, split, summarize
from web import app

client = TestClient(app)


@pytest.fixture
def fake() -> Iterator[AsyncFakeJobs]:
    with AsyncFakeJobs(jobs) as fake:
        yield fake


def post(content: bytes) -> UUID:
    return UUID(client.post("/acme/uploads", content=content).json())


def report_of(upload: UUID) -> Report:
    return asyncio.run(jobs.inspect(split.handle_of(idempotency_key=upload, tenant="acme")))


def test_the_summaries_are_joined_in_order(fake: AsyncFakeJobs) -> None:
    async def shout(job: tanda.AsyncJob, text: str) -> str:
        return text.upper()

    fake.define(summarize, shout)
    upload = post(b"one\n\ntwo")
    asyncio.run(fake.drain())
    assert report_of(upload).result == "ONE\nTWO"


def test_each_page_is_a_part_of_the_tenant(fake: AsyncFakeJobs) -> None:
    upload = post(b"one\n\ntwo")
    asyncio.run(fake.drain())
    parts = [(it.tenant, it.args["text"]) for it in fake.sent if it.name == "summarize"]
    assert parts == [("acme", "one"), ("acme", "two")]
    report = report_of(upload)
    assert report.state == "running"
    assert report.parts and report.parts.pending == 2


def test_a_cancellation_reaches_the_parts(fake: AsyncFakeJobs) -> None:
    upload = post(b"one\n\ntwo")
    asyncio.run(fake.drain())
    assert client.delete(f"/acme/uploads/{upload}").json() is True
    assert report_of(upload).state == "cancelled"
    assert [it.state for it in fake.sent if it.name == "summarize"] == ["cancelled"] * 2


def test_an_immediate_cancellation_leaves_no_part(fake: AsyncFakeJobs) -> None:
    client.delete(f"/acme/uploads/{post(b'one')}")
    asyncio.run(fake.drain())
    assert [(it.name, it.state) for it in fake.sent] == [("split", "cancelled")]


@pytest.mark.usefixtures("fake")
def test_another_tenant_finds_nothing() -> None:
    upload = post(b"one")
    assert client.delete(f"/other/uploads/{upload}").json() is False
    assert '"unknown"' in client.get(f"/other/uploads/{upload}").text
    assert report_of(upload).state == "waiting"


def test_a_bad_file_fails_with_its_reason(fake: AsyncFakeJobs) -> None:
    upload = post(b"\xff")
    with pytest.raises(tanda.PermanentError):
        asyncio.run(fake.drain())
    assert "save it as UTF-8" in client.get(f"/acme/uploads/{upload}").text


def test_an_empty_file_has_an_empty_summary(fake: AsyncFakeJobs) -> None:
    upload = post(b"")
    asyncio.run(fake.drain())
    assert report_of(upload).result == ""


def test_only_old_uploads_are_deleted(fake: AsyncFakeJobs) -> None:
    old = UPLOADS / str(uuid4())
    new = UPLOADS / str(uuid4())
    old.touch()
    new.touch()
    os.utime(old, (0, 0))
    asyncio.run(delete_old_uploads.send())
    asyncio.run(fake.drain())
    assert not old.exists()
    assert new.exists()
