"""One run: a producer stores a backlog, a worker completes it, and single jobs then follow.

Each language has one program, whose arguments are `LIBRARY send|work ADDRESS CONCURRENCY`.

- `send` reads lines of `SENDERS MILLISECONDS`. Each sender sends jobs for that time, and at least
  one. The program then prints how many jobs it has sent since its start, which it numbers from 0.
- `work` runs a worker until its input ends. It prints a line for each run of the handler, with the
  job's number and the microseconds from its send to its start.

Tanda's libraries use named jobs and `TANDA_URL`. With the suffix `-plain`, they use only Fila.
"""

import os
import select
import statistics
import time
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from subprocess import PIPE
from tempfile import TemporaryDirectory

from processes import Process, check_running, cpu_seconds, running
from servers import INSTALLED, Endpoint
from systems import PROGRAMS, System

WARM_UP_SHARE = 0.2
BACKLOG_MIN = 1000
# River delays a batch of fewer than 100 acknowledgements, which would distort a short run.
UNTIMED_TAIL = 99
SINGLE_JOBS = 40
SINGLE_JOB_GAP_S = 0.007
STALL_TIMEOUT_S = 60

Metrics = dict[str, float]


@dataclass(frozen=True)
class Progress:
    jobs: int
    at_s: float
    cpu_s: float
    server_cpu_s: float = 0

    def since(self, start: Progress, phase: str) -> Metrics:
        jobs = self.jobs - start.jobs
        if jobs <= 0:
            raise RuntimeError(f"the warm-up took all {self.jobs} jobs; raise --seconds")
        metrics = {
            f"{phase}_per_s": jobs / (self.at_s - start.at_s),
            f"{phase}_cpu_us": (self.cpu_s - start.cpu_s) / jobs * 1e6,
        }
        if server_s := self.server_cpu_s - start.server_cpu_s:
            metrics[f"{phase}_server_cpu_us"] = server_s / jobs * 1e6
        return metrics


def run(system: System, concurrency: int, seconds: float) -> Metrics:
    if system.language == "TypeScript":
        seconds *= 2  # Node optimizes the code only after thousands of jobs.
    with ExitStack() as stack:
        directory = Path(stack.enter_context(TemporaryDirectory(dir=INSTALLED)))
        server = stack.enter_context(system.server.start(directory))

        def start(role: str, stdout: object) -> Process:
            arguments = [system.library, role, server.address, str(concurrency)]
            command = PROGRAMS[system.language] + arguments
            env = os.environ | server.env
            return stack.enter_context(running(command, stdin=PIPE, stdout=stdout, env=env))

        producer = start("send", PIPE)
        warm = send(producer, concurrency, seconds * WARM_UP_SHARE)
        backlog = send(producer, concurrency, seconds * (1 - WARM_UP_SHARE))
        while backlog.jobs < BACKLOG_MIN:
            backlog = send(producer, concurrency, seconds / 4)
        if (stored := server.unfinished()) != backlog.jobs:
            raise RuntimeError(f"{system.name} confirmed {backlog.jobs} jobs, but stored {stored}")
        server.after_sending()

        log = directory / "handled"
        worker = start("work", stack.enter_context(log.open("a")))
        metrics = backlog.since(warm, "send") | complete(server, worker, backlog.jobs)
        for _ in range(SINGLE_JOBS):
            time.sleep(SINGLE_JOB_GAP_S)
            send(producer, 1, 0)
        wait_for(server, worker, 0)
        worker.communicate(timeout=STALL_TIMEOUT_S)
        waits_us = read_waits(log, backlog.jobs + SINGLE_JOBS)
        return metrics | {"start_ms": statistics.median(waits_us[backlog.jobs :]) / 1000}


def send(producer: Process, senders: int, seconds: float) -> Progress:
    assert producer.stdout
    print(senders, round(seconds * 1000), file=producer.stdin, flush=True)
    readable, _, _ = select.select([producer.stdout], [], [], seconds + STALL_TIMEOUT_S)
    if not readable or not (line := producer.stdout.readline()):
        raise RuntimeError(f"{producer.args!r} has failed or stalled")
    return Progress(int(line), time.monotonic(), cpu_seconds(producer))


def complete(server: Endpoint, worker: Process, jobs: int) -> Metrics:
    """Times the backlog by the server's count, so a job is complete only once it is acked."""

    def progress(left: int) -> Progress:
        return Progress(jobs - left, time.monotonic(), cpu_seconds(worker), server.cpu_seconds())

    warm = progress(wait_for(server, worker, round(jobs * (1 - WARM_UP_SHARE))))

    def pause_s(left: int) -> float:
        # A query takes CPU time from the run, so queries are frequent only near its end.
        done = jobs - left - warm.jobs
        expected_s = (time.monotonic() - warm.at_s) * left / done if done > 0 else 0
        return min(max(expected_s / 4, 0.005), 0.1)

    end = progress(wait_for(server, worker, UNTIMED_TAIL, pause_s))
    wait_for(server, worker, 0)
    return end.since(warm, "complete")


def wait_for(
    server: Endpoint,
    worker: Process,
    left_max: int,
    pause_s: Callable[[int], float] = lambda _: 0.02,
) -> int:
    """Returns the number of unfinished jobs, once it is at most `left_max`."""
    first_seen_s: dict[int, float] = {}
    while (left := server.unfinished()) > left_max:
        check_running(worker)
        now_s = time.monotonic()
        if now_s - first_seen_s.setdefault(left, now_s) > STALL_TIMEOUT_S:
            raise RuntimeError(f"{worker.args!r} has stalled with {left} unfinished jobs")
        time.sleep(pause_s(left))
    return left


def read_waits(log: Path, jobs: int) -> list[int]:
    """Returns each job's time from send to start, and fails unless each job ran once."""
    runs = sorted(tuple(map(int, line.split())) for line in log.read_text().splitlines())
    numbers = [number for number, _ in runs]
    if numbers != list(range(jobs)):
        raise RuntimeError(
            f"the handler ran {len(runs)} times, for {len({*numbers})} of {jobs} jobs"
        )
    return [wait_us for _, wait_us in runs]
