"""The worker command with applications and platforms that misbehave."""

import fcntl
import os
import pty
import signal
import subprocess
import sys
import termios

import pytest
from demo.process import TIMEOUT_S, wait_until
from worker.deployment import wait_for_end

import tanda

both_kinds = pytest.mark.parametrize("target", ["app:jobs", "app:async_jobs"])
both_modes = pytest.mark.parametrize("options", [[], ["--processes=1"]], ids=["alone", "processes"])


@pytest.mark.parametrize(
    ("target", "action", "place", "victim"),
    [
        ("app:jobs", "sleep", "act", "supervisor"),
        ("app:jobs", "hold the GIL", "act", "supervisor"),
        ("app:async_jobs", "sleep", "handle_async", "worker"),
    ],
)
def test_the_grace_period_ends_a_job_without_a_time_limit(app, target, action, place, victim):
    app.start(target, "--processes=1", "--grace=0")
    job = app.send("once", action)
    pid = app.wait_for(job, "start")["pid"]
    if target == "app:jobs":
        app.wait_for(job, action)
    if victim == "worker":
        os.kill(pid, signal.SIGTERM)
        assert app.wait_for(job, "start", count=2)["attempt"] == 1
    else:
        app.command.terminate()
        assert app.exit_status() == 0
        assert (app.counts(), app.counts(".dlq")) == ((1, 0), (0, 0))
        assert f"the handler does: {action}" in app.log
    app.wait_for_log(f" in {place}\n")
    wait_for_end(pid)


def test_a_process_with_a_free_place_is_replaced_when_its_last_job_starts(app):
    app.start("app:jobs", "--processes=1", "--max-jobs=1")
    first = app.wait_for(app.send("once", gate="never"), "start")["pid"]
    assert app.wait_for(app.send("once"), "return")["pid"] != first


def test_a_process_without_a_free_place_is_replaced_when_its_job_ends(app):
    app.start("app:jobs", "--processes=1", "--max-jobs=1", "--concurrency=1")
    app.wait_for(app.send("once", gate="open"), "start")
    app.wait_for_log("takes no more jobs")
    app.send("once")
    wait_until(lambda: app.counts() == (2, 1), "the second job waits")
    assert app.log.count("started the process") == 1
    app.touch("open")
    app.wait_until_empty()


def test_a_stopped_process_is_replaced_without_using_an_attempt(app):
    app.start("app:jobs", "--processes=1")
    job = app.send("once", gate="open")
    os.kill(first := app.wait_for(job, "start")["pid"], signal.SIGSTOP)
    app.touch("open")
    assert app.wait_for(job, "start", count=2)["attempt"] == 1
    wait_for_end(first)


def test_a_prompt_on_the_terminal_fails_only_its_job(app):
    def take_terminal():
        fcntl.ioctl(0, termios.TIOCSCTTY, 0)

    ends = pty.openpty()
    app.start("app:jobs", "--processes=1", stdin=ends[1], preexec_fn=take_terminal)
    job = app.send("once", "prompt")
    app.wait_until_empty(dead_letters=1)
    assert "CalledProcessError" in app.error_of(job)
    for it in ends:
        os.close(it)


def test_a_thread_that_outlives_its_jobs_time_limit_ends_its_process(app):
    app.start("app:async_jobs", "--processes=1", "--grace=3600")
    wait_for_end(app.wait_for(app.send("limited", "sleep on a thread"), "sleep")["pid"])
    app.wait_for(app.send("once"), "return")
    app.wait_until_empty(dead_letters=1)
    app.wait_for_log(" in act\n")


def test_max_memory_does_not_count_a_mapped_file(app):
    app.start("app:jobs", "--processes=1", "--max-memory=150", "--concurrency=1")
    first = app.wait_for(app.send("once", "map a file"), "start")["pid"]
    assert app.wait_for(app.send("once"), "return")["pid"] == first


@both_modes
def test_sighup_lets_the_running_job_finish(app, options):
    app.start("app:jobs", *options, preexec_fn=lambda: signal.signal(signal.SIGHUP, signal.SIG_DFL))
    job = app.send("once", gate="open")
    app.wait_for(job, "start")
    app.command.send_signal(signal.SIGHUP)
    app.touch("open")
    assert app.exit_status() == 0
    app.wait_until_empty()


def test_the_application_keeps_its_handler_of_sighup(app):
    app.touch("handle SIGHUP")
    app.start("app:jobs")
    app.wait_for(app.send("once"), "return")
    app.command.send_signal(signal.SIGHUP)
    wait_until((app.folder / "reloaded").exists, "the application's handler runs")
    app.wait_for(app.send("once"), "return")


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_signal_during_the_import_ends_the_command(app, number):
    app.touch("block the import")
    app.start("app:jobs")
    wait_until((app.folder / "importing").exists, "the import begins")
    app.command.send_signal(number)
    assert app.exit_status() == 0


@both_kinds
def test_a_broken_log_configuration_hides_nothing_and_stops_nothing(app, target):
    app.touch("break the log")
    app.start(target, "--processes=1")
    app.send("once", "fail")
    app.wait_until_empty(dead_letters=1)
    app.wait_for_log("ValueError: the card was declined")
    app.send("once", "exit")
    app.wait_until_empty(dead_letters=2)
    app.wait_for(app.send("once"), "return")
    app.wait_for_log("exited with the status 0; another starts")
    assert "the log's database is down" in app.log
    assert "AssertionError" not in app.log


@both_modes
def test_a_handler_under_gevent_sees_no_event_loop(app, options):
    (app.folder / "patched.py").write_text(
        "from gevent import monkey; monkey.patch_all()\nfrom app import jobs\n"
    )
    app.start("patched:jobs", *options)
    app.wait_for(app.send("once", "run a loop"), "run a loop")
    app.wait_until_empty()
    app.command.terminate()
    assert app.exit_status() == 0


@both_kinds
@both_modes
def test_only_a_worker_calls_the_functions_of_its_start(app, target, options):
    app.start(target, *options)
    pid = app.wait_for(app.send("once"), "return")["pid"]
    assert (app.folder / "workers").read_text() == f"{pid}\n"


UNGUARDED = """
import concurrent.futures, multiprocessing, os, tanda

jobs = tanda.Jobs()

@jobs.define("once", queue=os.environ["QUEUE"], attempts=1)
def once(job, action: str, gate: str):
    context = multiprocessing.get_context({method!r})
    try:
        concurrent.futures.ProcessPoolExecutor(1, context).submit(len, "").result()
    finally:
        os._exit(0)

jobs.run()
"""


@pytest.mark.parametrize("method", ["forkserver", "spawn"])
def test_run_fails_while_multiprocessing_imports_the_main_file(app, method):
    (path := app.folder / "unguarded.py").write_text(UNGUARDED.format(method=method))
    app.send("once")
    with (app.folder / "log").open("w") as log:
        command = [sys.executable, path]
        subprocess.run(command, env=app.environment, stderr=log, timeout=TIMEOUT_S, check=True)
    assert '`if __name__ == "__main__":`' in app.log


def test_a_coroutine_function_cannot_run_at_the_start_of_a_worker():
    async def start():
        pass

    with pytest.raises(tanda.InvalidArgumentError, match="plain function"):
        tanda.AsyncJobs().on_worker_start(start)
