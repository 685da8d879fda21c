"""An application of named jobs in which each queue has one incident.

Usage: incidents.py URL ROLE [backoff]. The process ends when its standard input closes.
"""

import contextlib
import itertools
import logging
import os
import select
import sys
import threading
import time

import tanda

URL, ROLE = sys.argv[1:3]
OPTIONS = {"attempts": 25, "backoff": (5, 600)} if "backoff" in sys.argv else {}
TENANTS = ["acme", "globex", "hooli", "initech"]
TICK_S = 2


def run(job: tanda.Job, fault: str = "") -> None:
    if fault == "hang":
        threading.Event().wait()
    elif fault == "crash":
        os._exit(137)
    elif fault == "slow":
        time.sleep(0.5)
    elif fault == "raise" or (fault == "raise once" and job.attempt == 1):
        raise RuntimeError("HTTP 503")


def refund(job: tanda.Job, cents: int) -> None:
    raise AssertionError("no worker has this handler")


def define(jobs: tanda.Jobs, queue: str, name: str = "work"):
    return jobs.define(f"{queue}-{name}", queue=queue, **OPTIONS)(run)


def is_open(wait_s: float) -> bool:
    return not select.select([sys.stdin], [], [], wait_s)[0]


def ticks():
    """Yields the number and the tenant of each tick."""
    print("started", flush=True)
    for number, tenant in enumerate(itertools.cycle(TENANTS)):
        if not is_open(TICK_S):
            return
        yield number, tenant


def supervisor() -> None:
    while is_open(0):
        if os.fork() == 0:
            jobs = tanda.Jobs(URL)
            define(jobs, "poison")
            jobs.start(concurrency=4)
            sys.stdin.read()
            return
        os.wait()


def faulty() -> None:
    worker, sender = tanda.Jobs(URL), tanda.Jobs(URL)
    queues = ["hung", "flood", "outage", "missing", "older", "mixed"]
    work = {it: define(sender, it) for it in [*queues, "poison", "wrong"]}
    new, sms = define(sender, "missing", "pdf"), define(sender, "mixed", "sms")
    newer = tanda.Jobs(URL).define("older-work", queue="older", **OPTIONS)(refund)
    for queue in queues:
        jobs = tanda.Jobs(URL)
        define(jobs, queue)
        if queue == "mixed":
            define(jobs, queue, "sms")
        jobs.start(concurrency=2)
    define(worker, "misspelled")
    worker.start()
    # The tenant "idle" has only successes, which must not make an outage another tenant's fault.
    for queue, tenant in itertools.product([*queues, "poison"], [*TENANTS, "idle"]):
        work[queue].options(tenant=tenant).send()
    for _ in range(200):
        work["flood"].options(tenant="bulk").send(fault="slow")
    faults = {"hung": "hang", "outage": "raise"}
    for number, tenant in ticks():
        if number == 0:
            work["poison"].options(tenant=tenant).send(fault="crash")
        for queue, it in work.items():
            it.options(tenant=tenant).send(fault=faults.get(queue, ""))
        if number % 5 == 0:
            new.options(tenant=tenant, ttl=3600).send()
            newer.options(tenant=tenant, ttl=3600).send(cents=500)
            sms.options(tenant=tenant).send(fault="raise")


def healthy() -> None:
    """One run in a hundred fails, and a deployment adds a handler 30 seconds after its jobs."""
    old, new = tanda.Jobs(URL), tanda.Jobs(URL)
    define(old, "app")
    work, added = define(new, "app"), define(new, "app", "added")
    worker = old.start()
    for number, tenant in ticks():
        if number == 100 + 30 // TICK_S:
            new.start()
            worker.stop()
        job = added if number >= 100 and number % 7 == 2 else work
        # On this clock, a busy machine's pause of 250 ms looks like a silent broker.
        with contextlib.suppress(tanda.ConnectionLostError):
            job.options(tenant=tenant).send(fault="raise once" if number % 100 == 50 else "")


if __name__ == "__main__":
    logging.getLogger("tanda").disabled = True
    {"supervisor": supervisor, "faulty": faulty, "healthy": healthy}[ROLE]()
    os._exit(0)
