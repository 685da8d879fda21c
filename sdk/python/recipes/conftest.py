"""A real broker, and the code blocks of the manual's recipes."""

import os
import re
from pathlib import Path

import pytest
from demo.process import Process
from worker.deployment import Deployment

import tanda

pytest_plugins = ["django_project"]

RECIPES = Path(__file__).parents[3] / "docs/guides/recipes"


@pytest.fixture(scope="session")
def block():
    def find(page: str, excerpt: str) -> str:
        blocks = re.findall(
            r"^```.*?\n(.*?)^```$", (RECIPES / page).read_text(), re.DOTALL | re.MULTILINE
        )
        [found] = [it for it in blocks if excerpt in it]
        return found

    return find


@pytest.fixture(scope="session")
def broker_url(tmp_path_factory):
    """Also sets the environment of the programs that a test starts."""
    listeners = ["--http=127.0.0.1:0", "--fila=127.0.0.1:0"]
    unused = ["--no-amqp", "--no-firemq", "--no-amaquet"]
    command = [os.environ["TANDA"], "serve", "--ephemeral", *listeners, *unused]
    with pytest.MonkeyPatch.context() as patch:
        for name in [it for it in os.environ if it.startswith("TANDA")]:
            patch.delenv(name)
        broker = Process(command, tmp_path_factory.mktemp("broker") / "broker.log")
        try:
            broker.wait_for_log("ready in")
            url = "http://" + re.findall(r"http listening on (\S+)", broker.log.read_text())[0]
            patch.setenv("TANDA_URL", url)
            patch.setenv("PYTHONPATH", str(Path(tanda.__file__).parents[1]))
            yield url
        finally:
            broker.stop()


@pytest.fixture
def app(tmp_path, broker_url):
    """The worker command with the jobs of `worker/app.py`."""
    yield (deployment := Deployment(tmp_path))
    deployment.close()
