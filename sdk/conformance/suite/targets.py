"""Runs Makefile targets of SDKs against a broker with default settings."""

import argparse
import subprocess
import sys
import tempfile
from pathlib import Path

from .broker import ROOT, Broker


def run(sdk: str, target: str) -> bool:
    # Each run has a new broker, because the SDKs' examples use the same names.
    with tempfile.TemporaryDirectory() as directory:
        broker = Broker(Path(directory), [])
        try:
            broker.wait_until_listening()
            command = ["make", "-C", str(ROOT / "sdk" / sdk), target]
            return subprocess.run(command, env=broker.environment(), check=False).returncode == 0
        finally:
            broker.remove()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--make", action="append", required=True, metavar="TARGET")
    parser.add_argument("sdks", nargs="*")
    options = parser.parse_args()
    failures = [f"{sdk} {target}" for sdk in options.sdks for target in options.make if not run(sdk, target)]
    if failures:
        sys.exit(f"failed: {', '.join(failures)}")


if __name__ == "__main__":
    main()
