"""A temporary PostgreSQL cluster that listens only on a Unix socket in a private directory."""

import os
import pwd
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from .process import Process

READY = "ready to accept connections"
STOP = signal.SIGINT  # SIGTERM would wait for the clients.


@dataclass(frozen=True)
class Postgres:
    server: Process
    socket_directory: str

    @property
    def url(self) -> str:
        return f"postgresql://postgres@/postgres?host={self.socket_directory}"

    def restart(self) -> None:
        self.server.stop(STOP)
        self.server.start()
        self.server.wait_for_log(READY)


@contextmanager
def temporary_postgres(log: Path) -> Iterator[Postgres]:
    programs = find_programs()
    # TMPDIR can be too long for the path of a socket, or closed to the server's user.
    with tempfile.TemporaryDirectory(prefix="webhooks-postgres-", dir="/tmp") as directory:
        options: dict[str, Any] = {"cwd": directory, "env": {"LC_ALL": "C", "PATH": os.defpath}}
        if os.geteuid() == 0:  # PostgreSQL refuses to run as root.
            user = pwd.getpwnam("nobody")
            os.chown(directory, user.pw_uid, user.pw_gid)
            options |= {"user": user.pw_uid, "group": user.pw_gid, "extra_groups": []}

        initdb = [f"{programs}/initdb", "--username=postgres", "--auth=trust", "--encoding=UTF8"]
        subprocess.run(
            [*initdb, "--no-sync", "data"], stdout=subprocess.DEVNULL, check=True, **options
        )
        # The data is temporary, so it needs no syncs.
        settings = ["--listen_addresses=", "--fsync=off", "--jit=off"]
        command = [f"{programs}/postgres", "-D", "data", "-k", directory, *settings]
        server = Process(command, log, **options)
        try:
            server.wait_for_log(READY)
            yield Postgres(server, directory)
        finally:
            server.stop(STOP)


def find_programs() -> Path:
    """Return the directory of `initdb` and `postgres`."""
    candidates = []
    if initdb := shutil.which("initdb"):
        candidates.append(Path(initdb).resolve().parent)
    if shutil.which("pg_config"):
        answer = subprocess.run(["pg_config", "--bindir"], capture_output=True, check=False)
        candidates.append(Path(os.fsdecode(answer.stdout.strip())))
    candidates += sorted(Path("/usr/lib/postgresql").glob("*/bin"), reverse=True)
    for directory in candidates:
        if (directory / "initdb").is_file() and (directory / "postgres").is_file():
            return directory
    raise FileNotFoundError("PostgreSQL was not found; install it, and put initdb on the PATH")
