"""What a new user gets: the first example, and the package."""

import json
import os
import re
import shutil
import subprocess
import zipfile
from pathlib import Path

from suite.broker import ROOT
from suite.checks import TIMEOUT_S, has, until
from suite.driver import BUILT, COMMANDS


def first_example(language):
    if language != "rust":
        return BUILT / language / "readme"
    block = re.findall(r"```rust.*?\n(.*?)```", (ROOT / "crates/client/README.md").read_text(), re.DOTALL)[0]
    assert block in (ROOT / "crates/client/examples/readme.rs").read_text()
    return os.environ.get("TANDA_RUST_README", Path(COMMANDS["rust"][0]).with_name("readme"))


def test_first_example_runs_twice_and_stops_on_sigterm(language, new_broker, tmp_path):
    command, log = [first_example(language)], tmp_path / "log"

    def run():
        with log.open("w") as out:
            process = subprocess.Popen(command, env=new_broker.environment(), stdout=out, stderr=out)
        try:
            until(lambda: "ada@example.com" in log.read_text() or process.poll() is not None, "the job runs")
            assert process.poll() is None, log.read_text()
            process.terminate()
            assert process.wait(TIMEOUT_S) == 0, log.read_text()
        finally:
            process.kill()
            process.wait()
        has(new_broker.api("tanda/queues/emails")["counts"], depth=0, in_flight=0, dead_lettered=0)

    run()
    run()


def packaged_files(language, source, scratch):
    def output(*command, cwd=source):
        return subprocess.check_output(command, cwd=cwd, text=True, timeout=6 * TIMEOUT_S)

    match language:
        case "rust":
            return output("cargo", "package", "--list", "--allow-dirty", "--offline").splitlines()
        case "go":
            # A module has all files of its directory, except symbolic links.
            return [it.name for it in source.iterdir() if not it.is_symlink()]
        case "python":
            output(BUILT / "python/venv/bin/python", "-m", "flit_core.wheel", "--outdir", scratch)
            with zipfile.ZipFile(next(scratch.glob("*.whl"))) as wheel:
                return [Path(it).name for it in wheel.namelist()]
        case "typescript":
            # npm 10 runs `prepare` despite --ignore-scripts, which would rebuild what the drivers use.
            for path in filter(Path.is_file, source.iterdir()):
                shutil.copy(path, scratch, follow_symlinks=False)
            manifest = scratch / "package.json"
            manifest.write_text(json.dumps(json.loads(manifest.read_text()) | {"scripts": {}}))
            [package] = json.loads(output("npm", "pack", "--dry-run", "--json", "--offline", cwd=scratch))
            return [it["path"] for it in package["files"]]


def test_package_includes_the_licences(language, tmp_path):
    source = ROOT / ("crates/client" if language == "rust" else f"sdk/{language}")
    files = packaged_files(language, source, tmp_path)
    for name in ("LICENSE-APACHE", "LICENSE-MIT"):
        assert name in files
        assert (source / name).read_text() == (ROOT / name).read_text()
