import signal
import threading
import time

import tanda

from wait import signal_when

jobs = tanda.Jobs()
started = threading.Event()


def write_row(row: int) -> None:
    started.set()
    time.sleep(0.01)


@jobs.define("export", queue="exports")
def export(job: tanda.Job, rows: int) -> None:
    for row in range(rows):
        if job.delivery.cancelled.is_set():
            return
        write_row(row)


if __name__ == "__main__":
    with jobs:
        handle = export.options(track=True).send(rows=1_000_000).handle
        # The second signal ends the grace period.
        signal_when(started.is_set, signal.SIGTERM, signal.SIGINT)

        jobs.run(concurrency=16, grace=20)

        print("after the shutdown:", jobs.status(handle))
