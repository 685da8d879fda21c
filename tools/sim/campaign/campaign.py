"""Runs fresh seeds of every mode of the simulator on all cores, for `make sim DURATION=2h`."""

import argparse
import os
import re
import resource
import signal
import subprocess
import sys
import threading
import time
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

# Each mode gets this share of the CPU time. A single node under faults has no flag.
WEIGHTS = {
    "": 2,
    "--cluster": 4,
    "--liveness": 2,
    "--differential": 1,
    "--pairs": 1,
    "--shares": 2,
    "--costs": 5,
    "--ageing": 1,
    "--restores": 1,
    "--batches": 1,
    "--reports": 1,
}
PROGRESS_SECONDS = 60


@dataclass
class Mode:
    flag: str
    next_seed: int
    seeds: int = 0
    seconds: float = 0
    running: int = 0
    failures: list[str] = field(default_factory=list)

    def turn(self) -> tuple[float, int]:
        """The mode with the lowest turn goes next. A running seed counts as an average one."""
        expected = self.running * self.seconds / max(self.seeds, 1)
        return (self.seconds + expected) / WEIGHTS[self.flag], self.running


class Campaign:
    def __init__(self, simulator: str, first_seed: int, seed_seconds: float, results: Path) -> None:
        self._simulator = simulator
        self._first_seed = first_seed
        self._seed_seconds = seed_seconds
        self._results = results
        self._modes = [Mode(flag, first_seed) for flag in WEIGHTS]
        self._children: set[subprocess.Popen[str]] = set()
        self._is_interrupted = False
        self._lock = threading.Lock()

    def work(self, deadline: float) -> None:
        """Run one seed after another. Each has its own process, so that a hung one can be ended."""
        while time.monotonic() < deadline:
            with self._lock:
                if self._is_interrupted:
                    return
                mode = min(self._modes, key=Mode.turn)
                command = [self._simulator, *mode.flag.split(), "--seed", str(mode.next_seed)]
                mode.next_seed += 1
                mode.running += 1
                child = subprocess.Popen(
                    command,
                    stdout=subprocess.PIPE,
                    stderr=subprocess.STDOUT,
                    text=True,
                    errors="replace",
                )
                self._children.add(child)
            problem = self._wait(child)
            with self._lock:
                self._children.remove(child)
                mode.running -= 1
                # A terminal's Ctrl-C can reach a seed before it reaches this process.
                if self._is_interrupted or -child.returncode in (signal.SIGINT, signal.SIGTERM):
                    continue
                mode.seeds += 1
                # On a busy machine, the elapsed time would overstate the campaign's size.
                usage = resource.getrusage(resource.RUSAGE_CHILDREN)
                counted = sum(it.seconds for it in self._modes)
                mode.seconds += max(usage.ru_utime + usage.ru_stime - counted, 0)
                if problem:
                    mode.failures.append(f"{problem}\n  repeat with: {' '.join(command)} --log")
                    print(f"FAILED: {mode.failures[-1]}", flush=True)
                draft = self._results.with_suffix(".new")
                draft.write_text(self.report())
                draft.replace(self._results)

    def interrupt(self) -> None:
        with self._lock:
            self._is_interrupted = True
            for child in self._children:
                child.kill()

    def failures(self) -> list[str]:
        return [it for mode in self._modes for it in mode.failures]

    def totals(self) -> str:
        seeds = sum(it.seeds for it in self._modes)
        hours = sum(it.seconds for it in self._modes) / 3600
        return f"{seeds} seeds in {hours:.2f} core-hours, {len(self.failures())} failed"

    def report(self) -> str:
        lines = [f"FAILED: {it}" for it in self.failures()]
        lines.append(f"{'mode':<16}{'seeds':>8}{'failed':>8}{'seeds/h':>10}{'failed/h':>10}")
        for it in self._modes:
            failed, hours = len(it.failures), it.seconds / 3600 or 1
            lines.append(
                f"{it.flag or 'single node':<16}{it.seeds:>8}{failed:>8}"
                f"{it.seeds / hours:>10.0f}{failed / hours:>10.1f}"
            )
        lines.append(f"{self.totals()}; each mode began with the seed {self._first_seed}")
        return "\n".join(lines) + "\n"

    def _wait(self, child: subprocess.Popen[str]) -> str | None:
        """Return what is wrong with the seed."""
        try:
            output, _ = child.communicate(timeout=self._seed_seconds)
        except subprocess.TimeoutExpired:
            child.kill()
            child.communicate()
            return f"the seed has not ended within {self._seed_seconds:g} s"
        if child.returncode == 0:
            return None
        violation = re.search(r"^seed \d+, .*", output, re.MULTILINE)
        last = output.strip().rpartition("\n")[2]
        return (violation[0] if violation else f"exit status {child.returncode}: {last}")[:500]


def duration(text: str) -> float:
    if not (match := re.fullmatch(r"(\d+(?:\.\d+)?)([smh])", text)):
        raise argparse.ArgumentTypeError(f"{text!r} is no duration; write it as 90s, 30m or 2h")
    return float(match[1]) * {"s": 1, "m": 60, "h": 3600}[match[2]]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("simulator", type=Path)
    add("--duration", type=duration, required=True, help="no seed starts after this time")
    add("--seed-timeout", type=duration, default="10m", help="a slower seed counts as hung")
    add("--cores", type=int, default=os.cpu_count() or 1)
    add("--results", type=Path, default="target/campaigns", help="the folder of the results")
    options = parser.parse_args()
    if not os.access(options.simulator, os.X_OK):
        parser.error(f"{options.simulator} is no program; build tanda-sim first")
    if options.cores < 1:
        parser.error(f"--cores is {options.cores}; use at least 1")

    # No mode runs a thousand seeds in a second, so a later campaign repeats none.
    first_seed = time.time_ns() // 1_000_000
    options.results.mkdir(parents=True, exist_ok=True)
    results = options.results / f"{first_seed}.txt"
    campaign = Campaign(str(options.simulator), first_seed, options.seed_timeout, results)
    deadline = time.monotonic() + options.duration
    threads = [
        threading.Thread(target=campaign.work, args=[deadline]) for _ in range(options.cores)
    ]
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    print(f"running on {options.cores} cores; {results} has the results so far", flush=True)
    status = 130
    with suppress(KeyboardInterrupt):
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join(PROGRESS_SECONDS)
            while thread.is_alive():
                left = max(deadline - time.monotonic(), 0) / 60
                print(f"{campaign.totals()}; {left:.0f} min left", flush=True)
                thread.join(PROGRESS_SECONDS)
        status = 0
    campaign.interrupt()
    print(campaign.report(), end="")
    return 1 if campaign.failures() else status


if __name__ == "__main__":
    sys.exit(main())
