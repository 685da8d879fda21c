"""The SDK imports lazily what a send does not need."""

import os
import subprocess
import sys
from pathlib import Path

import pytest
from peer import TIMEOUT, peer
from test_named_jobs_connection import SETTINGS, answer, upgrade

import tanda

# A send uses only their constants and classes, or calls them for other arguments and failures.
UNCALLED = {
    *("_annotations", "_callbacks", "_cancel", "_errors", "_facade", "_frames", "_gevent"),
    *("_inbox", "_serial", "_token", "_token_call", "fila._failure", "fila._owner"),
    *("jobs._errors", "jobs._format", "jobs._job", "jobs._stub", "management._settings"),
    *(f"jobs._codec.{it}" for it in ("base", "containers", "pydantic_types", "scalars", "union")),
}


def python(program, *arguments):
    paths = Path(tanda.__file__).parents[1], Path(__file__).parent / "programs"
    env = os.environ | {"PYTHONPATH": os.pathsep.join(map(str, paths))}
    command = [sys.executable, "-c", program, *arguments]
    return subprocess.check_output(command, env=env, text=True, timeout=TIMEOUT)


@pytest.mark.parametrize("kind", ["Jobs", "AsyncJobs"])
def test_a_send_imports_only_what_it_needs(kind):
    """A lazy import holds the import lock, so the SDK's threads must import nothing either."""
    with peer(answer(200, SETTINGS), upgrade([])) as address:
        uncalled = python("lazy import first_send; first_send.jobs", kind, f"http://{address}")
    assert set(uncalled.split()) - UNCALLED == set()


@pytest.mark.parametrize("package", ["tanda", "tanda.fila", "tanda.jobs", "tanda.management"])
def test_each_exported_name_can_be_the_first_in_use(package):
    """An import cycle may fail only if it is entered at a certain module."""
    program = f"""
import os, tanda
for name in {package}.__all__:
    if not os.fork():
        getattr({package}, name)
        os._exit(0)
    assert os.wait()[1] == 0, name
"""
    python(program)
