import signal

import tanda

from wait import signal_when, until

jobs = tanda.Jobs()


@jobs.define("resize", queue="media")
def resize(job: tanda.Job, asset: str, width: int) -> None:
    print(f"resizing {asset} to {width} for {job.tenant}")


@jobs.define("scan", queue="libraries", unique=lambda library: library)
def scan(job: tanda.Job, library: str) -> None: ...


resize.options(tenant="acme").send(asset="a1", width=200)

handle = resize.options(track=True).send(asset="a2", width=200).handle
print(jobs.status(handle))  # waiting
jobs.cancel(handle)

scans = [scan.options(track=True).send(library="photos").handle for _ in range(3)]
scanner = jobs.start(only=[scan])
until(lambda: jobs.status(scans[2]) == "completed")
scanner.stop()


def is_resized() -> bool:
    """A job without a key has no handle, so a dry run counts it."""
    return jobs.management.remove("media", {"fairness_key": "acme"}, dry_run=True).matched == 0


signal_when(is_resized, signal.SIGTERM)

jobs.run(concurrency=8)

print("tracked job:", jobs.status(handle))
print("scans:", *map(jobs.status, scans))
jobs.close()
