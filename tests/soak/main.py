"""The network soak test: three nodes under a light load, with faults of a real kernel network."""

import argparse
import asyncio
import itertools
import logging
import os
import re
import signal
import sys
import tempfile
import time
from contextlib import suppress
from pathlib import Path

from cluster import Cluster, SoakError, wait_until_resolved
from faults import FAULTS, STALL_MAX_S, Trial
from load import Load
from network import isolate

LOG = logging.getLogger("soak")
STALL_TARGET_S = 15
UNITS_S = {"s": 1, "m": 60, "min": 60, "h": 3600}


class Soak:
    def __init__(self, cluster: Cluster) -> None:
        self.failures: list[str] = []
        self._cluster = cluster
        self._load = Load(cluster)
        self._stalls: dict[str, float] = {}

    async def run(self, names: list[str], seconds: int) -> None:
        deadline = time.monotonic() + seconds
        for is_leader, name in itertools.cycle(itertools.product([True, False], names)):
            async with self._load.running():
                await self._try(name, is_leader)
            if time.monotonic() >= deadline:
                break
            await self._cluster.settle()
        await self._drain()

    def summarize(self, names: list[str]) -> None:
        print(f"\nlongest stall of the healthy nodes' clients (target {STALL_TARGET_S} s)")
        for name in names:
            if (stall := self._stalls.get(name)) is None:
                print(f"  {name:18} not run")
            else:
                verdict = "within" if stall <= STALL_TARGET_S else "ABOVE"
                print(f"  {name:18} {stall:5.1f} s  {verdict} the target")
        repeats = self._load.received.total() - len(self._load.received)
        print(f"{len(self._load.confirmed)} confirmed messages, {repeats} repeated deliveries")

    async def _try(self, name: str, is_leader: bool) -> None:
        leader = self._cluster.meta_leader
        trial = Trial(self._cluster, leader if is_leader else self._cluster.others(leader)[0])
        title = f"{name} on node {trial.victim.id}{' (meta leader)' if is_leader else ''}"
        LOG.info("%s begins", title)
        naming = asyncio.create_task(_time_until_named(trial, FAULTS[name].cause))
        await FAULTS[name].run(trial)
        LOG.info("%s ends", title)
        if naming.cancel():
            status = "status never named the cause"
            self.failures.append(f"{title}: {status}")
        else:
            status = f"status named the cause after {naming.result():.0f} s"
        try:
            await wait_until_resolved(self._cluster.alert)
        finally:
            stall, what = self._load.longest_stall(trial.healthy, trial.stalls_count_from)
            print(f"{title}: longest stall {stall:.1f} s ({what}); {status}", flush=True)
            self._stalls[name] = max(stall, self._stalls.get(name, 0))
            if stall > STALL_MAX_S:
                self.failures.append(f"{title}: no {what} for {stall:.1f} s")

    async def _drain(self) -> None:
        async def missing() -> str | None:
            lost = self._load.confirmed - self._load.received.keys()
            return f"{len(lost)} confirmed messages are lost, such as {min(lost)}" if lost else None

        async with self._load.running(sends=False):
            await wait_until_resolved(missing)


async def _time_until_named(trial: Trial, cause: str) -> float:
    began = time.monotonic()
    node = re.compile(rf"nodes? (\d+, )*{trial.victim.id}\b")
    while True:
        await asyncio.sleep(1)
        done = await trial.healthy[0].cli("status")
        text = done.stdout + done.stderr
        LOG.info("status exits with %d: %s", done.returncode, text)
        clauses = re.split(r"[.;\n]", text.lower())
        if done.returncode and any(cause in it and node.search(it) for it in clauses):
            return time.monotonic() - began


async def _run(options: argparse.Namespace, data: Path) -> list[str]:
    cluster = Cluster(options.broker.resolve(), data, options.logs)
    try:
        await cluster.settle()
        soak = Soak(cluster)
        try:
            await soak.run(options.faults, options.duration)
        except SoakError as error:
            soak.failures.append(str(error))
        soak.summarize(options.faults)
        return soak.failures
    finally:
        for node in cluster.nodes:
            node.kill()


def _duration(text: str) -> int:
    if not (match := re.fullmatch(r"(\d+)(s|m|min|h)", text)):
        raise argparse.ArgumentTypeError(f"{text!r} is not a duration; write 90s, 15m or 2h")
    return int(match[1]) * UNITS_S[match[2]]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--broker", type=Path, required=True)
    parser.add_argument("--logs", type=Path, required=True)
    parser.add_argument("--duration", type=_duration, required=True)
    parser.add_argument("--faults", nargs="+", choices=FAULTS, default=list(FAULTS))
    options = parser.parse_args()
    if not os.access(options.broker, os.X_OK):
        parser.error(f"{options.broker} is not executable; set BROKER to a tanda binary")
    isolate()
    # Other work on the machine would count as stalls. The nodes inherit the priority.
    with suppress(PermissionError):
        os.nice(-15)
    # The first process of a PID namespace ignores a signal that has no handler.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    options.logs.mkdir(parents=True, exist_ok=True)
    for log in options.logs.glob("*.log"):
        log.unlink()
    logging.basicConfig(
        filename=options.logs / "clients.log", level=logging.INFO, format="%(asctime)s %(message)s"
    )
    with tempfile.TemporaryDirectory(dir=options.logs) as data:
        failures = asyncio.run(_run(options, Path(data)))
    if failures:
        sys.exit("\n".join(["FAILED", *failures, f"the logs are in {options.logs}"]))
    print("passed; no confirmed message was lost")


if __name__ == "__main__":
    main()
