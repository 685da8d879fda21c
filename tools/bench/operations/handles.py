"""Operations on the handles of tracked jobs. An SDK gets the calls for all handles at once."""

import json
from collections.abc import Iterator
from itertools import islice, takewhile
from urllib.parse import quote

from suite.checks import LONG_MS, Json, has, until
from suite.jobs import Jobs, JobWorker
from trial import SDKS, Trial

RESULT = "done"
COMMANDS = {
    "inspect": ("report",),
    "watch": ("report", "--follow"),
    "cancel": ("cancel", "--handle"),
}


def on_waiting_jobs(trial: Trial, op: str, **expected: object) -> None:
    handles = send(trial, trial.jobs("go"))
    jobs = trial.jobs() if trial.interface in SDKS else None
    with trial.timed():
        answers = list(start(trial, jobs, op, handles))
    check(trial, answers, **expected)


def on_running_jobs(trial: Trial, op: str, **expected: object) -> None:
    """The calls start while the jobs run, and the time includes the jobs' completion."""
    helper = trial.jobs("go")
    handles, worker = send(trial, helper), hold(trial, helper)
    jobs = trial.jobs() if trial.interface in SDKS else None
    with trial.timed():
        pending = start(trial, jobs, op, handles)
        for run in worker.runs():
            helper.driver.call("jobs.finish", run=run["run"], result=RESULT)
        answers = list(pending)
    check(trial, answers, **expected)


def progress(trial: Trial) -> None:
    """The worker is the measured client, and the time ends when watches have every value."""

    def count_reports(value: Json | None) -> int:
        return sum(it["report"].get("progress") == value for it in helper.driver.events)

    helper = trial.jobs("go")
    handles, worker = send(trial, helper), hold(trial, trial.jobs())
    for handle in handles:
        helper.watch(handle)
    until(lambda: count_reports(None) >= trial.size, "all watches have started")
    with trial.timed():
        for run in worker.runs():
            worker.progress(run, step=1)
        until(lambda: count_reports({"step": 1}) == trial.size, "all watches report the progress")


def send(trial: Trial, jobs: Jobs) -> list[str]:
    replies = [jobs.try_send("job", track=True) for _ in range(trial.size)]
    return [it.ok()["handle"] for it in replies]


def hold(trial: Trial, jobs: Jobs) -> JobWorker:
    worker = jobs.start("job", concurrency=trial.size, ignore_cancel=True)
    until(lambda: len(worker.runs()) == trial.size, "all jobs run")
    return worker


def check(trial: Trial, answers: list[Json], **expected: object) -> None:
    assert len(answers) == trial.size, f"{len(answers)} of {trial.size} handles have an answer"
    for answer in answers:
        has(answer, **expected)


def start(trial: Trial, jobs: Jobs | None, op: str, handles: list[str]) -> Iterator[Json]:
    """Starts the calls, and returns an iterator that waits for their last answers."""

    def with_cli(handle: str) -> Json:
        output = trial.cli("--json", "message", *COMMANDS[op], handle)
        return dict(json.loads(output.splitlines()[-1] if op == "watch" else output))

    def with_http(handle: str) -> Json:
        path = f"tanda/reports/{quote(handle, safe='')}"
        return dict(trial.http(f"{path}/cancel", "POST") if op == "cancel" else trial.http(path))

    if jobs and op == "watch":
        return watch_with_sdk(jobs, handles)
    if jobs:
        timeout_ms = LONG_MS if op in ("wait", "result") else None
        replies = [jobs.call(op, handle=it, timeout_ms=timeout_ms) for it in handles]
        return (it.ok() for it in replies)
    if (trial.interface, op) == ("http", "watch"):
        return watch_with_http(trial, handles)
    return trial.each(with_cli if trial.interface == "cli" else with_http, handles)


def watch_with_sdk(jobs: Jobs, handles: list[str]) -> Iterator[Json]:
    def last_reports() -> Iterator[Json]:
        for watch in watches:
            watch.reply.ok()
        yield from {it["watch"]: it["report"] for it in jobs.driver.events}.values()

    watches = [jobs.watch(it) for it in handles]
    return last_reports()


def watch_with_http(trial: Trial, handles: list[str]) -> Iterator[Json]:
    connection, key = trial.deployment.connection(), trial.deployment.api_key
    login = {"Authorization": f"Bearer {key}"} if key else {}
    upgrade = {"Connection": "Upgrade", "Upgrade": "tanda-reports"}
    trial.callback(connection.close)
    connection.request("GET", "/api/tanda/reports", headers=upgrade | login)
    lines = trial.enter_context(connection.sock.makefile())
    assert " 101 " in (status := next(lines)), status
    list(takewhile(str.strip, lines))
    watches = (json.dumps({"id": n, "handle": it}) + "\n" for n, it in enumerate(handles))
    connection.send("".join(watches).encode())
    reports = (json.loads(line)["report"] for line in lines if line.strip())
    return islice((it for it in reports if it["state"] != "running"), len(handles))
