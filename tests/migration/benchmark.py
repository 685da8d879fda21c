"""Compares a migration with a consumer that only acknowledges: `make bench-migrate`."""

import os
import re
import subprocess
import tempfile
import time
from pathlib import Path
from statistics import median

from broker import TARGET
from bulk import BulkClient
from migration import Migration
from servers import TIMEOUT_S, RabbitMQ, Tanda

MESSAGES = int(os.environ["MESSAGES"])
ROUNDS = 3


def delivery_rate(migration: Migration) -> float:
    with BulkClient(migration.source, migration.vhost, "numbers") as client:
        start = time.monotonic()
        return sum(map(len, client.receive(MESSAGES))) / (time.monotonic() - start)


def migration_rate(migration: Migration) -> tuple[float, float]:
    """The rate from the import of the definitions to the last confirm, and the peak RSS in MiB."""
    with migration.running("--finish", stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as it:
        assert any("imported the definitions" in line for line in it.stderr)
        start = time.monotonic()
        assert any("comparing the counts" in line for line in it.stderr)
        rate = MESSAGES / (time.monotonic() - start)
        [peak_kib] = re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{it.pid}/status").read_text())
        assert it.wait(TIMEOUT_S) == 0
    assert migration.target.depth(migration.vhost, "numbers") == MESSAGES
    return rate, int(peak_kib) / 1024


def filled(rabbit: RabbitMQ, tanda: Tanda, kind: str) -> Migration:
    for server in (rabbit, tanda):
        server.request("DELETE", "queues/bench/numbers")
    migration = Migration(rabbit, tanda, "bench")
    migration.fill("numbers", [], arguments={"x-queue-type": kind})
    with BulkClient(rabbit, "bench", "numbers") as client:
        client.send(MESSAGES)
    return migration


def main() -> None:
    with (
        tempfile.TemporaryDirectory(dir=TARGET) as directory,
        RabbitMQ(Path(directory, "source")) as rabbit,
        Tanda(Path(directory, "target")) as tanda,
    ):
        rabbit.add_vhost("bench")
        print("| source queue | RabbitMQ delivers, msg/s | migration, msg/s | ratio | peak RSS |")
        print("|---|---:|---:|---:|---:|")
        for kind in ("classic", "quorum"):
            rounds = [
                (
                    delivery_rate(filled(rabbit, tanda, kind)),
                    *migration_rate(filled(rabbit, tanda, kind)),
                )
                for _ in range(ROUNDS)
            ]
            delivered, moved, peaks = zip(*rounds, strict=True)
            base, rate = median(delivered), median(moved)
            cells = f"{base:,.0f} | {rate:,.0f} | {rate / base:.0%} | {max(peaks):.0f} MiB"
            print(f"| {kind} | {cells} |", flush=True)


if __name__ == "__main__":
    main()
