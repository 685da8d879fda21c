"""The connection for watches, and the calls that replace it, against scripted peers."""

import asyncio
import json
import logging
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from peer import TIMEOUT, peer, until
from test_named_jobs_connection import answer, read_head, refuse
from test_token import jwt

import tanda
from tanda._log import flush_log

HANDLE = "4:jobs:1:a:0::key"
DONE = {"state": "completed", "result": 7}


def running(progress):
    return {"report": {"state": "running", "progress": progress}}


def watches(*replies, seen=None, stays=True):
    """Answer each line of the client with the events of the next reply."""

    def script(link):
        lines = [] if seen is None else seen
        lines.append(read_head(link))
        link.send(b"HTTP/1.1 101 Switching Protocols\r\n\r\n\n")
        for events in replies:
            lines.append(request := json.loads(link.input.readline()))
            for event in events:
                if callable(event):
                    event()
                else:
                    link.send(json.dumps({"id": request["id"], **event}).encode() + b"\n")
        if stays:
            link.input.read()

    return script


def error(status, code):
    return {"status": status, "error": {"code": code, "message": "refused"}}


@pytest.fixture(params=["blocking", "asyncio"])
def result(request):
    async def with_asyncio(url, **options):
        async with tanda.AsyncJobs(url, **options) as jobs:
            return await jobs.result(HANDLE, timeout=TIMEOUT)

    def call(url, **options):
        if request.param == "asyncio":
            return asyncio.run(with_asyncio(url, **options))
        with tanda.Jobs(url, **options) as jobs:
            return jobs.result(HANDLE, timeout=TIMEOUT)

    return call


def test_the_upgrade_has_the_path_and_the_login(result):
    with peer(watches([{"report": DONE}], seen=(seen := []))) as address:
        assert result(f"http://:key@{address}/mq", vhost="a/b") == 7
    assert seen[0].startswith("GET /mq/api/tanda/vhosts/a%2Fb/reports HTTP/1.1\r\n")
    assert {"Upgrade: tanda-reports", "Authorization: Bearer key"} < set(seen[0].split("\r\n"))
    assert seen[1]["handle"] == HANDLE


def test_the_upgrade_has_the_token_and_outlasts_a_failure_of_its_callback(result):
    tokens = [None, token := jwt(3600)]
    with peer(watches([{"report": DONE}], seen=(seen := []))) as address:
        assert result(f"http://{address}", token=lambda: tokens.pop(0).strip()) == 7
    assert f"Authorization: Bearer {token}\r\n" in seen[0]


def test_a_watch_outlasts_retryable_errors(result):
    scripts = refuse(503, "starting"), watches([error(503, "no_leader")], [{"report": DONE}])
    with peer(*scripts) as address:
        assert result(f"http://{address}") == 7


def test_another_error_ends_the_watch(result):
    with (
        peer(watches([error(403, "forbidden")])) as address,
        pytest.raises(tanda.ManagementError) as raised,
    ):
        result(f"http://{address}")
    assert (raised.value.status, raised.value.code) == (403, "forbidden")


@pytest.mark.parametrize("refusal", [refuse(403, "upgrades_disabled"), answer(400, "a proxy")])
def test_a_watch_polls_while_the_upgrade_is_refused(result, refusal, monkeypatch):
    monkeypatch.setattr("tanda.jobs._watch_stream._UPGRADE_INTERVAL", 3600)
    monkeypatch.setattr("tanda.management._hosts._REPEAT_DELAY", 3600)
    with peer(refusal, answer(200, {"state": "waiting"}), answer(200, DONE)) as address:
        assert result(f"http://{address}") == 7


def test_a_handle_that_would_break_the_shared_connection_is_polled():
    seen = []

    def script(link):
        seen.append(read_head(link))
        link.send(b"HTTP/1.1 414 X\r\ncontent-length: 0\r\n\r\n")

    with (
        peer(script) as address,
        tanda.Jobs(f"http://{address}") as jobs,
        pytest.raises(tanda.ManagementError, match="414"),
    ):
        jobs.wait(HANDLE + "x" * 4096, TIMEOUT)
    assert seen[0].startswith("GET /api/tanda/reports/4")


@pytest.mark.usefixtures("known_settings")
@pytest.mark.parametrize("refusal", [refuse(404, "not_found"), refuse(409, "needs_finalize")])
def test_an_older_broker_is_asked_for_the_message(refusal, monkeypatch):
    monkeypatch.setattr("tanda.management._hosts._REPEAT_DELAY", 3600)
    history = {"since_ms": None, "omitted": 0, "events": []}
    info = {"id": "0" * 32, "queue": "jobs", "message": None, "history": history}
    found = answer(200, info | {"outcome": {"kind": "completed"}})
    scripts = refusal, refusal, found, refusal, found, refusal, refuse(404, "message_not_found")
    with peer(*scripts) as address, tanda.Jobs(f"http://{address}") as jobs:
        assert jobs.wait(HANDLE, TIMEOUT) == "completed"
        assert "upgrade the broker" in jobs.inspect(HANDLE).result_error
        assert not jobs.cancel(HANDLE)


