"""The recipes for Flask and FastAPI, with their servers, a worker and a broker."""

import json
import os
import re
import shlex
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from pathlib import Path
from uuid import UUID

import pytest
from demo.process import TIMEOUT_S, Process, wait_until

FILES = {
    "flask.md": {
        "blog/jobs.py": "class AppJobs",
        "blog/__init__.py": "def create_app",
        "blog/worker.py": "jobs = create_app()",
        "test_blog.py": "def test_",
    },
    "fastapi.md": {"jobs.py": "AsyncJobs(", "main.py": "def lifespan", "test_main.py": "def test_"},
}


class Application:
    """The files and the commands of a recipe."""

    def __init__(self, page: str, block: Callable[[str, str], str], folder: Path) -> None:
        self.folder = folder
        self.cleanup = ExitStack()
        for name, excerpt in FILES[page].items():
            (folder / name).parent.mkdir(exist_ok=True)
            (folder / name).write_text(block(page, excerpt))
        self._server, self._worker = block(page, "tanda worker").splitlines()

    def start_server(self, **environment: str) -> int:
        """Return the server's port."""
        server = self._start(
            "server", f"python -m {self._server.replace('8000', '0')}", environment
        )
        server.wait_for_log("http://127.0.0.1:")
        return int(re.findall(r"http://127\.0\.0\.1:(\d+)", server.log.read_text())[0])

    def start_worker(self, **environment: str) -> Process:
        return self._start("worker", self._worker, environment)

    def _start(self, name: str, line: str, environment: dict[str, str]) -> Process:
        # Gunicorn creates a control socket in the home directory.
        folders = dict.fromkeys(["EXPORTS", "FLASK_EXPORTS", "HOME"], str(self.folder))
        command = [sys.executable, *shlex.split(line)[1:]]
        options = {"cwd": self.folder, "env": os.environ | folders | environment}
        process = Process(command, self.folder / f"{name}.log", **options)
        self.cleanup.callback(lambda: print(process.stop(), process.log.read_text()))
        return process


@pytest.fixture
def application(page: str, block: Callable[..., str], tmp_path: Path) -> Iterator[Application]:
    application = Application(page, block, tmp_path)
    with application.cleanup:
        yield application


def post_export(port: int) -> tuple[int, bytes]:
    with closing(HTTPConnection("127.0.0.1", port, timeout=TIMEOUT_S)) as connection:
        connection.request("POST", "/users/7/export")
        response = connection.getresponse()
        return response.status, response.read()


@pytest.mark.parametrize(
    ("page", "variable"), [("flask.md", "FLASK_TANDA_URL"), ("fastapi.md", "TANDA_URL")]
)
def test_a_worker_runs_the_job_of_a_request(
    application: Application, broker_url: str, variable: str
) -> None:
    def is_accepted() -> bool:
        # On a busy machine, the first send can exceed the recipe's `reconnect_wait`.
        status, body = post_export(port)
        return status == 202 and bool(UUID(json.loads(body)["job"]))

    def is_exported() -> bool:
        worker.check()
        return export.exists() and export.read_text() == "the posts of user-7"

    environment = {"TANDA_URL": "not a URL", variable: broker_url}
    export = application.folder / "7.txt"
    worker = application.start_worker(**environment)
    port = application.start_server(**environment)
    wait_until(is_accepted, "the server accepts the request")
    wait_until(is_exported, "the export is written")
    assert worker.stop() == 0


@pytest.mark.parametrize("page", ["fastapi.md"])
@pytest.mark.usefixtures("broker_url")
def test_an_outage_has_the_status_503(application: Application) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        port = application.start_server(TANDA_URL=f"http://127.0.0.1:{silent.getsockname()[1]}")
        assert post_export(port) == (503, b"")


@pytest.mark.parametrize("page", FILES)
@pytest.mark.usefixtures("broker_url")
def test_the_test_with_a_fake_passes(application: Application) -> None:
    command = [sys.executable, "-m", "pytest", "-Werror", f"--basetemp={application.folder}/tmp"]
    options = {"capture_output": True, "text": True, "timeout": TIMEOUT_S}
    ended = subprocess.run(command, cwd=application.folder, check=False, **options)
    assert ended.returncode == 0 and "1 passed" in ended.stdout, ended.stdout
