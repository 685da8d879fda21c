"""Batches in the fake."""

from contextlib import suppress

import pytest

import tanda
from tanda.jobs import FinishedBatch
from tanda.jobs.testing import FakeJobs


class Application:
    def __init__(self):
        self.jobs, self.joined = tanda.Jobs(), []

        def page(job, number: int):
            assert 1 / number

        self.page = self.jobs.define("page")(page)
        self.join = self.jobs.define("join")(lambda job: self.joined.append(job.batch))
        self.batch = self.jobs.batch(self.page, "doc", tenant="")

    def message(self, number):
        return self.page.options(idempotency_key=number).message(number)

    def send(self, *numbers, **options):
        self.jobs.send_batch("doc", map(self.message, numbers), then=self.join.message(), **options)


@pytest.fixture
def app():
    app = Application()
    with FakeJobs(app.jobs) as app.fake:
        yield app


@pytest.mark.parametrize(
    ("always", "state", "joined"),
    [(False, "failed", []), (True, "finished", [FinishedBatch("doc", 1, 1, 0)])],
)
def test_a_failure_stops_the_final_job_unless_it_always_runs(app, always, state, joined):
    app.send(0, 1, always=always)
    with suppress(ZeroDivisionError):
        app.fake.drain()
    app.fake.drain()
    assert (app.batch.counts().state, app.joined) == (state, joined)


@pytest.mark.parametrize("sends_first", [False, True])
def test_a_cancellation_removes_earlier_and_later_jobs(app, sends_first):
    assert app.batch.counts() is None
    if sends_first:
        app.send(1)
    assert [app.batch.cancel(), app.batch.cancel()] == [True, False]
    with pytest.raises(tanda.BatchCancelledError, match="'doc' was cancelled"):
        app.send(1, 2)
    app.fake.drain()
    assert (app.batch.counts().removed, app.joined) == (2, [])


def test_a_duplicate_needs_an_original_that_has_completed_or_is_in_the_batch(app):
    app.jobs.send_message(app.message(1))
    with pytest.raises(tanda.ManagementError, match="duplicate"):
        app.send(1, 2)
    app.fake.drain()
    app.send(1, 2, 3)
    app.send(1, 2, 3)
    app.fake.drain()
    assert len(app.joined) == 1
    assert not app.batch.cancel()
