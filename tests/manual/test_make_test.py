"""`make test` on a machine that has only Rust, with a Cargo that builds nothing."""

import re
import shutil
import subprocess
import tomllib
from pathlib import Path

import pytest

from broker import ROOT

UTILITIES = """awk bash c++ cat cc cut dirname env getconf grep id make mkdir mktemp renice rm sed
    sh sleep sort tail tee tr uname xargs"""
CARGO = """#!/bin/sh
echo "$*" >>"$HOME/calls"
case $* in *--message-format*)
    for target in cli/processes sim/sim engine/tanda_engine; do
        printf '{"manifest_path":"%s/crates/%s/Cargo.toml",' "$HOME" ${target%/*}
        printf '"target":{"kind":["test"],"name":"%s"},' ${target#*/}
        printf '"profile":{"test":true},"features":[],'
        printf '"executable":"%s/programs/%s.test","fresh":true}\\n' "$HOME" ${target%/*}
    done
esac
"""
PROGRAMS = ["cli.test", "sim.test", "engine.test"]
PROGRAM = '#!/bin/sh\necho "${0##*/} $*" >>"$HOME/calls"\n! grep -qs "${0##*/}" "$HOME/failing"\n'


@pytest.fixture
def clone(tmp_path: Path) -> Path:
    patterns = ["Makefile", "make/*", "tests/*.sh", "sdk/*/Makefile", "crates/*/Cargo.toml"]
    for file in (it for pattern in patterns for it in ROOT.glob(pattern)):
        copy = tmp_path / file.relative_to(ROOT)
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(file, copy)
    (tmp_path / "bin").mkdir()
    for name in UTILITIES.split():
        (tmp_path / "bin" / name).symlink_to(shutil.which(name))
    (tmp_path / "programs").mkdir()
    (tmp_path / "crates/sim").mkdir()
    for name, text in [("bin/cargo", CARGO), *((f"programs/{it}", PROGRAM) for it in PROGRAMS)]:
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o755)
    return tmp_path


def make_test(clone: Path, **variables: str) -> subprocess.CompletedProcess[str]:
    environment = {"PATH": str(clone / "bin"), "HOME": str(clone), **variables}
    return subprocess.run(
        ["make", "test"], cwd=clone, env=environment, capture_output=True, text=True, check=False
    )


def test_the_other_suites_run_and_the_skipped_ones_are_named(clone: Path) -> None:
    ran = make_test(clone)
    assert ran.returncode == 0, ran
    before, after = ran.stdout.split("building the broker")
    for output in (before, after.split("steps passed")[1]):
        assert re.search("sdk/go +needs Go", output)
        assert re.search(r"web_ui::the_main_flows\* +needs Node.js.*; chromium", output)
    calls = (clone / "calls").read_text()
    assert re.search("cli.test .*--skip web_ui::the_main_flows", calls)
    assert not re.search("engine.test .*--skip management", calls)
    assert [calls.count(it) for it in PROGRAMS] == [1, 1, 1]


def test_a_skipped_suite_fails_in_ci(clone: Path) -> None:
    ran = make_test(clone, CI="true")
    assert ran.returncode != 0
    assert "CI=true allows no skipped suite" in ran.stderr


@pytest.mark.parametrize("program", PROGRAMS)
def test_a_failing_program_fails_the_run(clone: Path, program: str) -> None:
    (clone / "failing").write_text(program)
    ran = make_test(clone)
    assert ran.returncode != 0
    assert ran.stdout.count("FAILED") == 2, ran


def test_a_failing_build_fails_the_run(clone: Path) -> None:
    (clone / "bin/cargo").write_text("#!/bin/sh\nexit 1\n")
    assert make_test(clone).returncode != 0


