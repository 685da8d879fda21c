"""Runs one workload through each SDK, and through the usual job libraries of its language."""

import argparse
import itertools
import os
import re
import signal
import sys
import time
from dataclasses import replace
from pathlib import Path

import page
import workload
from results import CONCURRENCIES, Results, Series, series_name
from systems import ON_THREE_NODES, SYSTEMS


def main() -> None:
    options = parse_options()
    known = SYSTEMS if options.plain else SYSTEMS + ON_THREE_NODES
    systems = [it for it in known if any(part in it.name for part in options.only)]
    if not systems:
        sys.exit(f"--only {options.only} matches none of {', '.join(it.name for it in known)}")
    # An exception stops the servers, which are in process groups of their own.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    results = Results(options.json)
    turns = itertools.product(range(options.runs), options.concurrency, systems)
    for index, concurrency, system in turns:
        name = series_name(system, concurrency)
        if options.resume and name in results.series and len(results.series[name].runs) > index:
            continue
        start_s = time.monotonic()
        plain = replace(system, library=f"{system.library}-plain")
        measured = plain if options.plain and not system.is_peer else system
        metrics = workload.run(measured, concurrency, options.seconds)
        values = (f"{metric}={page.rounded(value)}" for metric, value in metrics.items())
        took_s = time.monotonic() - start_s
        print(f"run {index + 1}, {name}, {took_s:.1f} s:", *values, file=sys.stderr)
        if index == 0:
            results.series[name] = Series(system.version(), method(options))
        results.series[name].runs.append(metrics)
        results.save()
    print("\n".join(page.tables(results).values()))
    if options.docs:
        page.write(results, options.docs / "reference/comparison.md")


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("--only", nargs="+", default=[""], help="parts of names, such as go/ or tanda")
    add("--concurrency", nargs="+", type=int, choices=CONCURRENCIES, default=CONCURRENCIES)
    add("--runs", type=int, choices=range(1, 10), default=3)
    add("--seconds", type=float, default=1, help="how long the producer sends the backlog")
    add("--json", type=Path, help="keeps the results, and replaces only those that are measured")
    add("--resume", action="store_true", help="measures only the runs that --json lacks")
    add("--docs", type=Path, help="rewrites the comparison in this directory")
    add("--plain", action="store_true", help="measures Tanda's Fila clients, without named jobs")
    add("--profile", required=True, help="the build profile that the page names")
    options = parser.parse_args()
    if options.plain and (options.json or options.docs):
        parser.error("the saved results are those of named jobs; omit --json and --docs")
    return options


def method(options: argparse.Namespace) -> str:
    models = re.findall(r"model name\s*: (.+)", Path("/proc/cpuinfo").read_text())
    model = models[0] if models else os.uname().machine
    return (
        f"The machine has {len(os.sched_getaffinity(0))} cores ({model}). Tanda was built with the "
        f"`{options.profile}` profile. The producer sends for {options.seconds:g} s, and twice as "
        "long in TypeScript."
    )


if __name__ == "__main__":
    main()
