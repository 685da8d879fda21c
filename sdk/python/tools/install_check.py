"""Installs the package outside the checkout, from a wheel and from git, and runs the README."""

import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
from pathlib import Path

PROJECT = Path(__file__).resolve().parent.parent
PIP = [sys.executable, "-m", "pip", "--quiet", "--disable-pip-version-check"]
ENV = {name: it for name, it in os.environ.items() if not name.startswith(("PYTHONPATH", "GIT_"))}
ENV.setdefault("TANDA_URL", ENV.get("TANDA_HTTP_URL", ""))


def run(*command: str | Path) -> None:
    subprocess.run(command, check=True, env=ENV)


def check(requirement: str, directory: Path) -> None:
    python = directory / "bin/python"
    run(sys.executable, "-m", "venv", "--without-pip", directory)
    pins = PROJECT / "requirements.txt"
    run(*PIP, "--python", python, "install", "--no-compile", "--constraint", pins, requirement)
    if not list(directory.glob("lib/*/site-packages/tanda/py.typed")):
        sys.exit(f"{requirement} has no py.typed")
    run(python, "-c", "import tanda.firemq._websocket")

    example = re.findall(r"```python\n(.*?)```", (PROJECT / "README.md").read_text(), re.DOTALL)[0]
    command = [python, "-u", "-c", example]
    output = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
    with subprocess.Popen(command, cwd=directory, env=ENV, **output) as worker:
        watchdog = threading.Timer(20, worker.kill)
        watchdog.start()
        first = worker.stdout.readline()
        worker.send_signal(signal.SIGTERM)
        rest = worker.stdout.read()
        watchdog.cancel()
    if "ada@example.com" not in first or worker.returncode != 0:
        sys.exit(f"the example ended with status {worker.returncode}:\n{first}{rest}")
    print(f"ok: {requirement}")


def main() -> None:
    with tempfile.TemporaryDirectory() as name:
        root = Path(name)
        run(*PIP, "wheel", "--no-deps", "--no-build-isolation", "--wheel-dir", root, PROJECT)
        check(str(next(root.glob("*-py3-none-any.whl"))), root / "from-wheel")

        # A copy also has the uncommitted changes, and is quicker to clone than the repository.
        repository = root / "repository"
        shutil.copytree(PROJECT, repository / "sdk/python")
        git = "git", "-C", repository, "-c", "user.name=check", "-c", "user.email=check@localhost"
        run(*git, "init", "--quiet")
        run(*git, "add", ".")
        run(*git, "commit", "--quiet", "--no-gpg-sign", "--message", "Add the SDK")
        check(f"git+{repository.as_uri()}#subdirectory=sdk/python", root / "from-git")


main()
