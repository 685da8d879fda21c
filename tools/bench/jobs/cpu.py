"""Measures Python's worker commands with one and two processes, for jobs of 10 ms of CPU time."""

import argparse
import os
import re
import statistics
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from processes import Process, check_running, running
from servers import INSTALLED, Endpoint, Redis, Server, Tanda

PROGRAMS = Path(__file__).resolve().parent / "python"
JOBS_PER_PROCESS = 300
PATIENCE_SECONDS = 120


class Worker(NamedTuple):
    title: str
    module: str
    # The arguments of `python -m`. The number of processes follows them.
    command: str
    server: Server


class Result(NamedTuple):
    rate: float
    memory_mib: float


WORKERS = [
    Worker("Tanda", "cpu_tanda", "tanda worker cpu_tanda:jobs --processes", Tanda(syncs=True)),
    Worker(
        "Tanda, `--concurrency 1`",
        "cpu_tanda",
        "tanda worker cpu_tanda:jobs --concurrency 1 --processes",
        Tanda(syncs=True),
    ),
    Worker(
        "Celery",
        "cpu_celery",
        "celery --app cpu_celery worker --without-gossip --without-mingle --concurrency",
        Redis("always", ("LLEN celery", "HLEN unacked")),
    ),
    Worker(
        "Dramatiq",
        "cpu_dramatiq",
        "dramatiq cpu_dramatiq --processes",
        Redis("always", ("HLEN dramatiq:default.msgs",)),
    ),
]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--runs", type=int, choices=range(1, 10), default=3)
    runs = parser.parse_args().runs
    print("| worker | jobs/s, 1 process | 2 processes | ratio | MiB, 1 process | 2 processes |")
    print("|---|---:|---:|---:|---:|---:|")
    for worker in WORKERS:
        pairs = [(run(worker, 1), run(worker, 2)) for _ in range(runs)]
        one, two = (median(it) for it in zip(*pairs, strict=True))
        rates = f"{one.rate:.0f} | {two.rate:.0f} | {two.rate / one.rate:.2f}"
        memory = f"{one.memory_mib:.0f} | {two.memory_mib:.0f}"
        print(f"| {worker.title} | {rates} | {memory} |", flush=True)


def median(results: tuple[Result, ...]) -> Result:
    return Result(*map(statistics.median, zip(*results, strict=True)))


def run(worker: Worker, processes: int) -> Result:
    """Measures the middle of a backlog, while all processes have started and have jobs."""
    count = JOBS_PER_PROCESS * processes
    with (
        TemporaryDirectory(dir=INSTALLED) as directory,
        worker.server.start(Path(directory)) as endpoint,
        (Path(directory) / "log").open("w+") as log,
    ):
        # The libraries' own variables would override the address of the server.
        env = {k: v for k, v in os.environ.items() if not k.startswith(("CELERY", "TANDA"))}
        env |= {"ADDRESS": endpoint.address, **endpoint.env}
        send = [sys.executable, "-m", worker.module, str(count)]
        subprocess.run(send, cwd=PROGRAMS, env=env, check=True)
        command = [sys.executable, "-m", *worker.command.split(), str(processes)]
        with running(command, cwd=PROGRAMS, env=env, stdout=log, stderr=log) as process:
            try:
                start, first = wait_for_backlog(process, endpoint, 0.8 * count)
                end, last = wait_for_backlog(process, endpoint, 0.1 * count)
            except RuntimeError as error:
                sys.exit(f"{error}\n{Path(log.name).read_text()}")
            return Result((first - last) / (end - start), memory_mib(process))


def wait_for_backlog(process: Process, endpoint: Endpoint, jobs: float) -> tuple[float, int]:
    """Returns the time at which at most `jobs` were unfinished, and their number."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while (left := endpoint.unfinished()) > jobs:
        check_running(process)
        if time.monotonic() > deadline:
            raise RuntimeError(f"{process.args!r} has left {left} jobs unfinished")
        time.sleep(0.1)  # The workers need both cores.
    return time.monotonic(), left


def memory_mib(leader: Process) -> float:
    """Returns the proportional set size of a session, so that shared pages count once."""
    total_kib = 0
    for folder in Path("/proc").glob("[0-9]*"):
        with suppress(ProcessLookupError, FileNotFoundError):
            if os.getsid(int(folder.name)) == leader.pid:
                text = (folder / "smaps_rollup").read_text()
                total_kib += sum(map(int, re.findall(r"^Pss: +(\d+)", text, re.MULTILINE)))
    return total_kib / 1024


if __name__ == "__main__":
    main()
