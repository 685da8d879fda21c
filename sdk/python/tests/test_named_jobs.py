"""Named jobs without a broker: arguments, middleware, tracing, the fake and the types."""

import asyncio
import enum
import os
import subprocess
import sys
import threading
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Any, Literal, NewType, NotRequired, TypedDict
from uuid import UUID

import pytest
from opentelemetry import baggage, context
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

import tanda
from tanda.jobs import Definition, Middleware, Send
from tanda.jobs._shared import SharedCalls
from tanda.jobs.testing import AsyncFakeJobs, FakeJobs
from tanda.jobs.tracing import Tracing

UserId = NewType("UserId", int)


class Color(enum.Enum):
    RED = "red"


@dataclass
class Folder:
    id: UUID
    children: list["Folder"] = field(default_factory=list)  # noqa: UP037


class Size(TypedDict):
    width: int
    height: NotRequired[int]


def taking(jobs: tanda.Jobs, hint: object) -> Definition[...]:
    def handler(job: tanda.Job, value: Any) -> None: ...

    handler.__annotations__["value"] = hint
    return jobs.define("take")(handler)


@pytest.mark.parametrize(
    ("hint", "value"),
    [
        (float, 1.5),
        (UserId, 7),
        (Decimal, Decimal("0.10")),
        (datetime, datetime(2027, 1, 2, 3, 4, tzinfo=UTC)),
        (date, date(2027, 1, 2)),
        (timedelta, timedelta(minutes=1)),
        (Literal["a", "b"], "b"),
        (Color | None, Color.RED),
        (Color | None, None),
        ("Folder", Folder(UUID(int=1), [Folder(UUID(int=2))])),
        (Size, {"width": 1}),
        (dict[int, set[UUID]], {1: {UUID(int=1)}}),
        (tuple[int, Color], (1, Color.RED)),
        (tuple[int, ...], (1, 2, 3)),
        (Any, {"a": [None]}),
    ],
)
def test_an_argument_arrives_with_its_type(hint: object, value: object) -> None:
    with FakeJobs(jobs := tanda.Jobs()) as fake:
        taking(jobs, hint).send(value)
    assert fake.sent[0].args == {"value": value}
    assert type(fake.sent[0].args["value"]) is type(value)


@pytest.mark.parametrize(
    ("hint", "value"),
    [
        (int, True),
        (float, "secret"),
        (float, 10**400),
        (UUID, "secret"),
        (Decimal, "secret"),
        (Color, "secret"),
        (list[str], "secret"),
        (tuple[int, int], [1]),
        (Folder, {"children": []}),
        (dict[int, int], {"secret": 1}),
    ],
    ids=lambda it: str(it)[:20],
)
def test_a_wrong_argument_is_named_but_not_quoted(hint: object, value: object) -> None:
    with FakeJobs(jobs := tanda.Jobs()), pytest.raises(TypeError, match="value: ") as raised:
        taking(jobs, hint).send(value)
    assert "secret" not in str(raised.value)


def test_mistakes_in_definitions_and_calls_fail_early() -> None:
    jobs: Any = tanda.Jobs()
    resize = jobs.define("resize")(lambda job, asset: None)
    unsupported = taking(tanda.Jobs(), Path)

    async def coroutine(job: tanda.Job) -> None: ...

    for text, mistake in {
        "already has a job 'resize'": lambda: jobs.define("b", former_names=["resize"])(
            lambda j: 0
        ),
        "the job's name is <function": lambda: jobs.define(lambda job: None),
        "'retries' is not an option": lambda: jobs.define("b", retries=1),
        "must take the job first": lambda: jobs.define("b")(lambda: None),
        "use AsyncJobs": lambda: jobs.define("b")(coroutine),
        "`unique` takes 'id'": lambda: jobs.define("b", unique=lambda id: id)(lambda job: None),
        "the type Path cannot be decoded": lambda: unsupported.message("/"),
        "missing a required argument": resize.message,
        "its type is bytes": lambda: resize.message(b""),
        "'tennant' is not an option": lambda: resize.options(tennant="a"),
        "some of \\['jobs'\\]": lambda: jobs.start(queues=["job"]),
        "no job is defined": tanda.Jobs().start,
    }.items():
        with pytest.raises((TypeError, tanda.InvalidArgumentError), match=text):
            mistake()


