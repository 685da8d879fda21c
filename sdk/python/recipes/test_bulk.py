"""The recipe for sending in bulk."""

import subprocess
import sys
from collections.abc import Callable

import pytest
from demo.process import TIMEOUT_S


@pytest.mark.usefixtures("broker_url")
def test_each_job_is_stored_once(block: Callable[[str, str], str]) -> None:
    command = [sys.executable, "-c", block("bulk-python.md", "send_many")]
    outputs = [subprocess.check_output(command, text=True, timeout=TIMEOUT_S) for _ in range(2)]
    assert outputs == ["1000 new jobs\n", "0 new jobs\n"]
