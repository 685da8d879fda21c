"""A job with an argument that its worker does not know waits for a newer worker."""

import asyncio
from typing import Any

import pytest

import tanda
from tanda.fila import Message
from tanda.fila.testing import AsyncFakeDelivery, FakeDelivery

URL = "http://unused.invalid"


@pytest.mark.parametrize("kind", [tanda.Jobs, tanda.AsyncJobs])
@pytest.mark.parametrize("former", [[], ["cents", "note"]])
def test_a_worker_postpones_the_job_unless_the_argument_is_former(
    kind: Any, former: list[str], caplog: pytest.LogCaptureFixture
) -> None:
    jobs, runs = kind(URL), []

    @jobs.define("refund", former_arguments=former)
    def refund(job: Any, order: int) -> Any:
        runs.append(order)
        return None if kind is tanda.Jobs else asyncio.sleep(0)

    fields = {"order": 1, "cents": 500, "note": "secret"}
    message = Message.json("jobs", fields, headers={"tanda-job": "refund"})
    [dispatcher], *_ = jobs._worker_arguments({})
    if kind is tanda.Jobs:
        settlement = FakeDelivery(message).run(dispatcher.handle)
    else:
        settlement = asyncio.run(AsyncFakeDelivery(message).run(dispatcher.handle_async))
    assert (settlement.action, runs) == (("ack", [1]) if former else ("postpone", []))
    reason = 'the worker does not know the argument "cents" of the job "refund"'
    assert (reason in repr(settlement)) == (reason in caplog.text) == (not former)


@pytest.mark.parametrize("former", ["cents", [1], [""]])
def test_former_arguments_are_a_list_of_names(former: Any) -> None:
    with pytest.raises(tanda.InvalidArgumentError, match="former"):
        tanda.Jobs(URL).define("refund", former_arguments=former)(lambda job: None)
