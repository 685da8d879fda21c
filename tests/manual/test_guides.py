"""Runs the programs of examples/guides, and checks that the guides quote them."""

import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from broker import ENVIRONMENT, LISTENERS, ROOT, Broker
from client import TIMEOUT_S
from pages import BLOCKS, RUN, Block
from test_excerpts import has_lines

PROGRAMS = ROOT / "examples/guides"
BUILT = ROOT / "target/examples/guides"
GUIDES = sorted(it.stem for it in (PROGRAMS / "expected").glob("*.txt"))


def sources(guide: str) -> dict[str, Path]:
    return {
        "typescript": PROGRAMS / f"typescript/{guide}.ts",
        "python": PROGRAMS / f"python/{guide.replace('-', '_')}.py",
        "go": PROGRAMS / f"go/{guide}/main.go",
    }


def quotes(guide: str) -> list[Block]:
    return [it for it in BLOCKS if it.page == f"guides/{guide}.md" and it.info in sources(guide)]


RUN.update(block for guide in GUIDES for block in quotes(guide))
each_guide = pytest.mark.parametrize("guide", GUIDES)


class JobBroker(Broker):
    listeners = (*(it for it in LISTENERS if it != "--no-fila"), "--fila=127.0.0.1:0")


Check = Callable[..., None]


@pytest.fixture
def check_output(guide: str, tmp_path: Path) -> Iterator[Check]:
    """Runs a command with a new broker, and compares its output with the guide's."""

    def check(*command: str | Path) -> None:
        variables = {
            "TANDA_URL": f"http://127.0.0.1:{broker.ports['http']}",
            "PYTHONPATH": str(ROOT / "sdk/python/src"),
            "PYTHONUNBUFFERED": "1",
        }
        ran = subprocess.run(
            command,
            env=ENVIRONMENT | variables,
            timeout=3 * TIMEOUT_S,
            stdout=subprocess.PIPE,
            text=True,
            check=True,
        )
        assert ran.stdout == (PROGRAMS / f"expected/{guide}.txt").read_text()

    broker = JobBroker(tmp_path)
    try:
        broker.wait_until_ready()
        yield check
    finally:
        broker.remove()


def build(language: str) -> None:
    subprocess.run(["make", "--silent", "-C", PROGRAMS, f"build-{language}"], check=True)


@pytest.fixture(scope="module")
def typescript() -> None:
    build("typescript")


@pytest.fixture(scope="module")
def go() -> Path:
    build("go")
    return BUILT / "go"


@each_guide
@pytest.mark.usefixtures("typescript")
def test_the_typescript_program(guide: str, check_output: Check) -> None:
    check_output("node", sources(guide)["typescript"])


@each_guide
def test_the_python_program(guide: str, check_output: Check) -> None:
    check_output(sys.executable, sources(guide)["python"])


@each_guide
def test_the_go_program(guide: str, go: Path, check_output: Check) -> None:
    check_output(go / guide)


@each_guide
def test_the_blocks_quote_the_programs(guide: str) -> None:
    files, blocks = sources(guide), quotes(guide)
    assert {it.info for it in blocks} == set(files), f"quote each language in {guide}.md"
    for block in blocks:
        file = files[block.info]
        if not has_lines(file.read_text(), block.text):
            pytest.fail(f"{file} lacks these lines of {block.page}; copy them again:\n{block.text}")