@pytest.mark.skipif(not Path("/proc/self/stat").exists(), reason="needs Linux")
def test_a_suspended_build_skips_no_suite(clone: Path) -> None:
    # The first build suspends its process group, as a terminal or a debugger can.
    suspend = """case $* in build*)
    group=$(cut -d ' ' -f 5 /proc/$$/stat)
    setsid sh -c "until grep -q ') T ' /proc/$group/stat; do sleep 0.1; done; sleep 0.2
        kill -CONT -$group" >/dev/null 2>&1 &
    until [ "$(cut -d ' ' -f 5 /proc/$!/stat)" != "$group" ]; do sleep 0.1; done
    kill -STOP 0
esac
"""
    (clone / "bin/setsid").symlink_to(shutil.which("setsid"))
    (clone / "bin/cargo").write_text(CARGO + suspend)
    ran = make_test(clone)
    assert ran.returncode == 0, ran
    assert [(clone / "calls").read_text().count(it) for it in PROGRAMS] == [1, 1, 1]


def test_a_step_without_a_result_fails_the_run(clone: Path) -> None:
    # The program kills the shell that would record its result.
    (clone / "programs/sim.test").write_text("#!/bin/sh\nkill -KILL 0\n")
    ran = make_test(clone)
    assert ran.returncode != 0
    assert re.search("neither run nor been skipped:.*-sim", ran.stderr), ran


def test_the_early_build_of_ci_is_the_first_build_of_the_tests(clone: Path) -> None:
    environment = {"PATH": str(clone / "bin"), "HOME": str(clone)}
    subprocess.run(["make", "test-broker"], cwd=clone, env=environment, check=True)
    make_test(clone)
    early, *others = (clone / "calls").read_text().splitlines()
    assert any(it.startswith(f"{early} --color") for it in others), others


def test_a_build_that_lists_no_program_fails_the_run(clone: Path) -> None:
    (clone / "bin/cargo").write_text("#!/bin/sh\n")
    assert make_test(clone).returncode != 0


def test_nothing_is_compiled_without_a_compiler(clone: Path) -> None:
    (clone / "bin/c++").unlink()
    assert "the tests need c++" in make_test(clone).stderr
    assert not (clone / "calls").exists()


def test_every_python_test_that_can_be_skipped_exists() -> None:
    script = (ROOT / "tests/run.sh").read_text()
    lines = re.findall(r"^ +(pytest_needs .*)", script, re.MULTILINE)
    listing = 'pytest_needs() { for name in "${@:3}"; do echo "tests/$2/$name"; done; }'
    names = subprocess.check_output(["bash", "-c", "\n".join([listing, *lines])], text=True).split()
    assert len(names) > 10
    for name in names:
        file, _, function = name.partition("::")
        assert f"def {function}" in (ROOT / file).read_text(), name


def test_no_dependency_of_the_tests_is_unoptimized() -> None:
    """Other crates may call its copy of `Vec::resize`, which makes some tests ten times slower."""
    profiles = tomllib.loads((ROOT / "Cargo.toml").read_text())["profile"]
    packages = profiles["dev"]["package"] | profiles["test"]["package"]
    unoptimized = [name for name, it in packages.items() if it.get("opt-level") == 0]
    assert unoptimized
    assert [it for it in unoptimized if not it.startswith("tanda-")] == []


@pytest.mark.parametrize("call", ["resize(length, 7)", "fill(7)"])
def test_the_reduced_passes_write_no_buffer_byte_by_byte(call: str, tmp_path: Path) -> None:
    """The simulated disks grow by megabytes, with any crate's copy of these functions."""
    source = tmp_path / "crates/a.rs"
    source.parent.mkdir()
    source.write_text(f"pub fn write(it: &mut Vec<u8>, length: usize) {{ it.{call} }}")
    options = "crates/a.rs --crate-type lib -C opt-level=1 -C codegen-units=1 --emit llvm-ir=-"
    wrapper = ["env", "TANDA_CLIPPY=0", ROOT / "tests/rustc-wrapper.sh", "rustc", "-Awarnings"]
    code = subprocess.check_output([*wrapper, *options.split()], cwd=tmp_path, text=True)
    assert "call void @llvm.memset" in code
    # A block that is its own predecessor is a loop.
    assert re.findall(r"^(\S+): +; preds = .*%\1(?:,|$)", code, re.MULTILINE) == []
