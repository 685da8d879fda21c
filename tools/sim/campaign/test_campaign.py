"""Runs campaigns with a script in place of the simulator."""

import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from campaign import WEIGHTS, Mode

FOLDER = Path(__file__).parent


def start(folder, script, *options):
    simulator = folder / "sim"
    simulator.write_text(f"#!/bin/sh\n{script}\n")
    simulator.chmod(0o755)
    command = [sys.executable, FOLDER / "campaign.py", simulator, "--results", folder / "results"]
    return subprocess.Popen(
        [*command, *options], stdout=subprocess.PIPE, text=True, process_group=0
    )


def test_every_mode_of_the_simulator_has_a_weight():
    source = (FOLDER.parent / "src/main.rs").read_text()
    flags = re.findall(r'"(--\w+)" => parsed\.test = ', source)
    assert {*flags, "", "--cluster", "--liveness"} == set(WEIGHTS)


def test_the_modes_share_the_time_by_weight_however_long_their_seeds_take():
    modes = [Mode(flag, 0) for flag in WEIGHTS]
    for _ in range(5000):
        mode = min(modes, key=Mode.turn)
        mode.seeds += 1
        mode.seconds += 1 + len(mode.flag)
    shares = [it.seconds / WEIGHTS[it.flag] for it in modes]
    assert max(shares) < 1.01 * min(shares)


@pytest.mark.parametrize(
    ("script", "options", "problem"),
    [
        ('echo "seed 7, step 3: lost"; exit 1', [], ", step 3: lost"),
        ("echo overflow; kill -s KILL $$", [], "exit status -9: overflow"),
        ("exec sleep 600", ["--seed-timeout", "0.1s"], "has not ended within 0.1 s"),
    ],
)
def test_a_campaign_continues_after_a_failure_and_keeps_its_results_if_it_is_killed(
    tmp_path, script, options, problem
):
    with start(tmp_path, script, "--duration", "1h", *options) as campaign:
        repeats = (it for it in campaign.stdout if "repeat with" in it)
        first, *_ = (next(repeats) for _ in range(3))
        os.killpg(campaign.pid, signal.SIGKILL)
    (results,) = (tmp_path / "results").glob("*.txt")
    assert re.fullmatch(rf"  repeat with: {tmp_path}/sim (--\w+ )?--seed \d+ --log\n", first)
    assert first in results.read_text()
    assert results.read_text().count(problem) >= 2


def test_an_interrupt_fails_no_seed_and_prints_the_results(tmp_path):
    is_last = f'[ $(wc -l <"$0.log") -gt {len(WEIGHTS)} ]'
    script = f'echo >>"$0.log"; if {is_last}; then kill $PPID; exec sleep 600; fi'
    with start(tmp_path, script, "--duration", "1h", "--cores", "1") as campaign:
        output = campaign.stdout.read()
    assert campaign.returncode == 128 + signal.SIGINT
    assert re.search(rf"^{len(WEIGHTS)} seeds in [\d.]+ core-hours, 0 failed", output, re.MULTILINE)
    assert len(re.findall(r"^(--\w+|single node) +1 +0 ", output, re.MULTILINE)) == len(WEIGHTS)


@pytest.mark.parametrize("status", [0, 1])
def test_the_exit_status_says_whether_a_seed_has_failed(tmp_path, status):
    with start(tmp_path, f"sleep 1; exit {status}", "--duration", "1s") as campaign:
        campaign.stdout.read()
    assert campaign.returncode == status


def test_a_seed_that_waits_for_a_core_adds_no_core_hours(tmp_path):
    with start(tmp_path, "sleep 2", "--duration", "1s", "--cores", "1") as campaign:
        output = campaign.stdout.read()
    (rate,) = re.findall(r"^single node +1 +0 +(\d+) ", output, re.MULTILINE)
    assert int(rate) > 3600
