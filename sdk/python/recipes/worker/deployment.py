"""Runs the worker command with `app.py`, sends its jobs, and observes them."""

import json
import os
import shutil
import subprocess
import sys
from contextlib import suppress
from pathlib import Path
from typing import Any
from uuid import UUID, uuid4

from demo.process import TIMEOUT_S, wait_until

import tanda
from tanda.fila import Message


class Deployment:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.queue = f"worker-{uuid4()}"
        self.environment = os.environ | {"QUEUE": self.queue}
        self.environment.pop("PYTHONUNBUFFERED", None)
        self.jobs = tanda.Jobs()
        # An expired lease must not do the supervisor's work.
        self.jobs.management.ensure_queue(self.queue, {"visibility-timeout": 3_600_000})
        self._started: list[subprocess.Popen[bytes]] = []
        shutil.copy(Path(__file__).with_name("app.py"), folder)
        self.touch("events")

    @property
    def command(self) -> subprocess.Popen[bytes]:
        return self._started[-1]

    @property
    def log(self) -> str:
        return (self.folder / "log").read_text()

    def start(self, *arguments: str, **options: Any) -> None:
        command = [sys.executable, "-m", "tanda", "worker", *arguments]
        with (self.folder / "log").open("w") as log:
            options |= {"cwd": self.folder, "env": self.environment, "stdout": log, "stderr": log}
            self._started.append(subprocess.Popen(command, start_new_session=True, **options))

    def exit_status(self) -> int:
        return self.command.wait(TIMEOUT_S)

    def close(self) -> None:
        for command in self._started:
            command.kill()
            command.wait()
        self.jobs.close()
        with suppress(FileNotFoundError):
            print(self.log)

    def touch(self, name: str) -> None:
        (self.folder / name).touch()

    def send(self, name: str, action: str = "return", gate: str = ".", tenant: str = "a") -> UUID:
        """The handler does `action` once the file `gate` exists."""
        arguments, headers = {"action": action, "gate": gate}, {"tanda-job": name}
        message = Message.json(self.queue, arguments, headers=headers, fairness_key=tenant)
        return self.jobs.send_message(message).id

    def events(self, job: UUID, event: str) -> list[dict[str, Any]]:
        *lines, _ = (self.folder / "events").read_text().split("\n")
        return [it for it in map(json.loads, lines) if (it["id"], it["event"]) == (str(job), event)]

    def wait_for(self, job: UUID, event: str, count: int = 1) -> dict[str, Any]:
        wait_until(lambda: len(self.events(job, event)) >= count, f"{job} reports {event!r}")
        return self.events(job, event)[count - 1]

    def wait_for_log(self, text: str, count: int = 1) -> None:
        wait_until(lambda: self.log.count(text) >= count, f"the worker logs {text!r}")

    def counts(self, suffix: str = "") -> tuple[int, int]:
        """Return the numbers of all jobs, and of the leased ones."""
        path = f"/api/queues/%2F/{self.queue}{suffix}"
        found = self.jobs.management._http.fetch("GET", path, lambda it: it)
        return found["messages"], found["messages_unacknowledged"]

    def wait_until_empty(self, dead_letters: int = 0) -> None:
        expected = (0, 0), (dead_letters, 0)
        wait_until(lambda: (self.counts(), self.counts(".dlq")) == expected, "all jobs have ended")

    def error_of(self, dead_letter: UUID) -> str:
        history = self.jobs.management.show(f"{self.queue}.dlq", dead_letter).history
        return [it.error for it in history.events if it.error][-1]


def wait_for_end(pid: int) -> None:
    """A container may have no process that reaps an orphan, so a zombie counts as ended."""

    def has_ended() -> bool:
        try:
            return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2].startswith("Z")
        except FileNotFoundError, ProcessLookupError:
            with suppress(ProcessLookupError):
                os.kill(pid, 0)
                return False
            return True

    wait_until(has_ended, f"the process {pid} has ended")
