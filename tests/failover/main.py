"""Named jobs of all SDKs, while nodes and workers restart, die and freeze."""

import argparse
import json
import logging
import os
import random
import shutil
import signal
import sys
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path

import report
from checker import check
from faults import Injector
from handles import Handles
from history import DeadLetter, History, Kind
from load import Load
from plan import Step, draw_plan
from programs import LOG, now
from servers import HAPROXY, PATIENCE_S, Servers
from suite.broker import CARGO_TARGET
from suite.checks import until

SDKS = ["rust", "go", "typescript", "python", "python-asyncio"]


def main() -> None:
    options = _parse_options()
    os.environ["TANDA"] = str(options.broker.resolve())
    # The drivers have their own sessions, so only the cleanup ends them.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    print(f"seed {options.seed}", flush=True)
    results = []
    for index, nodes in enumerate(options.nodes):
        count = len(range(index, options.faults, len(options.nodes)))
        print(f"\n== {nodes} {'node' if nodes == 1 else 'nodes'}", flush=True)
        results.append(_test(options, nodes, draw_plan(options.seed, count, nodes, options.kinds)))
    if not all(results):
        sys.exit(f"\nFAILED with seed {options.seed}; the logs are in {options.logs}")
    print("\npassed")


def _test(options: argparse.Namespace, nodes: int, plan: list[Step]) -> bool:
    directory = options.logs.resolve() / f"nodes-{nodes}"
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True)
    _log_to(directory / "programs.log")
    history = History()
    problem = None
    with ExitStack() as cleanup:
        try:
            servers = Servers(nodes, directory, cleanup)
            load = Load(options.rate, options.seed, history)
            load.start(options.sdks, servers, cleanup)
            handles = Handles(servers, options.seed, cleanup)
            injector = Injector(servers, load, history)
            for step in plan:
                fault = injector.apply(step)
                print(f"{fault} took {fault.ended - fault.began:.1f} s", flush=True)
            _drain(servers, load, history)
            print(handles.finish(), flush=True)
        except (AssertionError, OSError) as error:
            LOG.exception("the run ends early")
            problem = f"\nthe run has ended early: {error}"
    findings = check(history)
    with (directory / "history.jsonl").open("w") as file:
        for entry in (*history.faults, *history.jobs):
            print(json.dumps(entry, default=vars), file=file)
    (directory / "violations.txt").write_text("\n".join(report.violations(findings, None)))
    print("", *report.summary(history, findings), *report.violations(findings), sep="\n")
    if problem:
        print(problem)
    return not problem and all(it.is_allowed for it in findings)


def _drain(servers: Servers, load: Load, history: History) -> None:
    def is_empty(queue: str) -> bool:
        answer = servers.get(f"tanda/queues/{queue}")
        return not answer["ledger"]["length"] and not answer["counts"]["dead_letters_waiting"]

    load.stop_sending()
    with suppress(AssertionError):  # The checker counts the unanswered sends.
        until(lambda: not any(it.pending for it in load.senders), "", PATIENCE_S)
    for queue in sorted({it.queue for it in load.workers}):
        until(partial(is_empty, queue), f"the queue {queue} is empty", PATIENCE_S)
        for number, it in servers.messages(f"{queue}.dlq"):
            letter = DeadLetter(it["id"], it["attempts"], it["dead_letter"]["error"])
            history.jobs[number].dead_letters.append(letter)
        history.arrivals[queue] = servers.get(f"tanda/queues/{queue}")["ledger"]["arrived"]


def _log_to(path: Path) -> None:
    """Each line has the time of day, as the brokers' logs do, and the time of the histories."""

    def add_time(record: logging.LogRecord) -> bool:
        record.now = now()
        return True

    handler = logging.FileHandler(path)
    handler.addFilter(add_time)
    layout = "%(asctime)s %(now)8.3f %(message)s"
    logging.basicConfig(handlers=[handler], level=logging.INFO, format=layout, force=True)


def _parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--broker", type=Path, default=CARGO_TARGET / "debug/tanda")
    parser.add_argument("--logs", type=Path, default=CARGO_TARGET / "tmp/failover")
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32))
    parser.add_argument("--faults", type=int, default=100, help="divided among the sizes")
    parser.add_argument("--rate", type=int, default=250, help="jobs a second, of all SDKs")
    parser.add_argument("--nodes", type=int, nargs="+", choices=[1, 3], default=[1, 3])
    parser.add_argument("--sdks", nargs="+", choices=SDKS, default=SDKS)
    parser.add_argument("--kinds", type=Kind, nargs="+", choices=list(Kind), default=list(Kind))
    options = parser.parse_args()
    if options.rate < 1 or options.faults < len(options.nodes):
        parser.error("--rate must be at least 1, and --faults at least 1 for each of --nodes")
    if not os.access(options.broker, os.X_OK):
        parser.error(f"{options.broker} is not executable; set BROKER to a tanda binary")
    if not HAPROXY.exists():
        parser.error(f"{HAPROXY} does not exist; run `make clients`")
    return options


if __name__ == "__main__":
    main()
