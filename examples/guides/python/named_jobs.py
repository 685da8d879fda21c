import signal

import tanda

from wait import signal_when

jobs = tanda.Jobs()


@jobs.define("resize", queue="media")
def resize(job: tanda.Job, asset: str, width: int) -> None:
    print(f"resizing {asset} to {width} for {job.tenant}")


@jobs.define("scan", queue="libraries", unique=lambda library: library)
def scan(job: tanda.Job, library: str) -> None:
    pass  # Scan the library here.


jobs.queue("media", rate=tanda.Rate(10, per=1, each="tenant"), running_per_tenant=4)
jobs.apply_queues()  # In a deployment.

resize.options(tenant="acme").send(asset="a1", width=200)

handle = resize.options(track=True).send(asset="a2", width=200).handle
print(jobs.status(handle))  # waiting
jobs.cancel(handle)

scans = [scan.options(track=True).send(library="photos").handle for _ in range(3)]
scanner = jobs.start(only=[scan])
latest = scans[2]
state = jobs.wait(latest, timeout=30)
print("latest scan:", state)
scanner.stop()
scanner.wait()

libraries = [str(it) for it in range(300)]
jobs.send_many(scan.message(library) for library in libraries)
print("waiting scans:", len(scan.waiting(1000)))


def is_resized() -> bool:
    """A job without a key has no handle, so a dry run counts it."""
    return jobs.management.remove("media", {"fairness_key": "acme"}, dry_run=True).matched == 0


signal_when(is_resized, signal.SIGTERM)

if __name__ == "__main__":
    jobs.run(concurrency=8)

    print("tracked job:", jobs.status(handle))
    print("scans:", *map(jobs.status, scans))
    jobs.close()
