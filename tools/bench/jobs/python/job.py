"""The job, its handler and the senders, which all libraries share."""

import itertools
import os
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import NoReturn, TypedDict

QUEUE = "jobs"
PADDING = "x" * 960

_numbers = itertools.count()
_handled: list[tuple[int, int]] = []


class Job(TypedDict):
    number: int
    tenant: str
    sent_us: int
    padding: str


def commands() -> Iterator[list[Iterator[Job]]]:
    """Yields the jobs of each sender, for each line of the input."""
    for line in sys.stdin:
        senders, milliseconds = map(int, line.split())
        end_us = now_us() + milliseconds * 1000
        yield [jobs_until(end_us) for _ in range(senders)]


def jobs_until(end_us: int) -> Iterator[Job]:
    while True:
        number = next(_numbers)
        tenant = int(1000 ** (number // 20 * 0.618034 % 1))
        yield Job(number=number, tenant=f"t{tenant}", sent_us=now_us(), padding=PADDING)
        if now_us() >= end_us:
            return


def send_on_threads(send: Callable[[Job], object], threads: int) -> None:
    def sender(jobs: Iterator[Job]) -> int:
        return sum(1 for _ in map(send, jobs))

    sent = 0
    with ThreadPoolExecutor(threads) as pool:
        # A script, or a default worker of gunicorn, sends from the main thread.
        run = map if threads == 1 else pool.map
        for senders in commands():
            sent += sum(run(sender, senders))
            print(sent, flush=True)


def handle(job: Job) -> None:
    _handled.append((job["number"], now_us() - job["sent_us"]))


def exit_after_input() -> NoReturn:
    os.read(0, 1)
    os.write(1, "".join(f"{number} {wait_us}\n" for number, wait_us in _handled).encode())
    os._exit(0)


def now_us() -> int:
    return time.monotonic_ns() // 1000
