"""`python -m tanda worker` and its page, with real processes and a broker."""

import os
import runpy
import shlex
import signal
import time

import pytest
from demo.process import TIMEOUT_S, wait_until
from worker.deployment import wait_for_end

PAGE = "../python-workers.md"
TIMED_OUT = "TimeoutError: the handler exceeded its time limit of 0.5 s"

both_kinds = pytest.mark.parametrize("target", ["app:jobs", "app:async_jobs"])


@both_kinds
def test_without_processes_the_command_runs_the_jobs_itself(app, target):
    app.start(target)
    job = app.send("plain", gate="open")
    assert app.wait_for(job, "start")["pid"] == app.command.pid
    app.command.terminate()
    app.touch("open")
    assert app.exit_status() == 0
    app.wait_until_empty()


def test_processes_report_progress_and_keep_results_when_they_are_replaced(app):
    double = app.jobs.declare("double", queue=app.queue)(lambda job, number: None)
    split = app.jobs.declare("split", queue=app.queue)(lambda job, count: None)
    app.jobs.management.ensure_queue(app.queue, {"batch-header": "tanda-batch"}, update=True)
    app.start("app:jobs", "--processes=1", "--max-jobs=3")
    handle = double.options(track=True).send(21).handle
    assert next(it for it in app.jobs.watch(handle, TIMEOUT_S) if it.progress).progress == 21
    app.touch("open")
    assert app.jobs.result(handle, timeout=TIMEOUT_S) == 42
    assert app.jobs.result(split.options(track=True).send(4).handle, timeout=TIMEOUT_S) == 12


@both_kinds
def test_a_handler_that_sleeps_for_ever_ends_its_process_after_the_other_jobs(app, target):
    app.start(target, "--processes=1", "--grace=3600")
    neighbour = app.send("once", gate="open", tenant="b")
    first = app.wait_for(neighbour, "start")["pid"]
    hung = app.send("limited", "sleep")
    app.wait_for_log(f"the process {first} takes no more jobs")
    assert app.wait_for(app.send("once", tenant="c"), "return")["pid"] != first
    app.touch("open")
    assert app.wait_for(neighbour, "return")["pid"] == first
    wait_for_end(first)
    app.wait_until_empty(dead_letters=1)
    assert app.error_of(hung).endswith(TIMED_OUT)
    assert len(app.events(neighbour, "start")) == 1


def test_a_neighbour_that_ignores_the_end_of_its_grace_period_is_returned(app):
    app.start("app:jobs", "--processes=1", "--grace=0")
    neighbour = app.send("once", "sleep", tenant="b")
    first = app.wait_for(neighbour, "sleep")["pid"]
    app.send("limited", "sleep")
    assert app.wait_for(neighbour, "sleep", count=2)["attempt"] == 1
    wait_for_end(first)


@both_kinds
def test_a_handler_that_holds_the_gil_costs_no_other_job_an_attempt(app, target):
    app.start(target, "--processes=1", "--grace=3600")
    neighbour = app.send("once", gate="open", tenant="b")
    first = app.wait_for(neighbour, "start")["pid"]
    hung = app.send("limited", "hold the GIL")
    app.wait_for(hung, "hold the GIL")
    # The process has credit for this job, but cannot read it.
    unread = app.send("once", tenant="c")
    app.touch("open")
    for job in neighbour, unread:
        run = app.wait_for(job, "return")
        assert run["attempt"] == 1 and run["pid"] != first
    wait_for_end(first)
    app.wait_until_empty(dead_letters=1)
    assert app.error_of(hung).endswith(TIMED_OUT)