def test_drain_runs_children_through_the_middleware_and_raises_an_error() -> None:
    path, seen = ContextVar("path", default=""), []

    class Recording(Middleware):
        @contextmanager
        def run(self, job: tanda.Job) -> Iterator[None]:
            path.set(path.get() + job.name)
            yield

    jobs = tanda.Jobs(middleware=[Recording()])

    @jobs.define("parent")
    def parent(job: tanda.Job) -> None:
        child.send(1)
        child.options(tenant="").send(0)

    @jobs.define("child", attempts=1)
    def child(job: tanda.Job, divisor: int) -> None:
        seen.append((path.get(), job.tenant, job.is_last_attempt, 1 // divisor))

    with FakeJobs(jobs) as fake:
        once = parent.options(tenant="acme", idempotency_key=7)
        assert [once.send().duplicate for _ in range(2)] == [False, True]
        with pytest.raises(ZeroDivisionError):
            fake.drain()
        assert jobs.status(once.send().handle) == "completed"
        assert [it.args for it in child.failed()] == [{"divisor": 0}]
        with pytest.raises(tanda.TandaError, match="drain"):
            jobs.start()
    assert seen == [("child", "acme", True, 1)]
    assert child.message(1).fairness_key is None
    with FakeJobs(jobs) as fake:
        assert fake.sent == []


def test_the_fake_takes_batches_schedules_and_postponements() -> None:
    jobs = tanda.Jobs()
    page = jobs.define("page")(lambda job, number: number or job.delivery.postpone(1))
    acme = page.options(tenant="acme")
    with FakeJobs(jobs) as fake:
        with pytest.raises(tanda.InvalidArgumentError, match="final job's tenant"):
            jobs.send_batch("doc", [page.message(0)], then=acme.message(1))
        jobs.send_batch("doc", [acme.message(0)], then=page.message(1))
        acme.schedule("nightly", "@daily", 2)
        fake.drain()
    assert [(it.tenant, it.state) for it in fake.sent] == [
        ("acme", "waiting"),
        ("acme", "waiting"),  # The final job waits for the postponed one.
    ]
    assert fake.schedules["nightly"].args == {"number": 2}


def test_asyncio_takes_asynchronous_middleware() -> None:
    class Signing(Middleware):
        @asynccontextmanager
        async def send(self, send: Send) -> AsyncIterator[None]:
            send.headers["signed"] = await asyncio.sleep(0, send.name)
            yield

    jobs, seen = tanda.AsyncJobs(middleware=[Signing()]), []

    @jobs.define("count")
    async def count(job: tanda.AsyncJob, left: int) -> None:
        seen.append((left, job.tenant, job.delivery.headers["signed"]))
        if left:
            await count.send(left - 1)

    async def main() -> None:
        with AsyncFakeJobs(jobs) as fake:
            await count.options(tenant=7).send(1)
            await fake.drain()

    asyncio.run(main())
    assert seen == [(1, "7", "count"), (0, "7", "count")]


@pytest.mark.parametrize("result", [None, {"charged": True}])
def test_a_handler_without_async_fails_for_good(result: Any) -> None:
    jobs = tanda.AsyncJobs()
    plain = jobs.define("plain")(lambda job: result)

    async def main() -> None:
        with AsyncFakeJobs(jobs) as fake:
            await plain.send()
            await fake.drain()

    with pytest.raises(tanda.PermanentError, match="async def"):
        asyncio.run(main())


def test_only_callers_that_were_waiting_share_a_failure() -> None:
    calls, may_fail = SharedCalls[object](), threading.Event()
    first = calls.start(lambda: may_fail.wait() / 0)
    assert calls.start(lambda: "repeated") is first
    may_fail.set()
    assert isinstance(first.result(), ZeroDivisionError)
    assert calls.start(lambda: "later").result() == "later"


@pytest.mark.parametrize("with_baggage", [False, True])
def test_spans_have_the_jobs_name_and_its_exception(with_baggage: bool) -> None:
    provider, exporter = TracerProvider(), InMemorySpanExporter()
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    jobs = tanda.Jobs(middleware=[Tracing(provider, baggage=with_baggage)])

    @jobs.define("fail")
    def fail(job: tanda.Job) -> None:
        raise KeyError(baggage.get_baggage("user"))

    with FakeJobs(jobs) as fake:
        token = context.attach(baggage.set_baggage("user", "ada"))
        sent = fail.send()
        context.detach(token)
        with pytest.raises(KeyError, match="ada" if with_baggage else "None"):
            fake.drain()
    send, run = exporter.get_finished_spans()
    assert (send.name, run.name) == ("send fail", "process fail")
    assert run.parent.span_id == send.context.span_id
    assert {it.attributes["messaging.message.id"] for it in (send, run)} == {str(sent.id)}
    assert [it.name for it in run.events] == ["exception"]
    assert (run.status.is_ok, run.attributes["error.type"]) == (False, "KeyError")


def test_mypy_rejects_wrong_arguments() -> None:
    project = Path(__file__).parents[1]
    program = project / "tests/programs/typed_jobs.py"
    lines = enumerate(program.read_text().splitlines(), 1)
    expected = {(str(n), it.split("# error: ")[1]) for n, it in lines if "# error: " in it}
    # The project's settings share the cache of `make lint`.
    command = [
        sys.executable,
        "-m",
        "mypy",
        "--no-error-summary",
        os.path.relpath(program, project),
    ]
    output = subprocess.run(
        command, cwd=project, capture_output=True, text=True, check=False
    ).stdout
    errors = [it for it in output.splitlines() if ": error: " in it]
    assert {(it.split(":")[1], it.rpartition("[")[2][:-1]) for it in errors} == expected, output
