"""Times operations through each interface, at a usual size and at ten times that."""

import argparse
import signal
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import cache, partial
from itertools import groupby

from deployment import Deployment
from handles import RESULT, on_running_jobs, on_waiting_jobs, progress
from operations import (
    SHARED,
    add_backlog,
    add_queues,
    add_tenants,
    first_send,
    remove_tenant,
    send_copies,
    set_schedules,
    show_queue,
    start_and_stop,
)
from suite.checks import TIMEOUT_S
from trial import SDKS, Trial

ALL = (*SDKS, "cli", "http")
FIXTURE_LIMIT_S = 120
COLUMNS = {
    "wall": "wall ms",
    "broker": "broker CPU ms",
    "client": "client CPU ms",
    "VmHWM": "client MiB",
    "Threads": "client threads",
}


@dataclass
class Operation:
    name: str
    size: int | None
    interfaces: tuple[str, ...]
    run: Callable[[Trial], None]
    # Adds the objects with these numbers. Neighbours with one fixture and size share their brokers.
    fixture: Callable[[Trial, range], None] | None = None


# fmt: off
OPERATIONS = [
    Operation("first send of a process", None, ALL, first_send),
    Operation("inspect, N handles", 100, ALL, partial(on_waiting_jobs, op="inspect", state="waiting")),
    Operation("cancel, N handles", 100, ALL, partial(on_waiting_jobs, op="cancel", cancelled=True)),
    Operation("wait, N handles", 100, SDKS, partial(on_running_jobs, op="wait", state="completed")),
    Operation("result, N handles", 100, SDKS, partial(on_running_jobs, op="result", result=RESULT)),
    Operation("watch, N handles", 100, ALL, partial(on_running_jobs, op="watch", result=RESULT)),
    Operation("progress, N handles", 100, SDKS, progress),
    Operation("set_schedules, N new", 100, (*SDKS, "http"), set_schedules),
    Operation("set_schedules, N unchanged", 100, (*SDKS, "http"), partial(set_schedules, is_new=False)),
    Operation("batch, N jobs", 10_000, (*SDKS, "cli"), partial(send_copies, batch="b")),
    Operation("bulk send, N jobs", 10_000, (*SDKS, "cli"), send_copies),
    Operation("set_schedules, one beside N queues", 1000, (*SDKS, "http"), partial(set_schedules, count=1), add_queues),
    Operation("worker start and stop, N queues", 100, SDKS, start_and_stop, add_queues),
    Operation("tenant remove, N queues", 100, ("cli",), remove_tenant, add_queues),
    Operation("tenant remove, beside N jobs", 100_000, ALL, partial(remove_tenant, queues=[SHARED]), add_backlog),
    Operation("queue show, N tenants", 10_000, ALL, show_queue, add_tenants),
]
# fmt: on

type Outcome = dict[str, float] | str


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", nargs="+", default=[""], help="parts of the operations' names")
    parser.add_argument("--interfaces", nargs="+", choices=ALL, default=ALL)
    parser.add_argument("--cluster", action="store_true", help="three nodes, TLS and an API key")
    parser.add_argument("--percent", type=int, default=100, help="scales all sizes")
    options = parser.parse_args()
    rows = [
        (it, interface)
        for it in OPERATIONS
        for interface in it.interfaces
        if interface in options.interfaces and any(part in it.name for part in options.only)
    ]
    if not rows:
        parser.error(f"no row matches; the operations are {[it.name for it in OPERATIONS]}")
    print(f"| operation | interface | N | {' | '.join(COLUMNS.values())} | failure |")
    print(f"|---|---|{'---:|' * (len(COLUMNS) + 1)}---|")
    groups = groupby(rows, lambda row: row[0].fixture and (row[0].fixture, row[0].size))
    if failures := sum(measure(list(it), options.cluster, options.percent) for _, it in groups):
        sys.exit(f"failed runs: {failures}")


def measure(rows: list[tuple[Operation, str]], is_cluster: bool, percent: int) -> int:
    """Prints rows that share their brokers, and returns the number of failures."""
    results: list[dict[int, Outcome]] = [{} for _ in rows]
    with ExitStack() as stack:
        # The first attempt starts the brokers, so that their failure is that of a row.
        deploy = cache(partial(Deployment, stack, is_cluster))
        for factor in 1, 10:
            for (it, interface), result in zip(rows, results, strict=True):
                if it.size or factor == 1:
                    # The CLI needs a process for each handle.
                    divisor = 1000 if interface == "cli" and "handles" in it.name else 100
                    size = max((it.size or 0) * percent // divisor, 1) * factor
                    result[size] = attempt(it, deploy, interface, size)
    for (it, interface), result in zip(rows, results, strict=True):
        sizes = " / ".join(f"{size:,}" for size in result)
        cells = [cell(name, list(result.values())) for name in COLUMNS]
        errors = "; ".join(f"{n:,}: {text}" for n, text in result.items() if isinstance(text, str))
        print(f"| {' | '.join([it.name, interface, sizes, *cells, errors])} |", flush=True)
    return sum(isinstance(it, str) for result in results for it in result.values())


def attempt(it: Operation, deploy: Callable[[], Deployment], interface: str, size: int) -> Outcome:
    try:
        with Trial(deployment := deploy(), interface, size) as trial:
            if it.fixture and deployment.filled < size:
                with time_limit(FIXTURE_LIMIT_S), Trial(deployment, "cli", size) as filling:
                    it.fixture(filling, range(deployment.filled, size))
                deployment.filled = size
            deployment.add_queues([trial.queue])
            trial.callback(deployment.node.request, "DELETE", f"queues/%2F/{trial.queue}")
            with time_limit(TIMEOUT_S):
                it.run(trial)
    except Exception as error:  # noqa: BLE001 - The table reports every failure.
        return " ".join(f"{type(error).__name__}: {error!s:.300}".replace("|", "/").split())
    return trial.costs


@contextmanager
def time_limit(seconds: float) -> Iterator[None]:
    def expire(*_: object) -> None:
        raise RuntimeError(f"no end after {seconds:.0f} s")

    signal.signal(signal.SIGALRM, expire)
    signal.alarm(int(seconds))
    try:
        yield
    finally:
        signal.alarm(0)


def cell(name: str, outcomes: list[Outcome]) -> str:
    values = [None if isinstance(it, str) else it.get(name) for it in outcomes]
    text = " / ".join("–" if it is None else f"{it:,.0f}" for it in values)
    match values:
        case [float(small), float(large)] if small and name in ("wall", "broker", "client"):
            return f"{text} (×{large / small:.1f})"
    return text


if __name__ == "__main__":
    main()
