"""Data of format version 4 opens whole. The README of the fixtures describes its contents."""

import json
import subprocess

import pytest

from broker import AUTHENTICATION, BINARY, ENVIRONMENT, NATIVE, ROOT
from checks import check
from client import Key
from operations import OPERATIONS
from samples import SAMPLES, in_order

FIXTURE = ROOT / "crates/cli/tests/fixtures/format-4.tar.gz"
# The probes of these types expect a recent time, or a lease that has not ended.
TIMED = {"stream", "reliable_queue"}


@pytest.mark.parametrize("source", ["data", "backup"])
def test_every_type_of_format_4_opens(start_broker, tmp_path, source):
    members = ["keys.json", "data" if source == "data" else "backup.tanda"]
    subprocess.run(["tar", "xzf", FIXTURE, *members], cwd=tmp_path, check=True)
    if source == "backup":
        restore = [BINARY, "restore", "backup.tanda", "--data-dir=data"]
        subprocess.run(restore, cwd=tmp_path, env=ENVIRONMENT, check=True)
    expected = json.loads((tmp_path / "keys.json").read_text())
    assert sorted(it["type"] for it in expected) == sorted([*OPERATIONS] * 2)
    with start_broker(NATIVE, AUTHENTICATION, directory=tmp_path).connect() as client:
        for reply in expected:
            assert in_order(client.call("GET", key=reply["key"])) == reply
            if reply["type"] not in TIMED:
                check(Key(client, reply["key"]), *SAMPLES[reply["type"]].probes)