@pytest.mark.usefixtures("known_settings")
def test_an_older_broker_gets_no_job_whose_option_it_would_ignore(monkeypatch):
    monkeypatch.setattr("tanda.jobs._sender.Sender.client", pytest.fail)
    jobs = tanda.Jobs()
    notify = jobs.define("notify")(lambda job, name, args, error: None)
    job = jobs.define("a", on_dead_letter=notify)(lambda job: None)
    with pytest.raises(tanda.InvalidArgumentError, match=r"`on_dead_letter`.*finalize"):
        job.send()
    with pytest.raises(tanda.InvalidArgumentError, match=r"final job.*finalize"):
        jobs.send_batch("b", [], then=notify.message("a", None, ""))


class Failing(logging.Handler):
    def emit(self, record):
        raise RuntimeError("the log is down")


@pytest.mark.parametrize("is_silent", [False, True], ids=["closed", "silent"])
def test_a_reconnect_repeats_the_watch_but_no_report(is_silent, monkeypatch):
    monkeypatch.setattr(logging.getLogger("tanda"), "handlers", [Failing()])
    monkeypatch.setattr("tanda.jobs._watch_session._SILENCE_MAX", 1 if is_silent else 3600)
    taken, repeated = threading.Event(), threading.Event()

    def first_report_is_taken():
        monkeypatch.setattr("tanda.jobs._watch_session._SILENCE_MAX", 3600)
        assert taken.wait(TIMEOUT)

    scripts = (
        watches([running(1), first_report_is_taken], stays=is_silent),
        watches([running(1), repeated.set], [{"report": DONE}]),
    )
    with peer(*scripts) as address, tanda.Jobs(f"http://{address}") as jobs:
        watch = jobs.watch(HANDLE, 3600)
        assert next(watch).progress == 1
        taken.set()
        assert repeated.wait(TIMEOUT)
        assert jobs.result(HANDLE, timeout=TIMEOUT) == 7  # The repeat has arrived before it.
    with pytest.raises(tanda.ClosedError):
        next(watch)
    flush_log()


def test_a_slow_reader_gets_the_latest_report_and_leaving_ends_the_watch():
    taken, seen = threading.Event(), []
    burst = [running(0), lambda: taken.wait(TIMEOUT), *map(running, range(1, 100))]
    script = watches(burst, [{"report": DONE}], [], seen=seen)
    with peer(script) as address, tanda.Jobs(f"http://{address}") as jobs:
        watch = jobs.watch(HANDLE, TIMEOUT)
        assert next(watch).progress == 0
        taken.set()
        assert jobs.wait(HANDLE, TIMEOUT) == "completed"
        assert next(watch).progress == 99
        watch.close()
        until(lambda: len(seen) == 4)
    assert seen[3] == {"id": seen[1]["id"]}


def test_closing_ends_a_wait_and_a_later_one_connects_again():
    seen = []
    with (
        peer(watches([], seen=seen), watches([{"report": DONE}])) as address,
        tanda.Jobs(f"http://{address}") as jobs,
        ThreadPoolExecutor() as threads,
    ):
        waiting = threads.submit(jobs.wait, HANDLE, TIMEOUT)
        until(lambda: len(seen) == 2)
        jobs.close()
        assert isinstance(waiting.exception(), tanda.ClosedError)
        assert jobs.wait(HANDLE, TIMEOUT) == "completed"


def test_the_end_of_an_event_loop_closes_its_connection():
    with peer(*[watches([{"report": DONE}])] * 2) as address:
        jobs = tanda.AsyncJobs(f"http://{address}")
        assert [asyncio.run(jobs.result(HANDLE, timeout=TIMEOUT)) for _ in range(2)] == [7, 7]


FORKING = """
import os, sys, tanda
jobs, handle = tanda.Jobs(sys.argv[1]), sys.argv[2]
watch = jobs.watch(handle, 20)
next(watch)
if (pid := os.fork()) == 0:
    try:
        next(watch)
    except tanda.ClosedError:
        print("child", jobs.result(handle, timeout=20))
    sys.exit()
os.waitpid(pid, 0)
print("parent", jobs.result(handle, timeout=20))
"""


def test_a_forked_child_has_its_own_connection_and_neither_delays_an_exit():
    # A peer serves one connection at a time, so the child moves on to the second.
    with (
        peer(watches([running(1)], [{"report": DONE}])) as first,
        peer(watches([{"report": DONE | {"result": 8}}])) as second,
    ):
        command = [sys.executable, "-c", FORKING, f"http://{first},{second}", HANDLE]
        environment = {"PYTHONPATH": ":".join(sys.path)}
        done = subprocess.run(
            command, env=environment, capture_output=True, text=True, timeout=60, check=True
        )
    assert done.stdout == "child 8\nparent 7\n"
