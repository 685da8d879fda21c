"""The document service, whose folder has its tests."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

APPLICATION = Path(__file__).parents[3] / "examples/documents"
# The fixture `broker_url` removes the variable.
TANDA = os.environ["TANDA"]


@pytest.mark.skipif(not shutil.which("node"), reason="the parts need Node.js")
def test_the_document_service() -> None:
    subprocess.run(["make", "-C", APPLICATION, "test", f"TANDA={TANDA}"], check=True)