@pytest.mark.parametrize(
    ("target", "action", "cause"),
    [
        ("app:jobs", "crash", "was ended by SIGSEGV"),
        ("app:async_jobs", "crash", "was ended by SIGSEGV"),
        ("app:jobs", "exit", "exited with the status 0"),
    ],
)
def test_a_crash_uses_an_attempt_of_the_jobs_of_its_process(app, target, action, cause):
    app.start(target, "--processes=1")
    neighbour = app.send("plain", gate="open", tenant="b")
    first = app.wait_for(neighbour, "start")["pid"]
    culprit = app.send("once", action)
    assert app.wait_for(neighbour, "start", count=2)["attempt"] == 2
    app.touch("open")
    app.wait_until_empty(dead_letters=1)
    assert f"the worker process {first} {cause}" in app.error_of(culprit)
    assert f"the job 'once' {culprit}" in app.log


@pytest.mark.parametrize("has_shell", [True, False])
def test_no_process_outlives_a_killed_supervisor(app, has_shell):
    app.jobs.management.ensure_queue(app.queue, {"visibility-timeout": 2000}, update=True)
    if not has_shell:
        app.environment["PATH"] = str(app.folder)
    app.start("app:jobs", "--processes=2", "--concurrency=1")
    program = app.wait_for(app.send("plain", "start a program"), "program")["pid"]
    frozen = app.send("plain", "hold the GIL", gate="freeze")
    waiting = app.send("plain", gate="open", tenant="b")
    pids = {app.wait_for(it, "start")["pid"] for it in (frozen, waiting)}
    assert len(pids) == 2
    app.touch("freeze")
    app.wait_for(frozen, "hold the GIL")
    app.command.kill()
    for pid in *pids, program:
        wait_for_end(pid)

    (app.folder / "freeze").unlink()
    app.touch("open")
    app.start("app:jobs")
    for job in frozen, waiting:
        wait_until(lambda it=job: app.events(it, "start")[-1]["pid"] == app.command.pid, "a retry")


@both_kinds
@pytest.mark.parametrize("how", ["SIGTERM", "Ctrl-C", "SIGTERM to each process"])
def test_a_signal_lets_the_running_jobs_finish(app, target, how):
    app.start(target, "--processes=2", "--concurrency=1", "--grace=3600")
    jobs = [app.send("once", gate="open") for _ in range(2)]
    pids = [app.wait_for(it, "start")["pid"] for it in jobs]
    os.killpg(app.command.pid, signal.SIGINT if how == "Ctrl-C" else signal.SIGTERM)
    for pid in pids if how == "SIGTERM to each process" else ():
        os.kill(pid, signal.SIGTERM)
    app.wait_for_log("takes no more jobs", count=2)
    app.send("once")
    app.touch("open")
    assert app.exit_status() == 0
    assert [app.events(it, "return")[0]["pid"] for it in jobs] == pids
    assert app.counts() == (1, 0)
    assert "Traceback" not in app.log


def test_a_second_signal_ends_the_grace_period_and_a_third_all_processes(app):
    app.start("app:jobs", "--processes=1", "--grace=3600")
    obedient, stubborn = app.send("once", gate="never"), app.send("once", "sleep")
    app.wait_for(obedient, "start")
    pid = app.wait_for(stubborn, "sleep")["pid"]
    app.command.send_signal(signal.SIGINT)
    app.wait_for_log("takes no more jobs")
    time.sleep(0.5)  # An earlier signal would be a repeat.
    app.command.send_signal(signal.SIGINT)
    wait_until(lambda: app.counts() == (2, 1), "the cancelled job is requeued")
    time.sleep(0.5)
    app.command.send_signal(signal.SIGINT)
    assert app.exit_status() == 130
    wait_for_end(pid)
    assert "Traceback" not in app.log


@both_kinds
def test_a_process_runs_max_jobs(app, target):
    jobs = [app.send("once") for _ in range(5)]
    app.start(target, "--processes=1", "--max-jobs=2")
    app.wait_until_empty()
    pids = [run["pid"] for it in jobs for run in app.events(it, "start")]
    assert sorted(map(pids.count, set(pids))) == [1, 2, 2]


