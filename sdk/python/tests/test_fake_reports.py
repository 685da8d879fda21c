"""Results, progress, continuations and `on_dead_letter` in the fake."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any
from uuid import UUID, uuid4

import pytest
from peer import TIMEOUT

import tanda
from tanda.jobs import Middleware, PartCounts
from tanda.jobs.testing import AsyncFakeJobs, FakeJobs


@dataclass
class Page:
    id: UUID
    words: int


@pytest.fixture
def jobs():
    return tanda.Jobs()


@pytest.fixture
def fake(jobs):
    with FakeJobs(jobs) as fake:
        yield fake


def run(fake, definition, *args):
    handle = definition.options(tenant="acme", track=True).send(*args).handle
    fake.drain()
    return handle


def test_a_result_is_decoded_by_the_return_type(jobs, fake):
    page = Page(uuid4(), 3)

    @jobs.define("read")
    def read(job) -> list[Page]:
        return [page]

    @jobs.declare("other")
    def other(job) -> int: ...

    handle = run(fake, read)
    assert jobs.result(handle, read, timeout=TIMEOUT) == [page]
    assert jobs.result(handle, timeout=TIMEOUT) == [{"id": str(page.id), "words": 3}]
    with pytest.raises(tanda.NoResultError, match=r"'other'.*expected int"):
        jobs.result(handle, other, timeout=TIMEOUT)
    with pytest.raises(tanda.InvalidArgumentError, match="the definition is 30"):
        jobs.result(handle, 30, timeout=TIMEOUT)


def test_a_test_can_give_a_declared_job_a_handler(jobs, fake):
    @jobs.declare("read")
    def read(job, id: UUID) -> Page: ...

    handle = run(fake, read, key := uuid4())
    assert jobs.status(handle) == "waiting"
    fake.define(read, lambda job, id: Page(id, 3))
    fake.drain()
    assert jobs.result(handle, read, timeout=TIMEOUT) == Page(key, 3)


class Broken(dict):
    def items(self):
        raise RuntimeError("secret")


@pytest.mark.parametrize(
    ("hint", "value", "reason"),
    [
        (str, "x" * 65535, "65537 bytes"),
        (int, "secret", "expected int"),
        (Any, {"secret": object()}, "its type is object"),
        (Any, uuid4(), "annotate it"),
        (Any, Broken(secret=1), "raised RuntimeError"),
        (threading.Event, "secret", "check the return annotation"),
    ],
    ids=lambda it: it if isinstance(it, str) and len(it) < 50 else "",
)
def test_a_job_completes_without_a_result_that_cannot_travel(jobs, fake, hint, value, reason):
    def handler(job):
        return value

    handler.__annotations__ = {"return": hint}
    handle = run(fake, jobs.define("a")(handler))
    assert jobs.status(handle) == "completed"
    with pytest.raises(tanda.NoResultError, match=reason) as raised:
        jobs.result(handle, timeout=TIMEOUT)
    assert "secret" not in str(raised.value)


@pytest.mark.parametrize("value", [None, 0, "", "x" * 65534], ids=["null", "0", "empty", "largest"])
def test_an_empty_result_and_the_largest_one_travel(jobs, fake, value):
    assert jobs.result(run(fake, jobs.define("a")(lambda job: value)), timeout=TIMEOUT) == value


def test_each_way_to_end_without_a_result_has_its_error(jobs, fake):
    job = jobs.define("a")(lambda job: job.delivery.reject("no text"))
    with pytest.raises(tanda.JobFailedError, match="no text") as raised:
        jobs.result(run(fake, job), timeout=TIMEOUT)
    assert raised.value.error == "no text"
    handle = job.options(track=True).send().handle
    assert jobs.cancel(handle)
    with pytest.raises(tanda.JobCancelledError):
        jobs.result(handle, timeout=TIMEOUT)
    with pytest.raises(tanda.NoResultError, match="unknown"):
        jobs.result(job.handle_of("missing", ""), timeout=TIMEOUT)


class Changing(Middleware):
    def __init__(self, change):
        self._change = change

    @contextmanager
    def send(self, send):
        self._change(send)
        yield


def test_the_tracked_key_follows_the_tenant_of_a_middleware():
    jobs = tanda.Jobs(middleware=[Changing(lambda send: setattr(send, "tenant", "acme"))])
    job = jobs.define("a")(lambda job: None)
    message = job.options(idempotency_key=7, track=True).message()
    assert message.headers["tanda-track"] == message.idempotency_key == "1:a:4:acme:7"
    assert "tanda-track" not in job.options(idempotency_key=7).message().headers
    with FakeJobs(jobs):
        assert jobs.send_message(message).handle == job.handle_of(7, "acme")


@pytest.mark.parametrize("name", ["tanda-track", "tanda-on-dead-letter", "tanda-continued"])
def test_an_application_cannot_set_the_headers_of_reports(name):
    jobs = tanda.Jobs(middleware=[Changing(lambda send: send.headers.update({name: "x"}))])
    job = jobs.define("a")(lambda job: None)
    with pytest.raises(tanda.InvalidArgumentError, match="a header's name"):
        job.options(headers={name: "x"}).message()
    with pytest.raises(tanda.InvalidArgumentError, match="a middleware has changed"):
        job.message()


def test_progress_takes_one_value_or_keywords(jobs, fake):
    seen = []

    @jobs.define("a")
    def report(job):
        for args, fields in ((0.5,), {}), ((), {"value": 1}), (("x" * 1022,), {}):
            job.progress(*args, **fields)
            seen.append(jobs.inspect(report.handle_of(1, "")).progress)
        for args, fields in (("x" * 1023,), {}), ((1,), {"done": 1}), ((object(),), {}):
            with pytest.raises(tanda.InvalidArgumentError, match="the progress"):
                job.progress(*args, **fields)

    for key in 1, 2:
        report.options(idempotency_key=key, track=key == 1).send()
    fake.drain()
    assert seen == [0.5, {"value": 1}, "x" * 1022, None, None, None]


def test_a_watch_follows_a_drain_on_another_thread_until_a_forced_cancellation(jobs, fake):
    @jobs.define("a")
    def slow(job):
        job.progress(1)
        assert job.delivery.cancelled.wait(TIMEOUT)

    watch = jobs.watch(handle := slow.options(track=True).send().handle, TIMEOUT)
    assert next(watch).state == "waiting"
    with ThreadPoolExecutor() as threads:
        drained = threads.submit(fake.drain)
        assert next(it for it in watch if it.progress).state == "running"
        with pytest.raises(tanda.ManagementError, match="force"):
            jobs.cancel(handle)
        assert jobs.cancel(handle, force=True)
        drained.result()
    assert [it.state for it in watch] == ["cancelled"]


class Pipeline:
    def __init__(self, jobs):
        @jobs.define("count", queue="parts")
        def count(job, text: str) -> Page:
            if text == "bad":
                raise tanda.PermanentError("no words")
            return Page(UUID(int=1), len(text)) if text != "odd" else text

        @jobs.define("total")
        def total(job) -> list[int]:
            return [it.words for it in job.batch.results(count)]

        @jobs.define("split")
        def split(job, text: str) -> tanda.Continuation[list[int]]:
            return job.continue_with(map(count.message, text.split()), then=total.message())

        self.count, self.total, self.split = count, total, split


@pytest.mark.parametrize(("text", "result"), [("a bbb cc", [1, 3, 2]), ("", [])])
def test_a_continuation_gives_its_parent_the_result_of_the_final_job(jobs, fake, text, result):
    handle = run(fake, (app := Pipeline(jobs)).split, text)
    assert jobs.result(handle, app.split, timeout=TIMEOUT) == result
    assert jobs.inspect(handle).parts == PartCounts(len(result), 0, len(result), 0, 0)
    assert {it.tenant for it in fake.sent} == {"acme"}


def test_a_failed_part_fails_the_report_and_a_cancellation_removes_the_rest(jobs, fake):
    handle = Pipeline(jobs).split.options(track=True).send("a bad c").handle
    with pytest.raises(tanda.PermanentError):
        fake.drain()
    report = jobs.inspect(handle)
    assert (report.state, report.error) == ("failed", "no words")
    assert report.parts == PartCounts(3, 1, 1, 1, 0)
    assert [jobs.cancel(handle), jobs.cancel(handle)] == [True, False]
    assert [it.state for it in fake.sent[3:]] == ["cancelled", "cancelled"]
    assert jobs.status(handle) == "cancelled"


def test_a_part_without_a_result_is_named(jobs, fake):
    with pytest.raises(tanda.NoResultError, match=r"part 1 has no result.*expected Page"):
        run(fake, Pipeline(jobs).split, "a odd")


@pytest.mark.parametrize(
    ("part", "final", "text"),
    [
        ({"tenant": "other"}, {}, "the parent's, 'acme'"),
        ({}, {"tenant": "other"}, "the parent's, 'acme'"),
        ({"track": True}, {}, "a part takes no"),
        ({}, {"idempotency_key": 1}, "a final job takes no"),
        (None, {}, "queue and tenant"),
    ],
)
def test_an_invalid_continuation_sends_nothing(jobs, fake, part, final, text):
    app = Pipeline(jobs)

    @jobs.define("parent")
    def parent(job):
        odd = app.total.message() if part is None else app.count.options(**part).message("b")
        return job.continue_with(
            [app.count.message("a"), odd], app.total.options(**final).message()
        )

    with pytest.raises(tanda.PermanentError, match=text):
        run(fake, parent)
    assert len(fake.sent) == 1


def test_a_job_continues_at_most_16_times(jobs, fake):
    again = jobs.define("a")(lambda job: job.continue_with([], again.message()))
    with pytest.raises(tanda.PermanentError, match="16 times"):
        run(fake, again)
    assert len(fake.sent) == 17


def test_a_part_cannot_continue(jobs, fake):
    nested = jobs.define("a")(lambda job: job.continue_with([nested.message()], nested.message()))
    with pytest.raises(tanda.PermanentError, match="a part cannot continue"):
        run(fake, nested)
    assert [it.state for it in fake.sent] == ["completed", "failed", "waiting"]


def test_asyncio_handlers_continue_and_are_cancelled():
    jobs = tanda.AsyncJobs()

    @jobs.define("double")
    async def double(job, number: int) -> int:
        job.progress(number)
        while number < 0:
            await asyncio.Event().wait()
        return 2 * number

    @jobs.define("total")
    async def total(job) -> int:
        return sum([it async for it in job.batch.results(double)])

    @jobs.define("split")
    async def split(job) -> int | tanda.Continuation[int]:
        return job.continue_with(map(double.message, range(300)), total.message())

    async def main(fake):
        await split.send()
        handle = (await split.options(track=True).send()).handle
        stuck = (await double.options(track=True).send(-1)).handle
        draining = asyncio.create_task(fake.drain())
        async for report in jobs.watch(stuck, TIMEOUT):
            if report.progress:
                assert await jobs.cancel(stuck, force=True)
        assert report.state == "cancelled"
        assert await jobs.result(handle, split, timeout=TIMEOUT) == 299 * 300
        await draining
        assert [it.state for it in fake.sent if it.name == "total"] == ["completed"] * 2

    with AsyncFakeJobs(jobs) as fake:
        asyncio.run(main(fake))


def test_a_dead_letter_sends_its_job(jobs, fake):
    seen = []

    @jobs.define("notify")
    def notify(job, name: str, args: dict[str, Any] | None, error: str):
        seen.append((job.tenant, job.delivery.headers["trace"], name, args, error))

    split = jobs.define("split", on_dead_letter=notify)(lambda job, n: job.delivery.reject("no"))
    run(fake, split.options(headers={"trace": "t"}), 7)
    assert seen == [("acme", "t", "split", {"n": 7}, "no")]
    assert [it.error for it in split.failed()] == ["no"]


def test_an_unfit_job_for_dead_letters_is_refused(jobs):
    def define(name, handler=lambda job, name, args, error: None, **options):
        return jobs.define(name, **options)(handler)

    for target, text in [
        (define("a", queue="other"), "on the queue 'jobs'"),
        (define("b", on_dead_letter=define("c")), "own `on_dead_letter`"),
        (define("d", lambda job, name: None), "must take the arguments"),
        ("c", "a result of `define`"),
    ]:
        with pytest.raises(tanda.InvalidArgumentError, match=text):
            define("e", on_dead_letter=target)
