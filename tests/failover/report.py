"""Prints the counts of a run, and examples of its violations."""

import itertools
from collections import Counter, defaultdict
from collections.abc import Iterator

from checker import Count, Finding
from history import NODE_FAILURES, WORKER_FAILURES, History, Job, Kind, Reply

COLUMNS = ("planned restart", "node failure", "worker failure", "between faults")
EXAMPLES = 2


def summary(history: History, findings: list[Finding]) -> Iterator[str]:
    confirmed = sum(it.reply is Reply.CONFIRMED for it in history.jobs)
    seconds = max(1, history.jobs[-1].sent - history.jobs[0].sent if history.jobs else 0)
    yield (
        f"{len(history.faults)} faults and {confirmed} confirmed jobs in {seconds:.0f} s:"
        f" {confirmed / seconds:.0f} jobs a second"
    )
    yield f"\n{'violations (and allowed events)':40}" + "".join(f"{it:>17}" for it in COLUMNS)
    totals = Counter((it.count, _column(it), it.is_allowed) for it in findings)
    for count in Count:
        cells = (_cell(totals[count, it, False], totals[count, it, True]) for it in COLUMNS)
        yield f"{count:40}" + "".join(f"{it:>17}" for it in cells)
    yield "\nlongest pause of a healthy worker"
    for (kind, is_long), (pause_s, where) in sorted(_pauses(history).items()):
        yield f"  {kind + (', long outage' if is_long else ''):26} {pause_s:5.1f} s  {where}"


def violations(findings: list[Finding], examples: int | None = EXAMPLES) -> Iterator[str]:
    groups: dict[tuple[Count, str], list[Finding]] = defaultdict(list)
    for finding in findings:
        if not finding.is_allowed:
            groups[finding.count, _column(finding)].append(finding)
    for (count, column), group in groups.items():
        queues = Counter(it.queue for it in group)
        yield f"\n{count}, {column}: " + ", ".join(f"{n} in {it}" for it, n in queues.items())
        for finding in group[:examples]:
            fault = finding.fault
            yield f"  {fault}, {fault.began:.3f} to {fault.ended:.3f}" if fault else "  in no fault"
            for job in finding.jobs:
                yield from _describe(job)
            if not finding.jobs:
                yield f"    the ledger of {finding.queue} has more arrivals than there were sends"


def _column(finding: Finding) -> str:
    if finding.fault is None:
        return "between faults"
    if finding.fault.kind in NODE_FAILURES:
        return "node failure"
    return "worker failure" if finding.fault.kind in WORKER_FAILURES else "planned restart"


def _cell(forbidden: int, allowed: int) -> str:
    return f"{forbidden} ({allowed})" if allowed else str(forbidden)


def _pauses(history: History) -> dict[tuple[Kind, bool], tuple[float, str]]:
    """For each kind of fault, the longest time in which a worker started no job."""
    starts: dict[str, list[float]] = defaultdict(list)
    for run in (run for job in history.jobs for run in job.runs):
        starts[run.worker].append(run.began)
    longest: dict[tuple[Kind, bool], tuple[float, str]] = {}
    for worker, times in starts.items():
        for start, end in itertools.pairwise(sorted(times)):
            fault = history.fault_during(start, end)
            if fault and fault.victim != worker and end <= fault.ended:
                key = fault.kind, fault.outage_s > 10
                longest[key] = max(longest.get(key, (0, "")), (end - start, f"{worker}, {fault}"))
    return longest


def _describe(job: Job) -> Iterator[str]:
    key = f" with the key {job.unique_key}" if job.unique_key else ""
    yield f"    job {job.number}, {job.name}{key}"
    events = [
        (job.sent, f"{job.sender} sends it"),
        (job.answered, f"the send is {job.reply}: {job.detail}"),
        *((at, f"the broker lists attempt {it} as in flight") for it, at in job.leases.items()),
        *((it.began, f"{it.worker} starts attempt {it.attempt}") for it in job.runs),
        *((it.ended, f"attempt {it.attempt} ends: {it.outcome}") for it in job.runs),
    ]
    for at, text in sorted(events):
        yield f"      {at:8.3f}  {text}"
    for letter in job.dead_letters:
        yield f"      dead letter {letter.id} after {letter.attempts} attempts: {letter.error}"
