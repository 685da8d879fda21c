import os
from tempfile import TemporaryDirectory

import pytest


def pytest_configure(config: pytest.Config) -> None:
    # The application reads the variable when a test imports it.
    uploads = TemporaryDirectory()
    config.add_cleanup(uploads.cleanup)
    os.environ["UPLOADS"] = uploads.name
