"""Follows the README, the tutorial and then each SDK's README on one broker."""

import os
import re
import shutil
import signal
from collections.abc import Callable, Iterator
from contextlib import closing

import pytest

from broker import BINARY, ROOT, TARGET
from checks import until
from machine import Machine
from pages import FENCE, PAGES, RUN, find

README, TUTORIAL = "../README.md", "guides/getting-started.md"
PROJECT = "target/tutorial"
FILES = {"typescript": "app.mts", "python": "app.py", "go": "app.go"}
# The commands that send the jobs and start the worker, from the tutorial's table.
COMMANDS = {
    language.lower(): (send, work)
    for language, send, work in re.findall(r"\| (\w+) \| `(.+)` \| `(.+)` \|", PAGES[TUTORIAL])
}


def block(excerpt: str, page: str = TUTORIAL) -> str:
    found = find(page, excerpt)
    RUN.add(found)
    return found.text


GREET, QUICK_START = block("defineJob", README), block("tanda queue create", README)
CREATE_PROJECT = block("mkdir")
NPM, PIP, GO = block("npm init"), block("pip install"), block("go mod init")
PROGRAMS = {"typescript": block("defineJob"), "python": block("@jobs"), "go": block("package main")}
WRITE_TEMPLATE, FIRST_RUN = block("echo Hello"), block("Hello ada")
LIST, LISTED = block("dead-letters"), block("COUNT")
REDRIVE, REDRIVEN, SECOND_RUN = block("tanda redrive"), block("moved 1"), block("Bonjour luc")


@pytest.fixture(scope="module")
def installed(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machine]:
    """A clone with the three SDKs installed in the tutorial's project."""
    root = tmp_path_factory.mktemp("clone")
    with closing(Machine(root)) as machine:
        # npm installs the last commit, so a new repository gets the uncommitted changes.
        built = shutil.ignore_patterns("node_modules", "dist", "__pycache__")
        for language in FILES:
            shutil.copytree(ROOT / "sdk" / language, root / "sdk" / language, ignore=built)
        shutil.copy(ROOT / "package.json", root)
        machine.environment = {k: v for k, v in machine.environment.items() if k[:4] != "GIT_"}
        machine.run("git init --quiet && git add package.json sdk")
        machine.run(
            "git -c user.name=test -c user.email=test@tanda.invalid commit --no-gpg-sign -m SDKs"
        )
        machine.link("target/quick/tanda", BINARY)
        # Without cgo, Go reuses the packages that the SDK's tests have compiled.
        machine.environment |= {"CGO_ENABLED": "0", "PYTHONUNBUFFERED": "1"}
        machine.run(CREATE_PROJECT)
        assert machine.run("command -v tanda") == f"{root}/target/quick/tanda\n"
        # npm takes the longest, and exports no variable.
        npm = machine.start(f"cd {PROJECT}\n{NPM}")
        run(machine, PIP)
        run(machine, GO)
        # Otherwise the compiler could use up the time in which a worker must start.
        run(machine, "go build tanda.invalid/tanda/jobs")
        assert npm.wait(300) == 0, machine.read(npm, "err")
        yield machine
    shutil.rmtree(root)


@pytest.fixture
def reader(installed: Machine) -> Iterator[Machine]:
    """The same machine, with a new broker and no templates."""
    run(installed, "rm -rf *.txt ../../tanda-data")
    broker = installed.serve()
    installed.addresses["127.0.0.1:5555"] = installed.listeners["fila"]
    installed.environment["TANDA_URL"] = f"http://{installed.listeners['http']}"
    yield installed
    broker.kill()
    broker.wait()


def run(machine: Machine, script: str) -> str:
    return machine.run(f"cd {PROJECT}\n{script}")


def work(machine: Machine, command: str, is_done: Callable[[str], bool]) -> tuple[str, str]:
    """Runs a worker, presses Ctrl-C once it is done, and returns its output and its log."""
    worker = machine.start(f"cd {PROJECT}\nexec {command}")

    def streams() -> tuple[str, str]:
        return machine.read(worker, "out"), machine.read(worker, "err")

    def has_worked() -> bool:
        assert worker.poll() is None, streams()
        return is_done("".join(streams()))

    until(has_worked, f"{command} has run its jobs")
    os.killpg(worker.pid, signal.SIGINT)
    # `go run` fails after Ctrl-C, whatever its program returns.
    assert worker.wait(60) == 0 or command.startswith("go run"), streams()
    return streams()


def check_program(machine: Machine, language: str, source: str, printed: str) -> None:
    """The program prints one line with this text, and no error."""
    machine.write(f"{PROJECT}/{FILES[language]}", source)
    check_command(machine, COMMANDS[language][1], printed)


def check_command(machine: Machine, command: str, printed: str) -> None:
    output = "".join(work(machine, command, lambda it: printed in it))
    assert len(output.splitlines()) == 1, output


def assert_shows(output: str, shown: str) -> None:
    """Ignores the widths of columns, and `...` on the page matches anything."""
    pattern = ".*".join(re.escape(it) for it in " ".join(shown.split()).split("..."))
    assert re.fullmatch(pattern, " ".join(output.split())), output


def follow_the_readme(machine: Machine) -> None:
    check_program(machine, "typescript", GREET, "Hello Ada")
    commands = re.findall(r"^\$ (.*)", QUICK_START, re.MULTILINE)
    assert_shows(run(machine, "\n".join(commands)), re.sub(r"(?m)^\$ .*", "", QUICK_START))


def follow_the_tutorial(machine: Machine, language: str) -> None:
    send, start = COMMANDS[language]
    machine.write(f"{PROJECT}/{FILES[language]}", PROGRAMS[language])
    run(machine, WRITE_TEMPLATE)
    assert run(machine, f"{send} 2>&1") == ""

    output, _ = work(machine, start, lambda it: "bob" in it and it.count("fr.txt") == 2)
    assert output == FIRST_RUN
    assert_shows(run(machine, LIST), LISTED)

    assert_shows(run(machine, REDRIVE), REDRIVEN)
    assert work(machine, start, lambda it: SECOND_RUN in it) == (SECOND_RUN, "")


def follow_the_sdks_readmes(machine: Machine) -> None:
    for language in FILES:
        readme = (ROOT / "sdk" / language / "README.md").read_text()
        first, *others = (text for _, _, info, text in FENCE.findall(readme) if info == language)
        check_program(machine, language, first, "ada@example.com")
        if language != "go":
            (lower_level,) = (it for it in others if "127.0.0.1:5555" in it)
            check_program(machine, language, lower_level, "hello")
    # The conformance suite checks that this example is the first program of Rust's README.
    machine.environment["RUST_README"] = str(TARGET / "debug/examples/readme")
    check_command(machine, '"$RUST_README"', "ada@example.com")


@pytest.mark.parametrize("language", FILES)
def test_a_new_user_meets_no_error(reader: Machine, language: str) -> None:
    follow_the_readme(reader)
    follow_the_tutorial(reader, language)
    follow_the_sdks_readmes(reader)
