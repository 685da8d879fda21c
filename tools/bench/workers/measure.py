"""Measures how eight workers share their time between a slow and a fast tenant."""

import argparse
import os
import signal
import statistics
import subprocess
import sys
import time
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory

import requests

import workers
from broker import TARGET, Broker

LISTENERS = [f"--{it}=127.0.0.1:0" for it in ("fila", "amqp", "firemq", "amaquet", "http")]
POLICIES: dict[str, dict[str, object]] = {
    "Default": {},
    "`max-in-flight-per-key: 4`": {"max-in-flight-per-key": 4},
    "`fairness: time`": {"fairness": "time"},
}


class QueueBroker(Broker):
    listeners = LISTENERS


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--clients", nargs="+", choices=workers.CLIENTS, default=workers.CLIENTS)
    parser.add_argument("--runs", type=int, choices=range(1, 10), default=3)
    options = parser.parse_args()
    print("| policy | client | slow tenant's share | fast jobs/s |\n|---|---|---:|---:|")
    for title, policy in POLICIES.items():
        for client in options.clients:
            _, prefetch = workers.CLIENTS[client]
            if prefetch > 1 and "fairness" not in policy:
                continue
            # The buffers fill before any job time is known, and the fast tenant then catches up.
            warm_up_s = 0.5 * prefetch
            measure_s = min(4 * prefetch, 60)
            logs = (run(client, policy, warm_up_s + measure_s) for _ in range(options.runs))
            runs = [summarize(it, warm_up_s, measure_s) for it in logs]
            share, rate = (statistics.median(it) for it in zip(*runs, strict=True))
            print(f"| {title} | {client} | {share:.0%} | {rate:.0f} |", flush=True)


def run(client: str, policy: dict[str, object], seconds: float) -> list[tuple[str, float]]:
    """Runs the workers on a new broker, and returns each job's tenant and start time."""
    with ExitStack() as stack:
        directory = Path(stack.enter_context(TemporaryDirectory(dir=TARGET)))
        broker = QueueBroker(directory)
        stack.callback(broker.kill)
        broker.wait_until_ready()
        url = f"http://127.0.0.1:{broker.ports['http']}/api/policies/%2F/tenants"
        body = {"pattern": workers.QUEUE, "definition": {"fairness-key": workers.HEADER, **policy}}
        requests.put(url, json=body, timeout=20).raise_for_status()
        port = broker.ports["fila" if client == "sdk" else "amqp"]
        # Celery's variables would override the address of the broker.
        environment = {k: v for k, v in os.environ.items() if not k.startswith("CELERY")}
        command = [sys.executable, workers.__file__, client, str(port), str(seconds)]
        process = subprocess.Popen(command, cwd=directory, env=environment, process_group=0)
        stack.enter_context(process)
        stack.callback(os.killpg, process.pid, signal.SIGKILL)
        log = directory / workers.LOG
        while not log.exists() and process.poll() is None:
            time.sleep(0.05)
        time.sleep(seconds)
        if process.poll() is not None:
            sys.exit(f"{client} exited with {process.returncode}; see its output above")
        return [(it, float(start)) for it, start in map(str.split, log.read_text().splitlines())]


def summarize(
    jobs: list[tuple[str, float]], warm_up_s: float, measure_s: float
) -> tuple[float, float]:
    """Returns the slow tenant's share of the workers' time, and the fast jobs per second."""
    first = min(start for _, start in jobs) + warm_up_s
    last = first + measure_s
    slow_s, fast_jobs = 0.0, 0
    for tenant, start in jobs:
        end = start + workers.JOB_S[tenant]
        if tenant == "slow":
            slow_s += max(0, min(end, last) - max(start, first))
        elif first <= end < last:
            fast_jobs += 1
    return slow_s / (workers.WORKERS * measure_s), fast_jobs / measure_s


if __name__ == "__main__":
    main()
