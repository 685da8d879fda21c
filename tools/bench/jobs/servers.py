"""The servers. Each run has a new one, on an empty directory and free loopback ports."""

import json
import os
import re
import shutil
import signal
import socket
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field
from http.client import HTTPConnection
from pathlib import Path
from typing import ClassVar

import psycopg
import redis
from tanda import TandaError
from tanda.management import Management

from processes import Process, running, when_ready

INSTALLED = Path(__file__).resolve().parents[3] / "target/jobs"
BIN = INSTALLED / "conda/bin"
HOST = "127.0.0.1"

# The settings of the example application, which docs/guides/production.md recommends.
QUEUE_SETTINGS = {
    "type-header": "tanda-job",
    "max-attempts": 25,
    "retry-initial-ms": 5_000,
    "retry-max-ms": 600_000,
    "retry-jitter": 20,
    "fairness": "time",
    "max-in-flight-per-key": 4,
    "cooldown-after": 5,
    "message-ttl": 86_400_000,
    "dedup-window": 3_600_000,
}


@dataclass(frozen=True)
class Endpoint:
    address: str
    # Asks the server for the number of jobs whose acknowledgement it has not received.
    unfinished: Callable[[], int]
    after_sending: Callable[[], object] = lambda: None
    # Further environment variables of the producer and the worker.
    env: dict[str, str] = field(default_factory=dict)
    # The CPU time of all nodes, which only a cluster reports.
    cpu_seconds: Callable[[], float] = lambda: 0
    # Only of a single Tanda node.
    process: Process | None = None


@dataclass(frozen=True)
class Tanda:
    # Whether the queue syncs its leases. It always syncs before a confirm.
    syncs: bool
    program: ClassVar = os.environ.get("TANDA", "tanda")

    def version(self) -> str:
        return version_of(self.program)

    @contextmanager
    def start(self, directory: Path) -> Iterator[Endpoint]:
        fila, http = (f"{HOST}:{port}" for port in free_ports(2))
        command = [self.program, "serve", "--data-dir=data", f"--fila={fila}", f"--http={http}"]
        command += ["--no-amqp", "--no-firemq", "--no-amaquet", "--log-level=error"]
        with (
            running(command, cwd=directory, env={}, stdout=subprocess.DEVNULL) as process,
            closing(HTTPConnection(http)) as api,
        ):
            management = Management(f"http://{http}")
            settings = QUEUE_SETTINGS | {"durability": "committed" if self.syncs else "fast"}
            when_ready(process, lambda: management.ensure_queue("jobs", settings), TandaError)

            def unfinished() -> int:
                api.request("GET", "/api/queues/%2F/jobs")
                return int(json.load(api.getresponse())["messages"])

            yield Endpoint(fila, unfinished, env={"TANDA_URL": f"http://{http}"}, process=process)


@dataclass(frozen=True)
class Redis:
    appendfsync: str
    # The commands that count a library's waiting and running jobs.
    counters: tuple[str, ...]

    @property
    def syncs(self) -> bool:
        return self.appendfsync == "always"

    def version(self) -> str:
        return f"Redis {version_of(BIN / 'redis-server')}"

    @contextmanager
    def start(self, directory: Path) -> Iterator[Endpoint]:
        (port,) = free_ports(1)
        command = [str(BIN / "redis-server"), "--bind", HOST, "--port", str(port), "--save", ""]
        command += ["--appendonly", "yes", "--appendfsync", self.appendfsync]
        command += ["--auto-aof-rewrite-percentage", "0"]
        with (
            running(command, cwd=directory, stdout=subprocess.DEVNULL) as process,
            redis.Redis(HOST, port, retry=None) as client,
        ):
            when_ready(process, client.ping, redis.ConnectionError)

            def unfinished() -> int:
                transaction = client.pipeline()
                for counter in self.counters:
                    transaction.execute_command(*counter.split())
                return int(sum(transaction.execute()))

            yield Endpoint(f"{HOST}:{port}", unfinished)


class Postgres:
    syncs = True

    def version(self) -> str:
        return f"PostgreSQL {version_of(BIN / 'postgres')}"

    @contextmanager
    def start(self, directory: Path) -> Iterator[Endpoint]:
        # PostgreSQL refuses to run as root.
        user = "nobody" if os.geteuid() == 0 else None
        if user:
            shutil.chown(directory, user)
        initdb = [str(BIN / "initdb"), "-D", "data", "-U", "postgres", "-A", "trust", "-E", "UTF8"]
        initdb += ["--no-sync"]  # This applies only to initdb's own writes.
        subprocess.run(initdb, cwd=directory, user=user, stdout=subprocess.DEVNULL, check=True)
        (port,) = free_ports(1)
        command = [str(BIN / "postgres"), "-D", "data", "-h", HOST, "-p", str(port), "-k", ""]
        command += ["--log_min_messages=panic", "--max_connections=250"]
        url = f"postgres://postgres@{HOST}:{port}/postgres?sslmode=disable"
        count = "SELECT count(*) FROM river_job WHERE state IN ('available', 'running')"
        with (
            # After SIGKILL, the server would leave its shared memory behind.
            running(command, signal.SIGQUIT, cwd=directory, user=user) as process,
            when_ready(process, lambda: psycopg.connect(url), psycopg.OperationalError) as client,
        ):
            client.autocommit = True
            yield Endpoint(
                url,
                unfinished=lambda: client.execute(count).fetchone()[0],
                # A run is too short for autovacuum to give the planner its statistics.
                after_sending=lambda: client.execute("ANALYZE river_job"),
            )


Server = Tanda | Redis | Postgres


def free_ports(count: int) -> list[int]:
    with ExitStack() as stack:
        listeners = [stack.enter_context(socket.create_server((HOST, 0))) for _ in range(count)]
        return [it.getsockname()[1] for it in listeners]


def version_of(program: str | Path) -> str:
    output = subprocess.check_output([program, "--version"], text=True)
    return str(re.findall(r"\d+(?:\.\d+)+", output)[0])
