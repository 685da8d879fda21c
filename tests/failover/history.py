"""What the programs saw during a run. All times are seconds on the test's monotonic clock."""

import math
from dataclasses import dataclass, field
from enum import StrEnum


class Kind(StrEnum):
    RESTART_NODE = "restart-node"
    KILL_NODE = "kill-node"
    FREEZE_NODE = "freeze-node"
    RESTART_WORKER = "restart-worker"
    KILL_WORKER = "kill-worker"
    FREEZE_WORKER = "freeze-worker"


NODE_FAILURES = (Kind.KILL_NODE, Kind.FREEZE_NODE)
NODE_FAULTS = (Kind.RESTART_NODE, *NODE_FAILURES)
WORKER_FAILURES = (Kind.KILL_WORKER, Kind.FREEZE_WORKER)


class Reply(StrEnum):
    CONFIRMED = "confirmed"
    IN_DOUBT = "in doubt"
    FAILED = "failed"
    NONE = "unanswered"


class Outcome(StrEnum):
    SUCCEEDED = "succeeded"
    FAILED = "failed"
    REQUEUED = "requeued by a graceful stop"
    UNFINISHED = "unfinished"


@dataclass
class Run:
    """The handler started before `began`, and returned after `ended`."""

    worker: str
    attempt: int
    began: float
    ended: float = math.inf
    outcome: Outcome = Outcome.UNFINISHED


@dataclass
class DeadLetter:
    id: str
    attempts: int
    error: str


@dataclass
class Job:
    number: int
    queue: str
    name: str
    sender: str
    sent: float
    unique_key: str | None = None
    attempts_max: int | None = None
    failures: int = 0
    """The handler fails up to this attempt."""
    duration_s: float = 0
    answered: float = math.inf
    reply: Reply = Reply.NONE
    detail: str = ""
    """The job's ID, or the error of its send."""
    runs: list[Run] = field(default_factory=list)
    leases: dict[int, float] = field(default_factory=dict)
    """When the broker first listed each attempt as in flight. The test asks only around faults."""
    dead_letters: list[DeadLetter] = field(default_factory=list)


@dataclass
class Fault:
    """Lasts until all nodes are ready, and all programs have progressed."""

    number: int
    kind: Kind
    victim: str
    began: float
    queue: str | None = None
    """The queue of a victim that is a worker."""
    struck: float = math.inf
    """When the signal had taken effect."""
    outage_s: float = 0
    """How long no node was ready."""
    ended: float = math.inf

    def __str__(self) -> str:
        return f"fault {self.number} ({self.kind} {self.victim})"


@dataclass
class History:
    jobs: list[Job] = field(default_factory=list)
    """A job's number is its index."""
    faults: list[Fault] = field(default_factory=list)
    arrivals: dict[str, int] = field(default_factory=dict)
    """How many jobs each queue has stored, by its ledger. Only drained queues have an entry."""

    def fault_during(self, start: float, end: float) -> Fault | None:
        return next((it for it in self.faults if it.began <= end and start <= it.ended), None)