def test_max_memory_replaces_a_process_without_cancelling_its_jobs(app):
    app.start("app:jobs", "--processes=1", "--max-memory=200", "--grace=0")
    long = app.send("once", gate="open")
    first = app.wait_for(long, "start")["pid"]
    assert app.wait_for(app.send("once"), "return")["pid"] == first
    assert app.wait_for(app.send("once", "leak"), "leak")["pid"] == first
    app.wait_for_log("--max-memory is 200")
    assert app.wait_for(app.send("once"), "return")["pid"] != first
    app.touch("open")
    assert app.wait_for(long, "return")["pid"] == first
    wait_for_end(first)
    app.wait_until_empty()


def test_a_process_that_cannot_start_is_replaced_with_a_backoff(app):
    app.start("app:jobs", "--processes=1")
    first = app.wait_for(app.send("plain"), "return")["pid"]
    app.wait_until_empty()
    app.touch("fail the import")
    os.kill(first, signal.SIGKILL)
    for delay in "0.1", "0.2", "0.4":
        app.wait_for_log(f"another starts in {delay} s")
    (app.folder / "fail the import").unlink()
    app.wait_for(app.send("plain"), "return")


def test_the_failure_of_a_worker_stops_the_command(app):
    app.start("app:jobs", "--processes=2")
    app.wait_for(app.send("plain"), "return")
    app.jobs._sender.client().admin.delete_queue(app.queue)
    assert app.exit_status() == 1
    assert app.log.splitlines()[-1].startswith("error: ")
    assert "Traceback" not in app.log


@pytest.mark.parametrize("options", [[], ["--processes=2"]])
def test_an_import_error_exits_with_its_traceback(app, options):
    app.touch("fail the import")
    app.start("app:jobs", *options)
    assert app.exit_status() == 1
    assert app.log.count("Traceback") == 1
    assert app.log.endswith("RuntimeError: the import has failed\n")


def test_a_module_that_runs_its_own_worker_is_refused(app):
    app.touch("run at the import")
    app.start("app:jobs", "--processes=2")
    assert app.exit_status() == 1
    assert '`if __name__ == "__main__":`' in app.log


@pytest.mark.parametrize("options", [[], ["--processes=1"]])
def test_the_first_line_names_the_broker_queues_and_jobs(app, broker_url, options):
    app.environment["TANDA_URL"] = broker_url.replace("//", "//ada:hunter2@")
    app.start("app:jobs", *options)
    app.wait_for_log("\n")
    first = app.log.splitlines()[0]
    for part in broker_url.removeprefix("http://"), app.queue, "limited, once, plain":
        assert part in first
    assert "hunter2" not in app.log


@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        ("app", "'app'; use MODULE:NAME"),
        ("app.py:jobs", "no module 'app.py'"),
        ("missing:jobs", "no module 'missing'"),
        ("app:missing", "no attribute 'missing'"),
        ("app:QUEUE", "app:QUEUE has the type str"),
        ("app:jobs --queue=missing --processes=1", "['missing']"),
        ("app:jobs --processes=0", "--processes is 0"),
        ("app:jobs --timeout=nan", "--timeout is nan"),
        ("app:jobs --max-jobs=5", "--max-jobs needs --processes"),
        ("app:jobs --max-memory=5", "--max-memory needs --processes"),
    ],
)
def test_a_mistake_gets_one_line(app, arguments, error):
    app.start(*arguments.split())
    assert app.exit_status() == 2
    [line] = app.log.splitlines()
    assert error in line


def test_the_program_and_the_commands_of_the_page_run(app, block):
    program = block(PAGE, "import tanda") + block(PAGE, "on_worker_start")
    (path := app.folder / "reports.py").write_text(program)
    module = runpy.run_path(path)
    with module["jobs"] as jobs:
        for line in block(PAGE, "python -m tanda").splitlines():
            sent = module["render"].options(track=True).send(report=7)
            app.start(*shlex.split(line, comments=True)[4:])
            wait_until(lambda it=sent: jobs.status(it.handle) == "completed", "the job has run")
            app.command.terminate()
            assert app.exit_status() == 0
            assert "loading the fonts" in app.log
