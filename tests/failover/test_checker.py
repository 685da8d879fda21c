"""Each count can fail, and only the stated exceptions excuse a finding."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import pytest

from checker import Count, check
from history import DeadLetter, Fault, History, Job, Kind, Outcome, Reply, Run
from report import summary, violations

RESTART = Fault(1, Kind.RESTART_NODE, "node0", began=10, struck=11, ended=19)
KILL = replace(RESTART, kind=Kind.KILL_NODE)
WORKER_KILL = Fault(2, Kind.KILL_WORKER, "a", queue="q", began=20, struck=21, ended=29)
EXPIRED = DeadLetter("id", attempts=2, error="the lease has expired")


def job(*runs: Run, sent: float = 10, **fields: Any) -> Job:
    usual: dict[str, Any]
    usual = {"answered": sent + 0.5, "reply": Reply.CONFIRMED, "detail": "id", "queue": "q"}
    return Job(0, name="plain", sender="s", sent=sent, runs=list(runs), **(usual | fields))


def success(began: float, attempt: int = 1, worker: str = "a") -> Run:
    return Run(worker, attempt, began, began + 1, Outcome.SUCCEEDED)


def failure(began: float, attempt: int = 1) -> Run:
    return replace(success(began, attempt), outcome=Outcome.FAILED)


def forbidden(*jobs: Job, faults: Sequence[Fault] = (KILL,), arrivals: int = 0) -> list[Count]:
    numbered = [replace(it, number=number) for number, it in enumerate(jobs)]
    history = History(numbered, list(faults), {"q": arrivals})
    findings = check(history)
    counts = [it.count for it in findings if not it.is_allowed]
    assert list(summary(history, findings))
    assert bool(list(violations(findings))) == bool(counts)
    return counts


def test_retries_requeues_and_planned_dead_letters_pass() -> None:
    retried = job(failure(11), success(13, 2))
    requeued = job(replace(success(11), outcome=Outcome.REQUEUED), success(13))
    dead = job(failure(11), attempts_max=1, dead_letters=[DeadLetter("id", 1, "planned")])
    assert forbidden(retried, requeued, dead, arrivals=3) == []


def test_a_job_without_an_end_is_lost_even_in_a_killed_worker() -> None:
    assert forbidden(job()) == [Count.LOST]
    assert forbidden(job(failure(11))) == [Count.LOST]
    assert forbidden(job(Run("a", 1, 20, 21)), faults=[WORKER_KILL]) == [Count.LOST]


def test_only_a_later_job_of_its_key_replaces_a_unique_job() -> None:
    waiting = job(sent=12, unique_key="k")
    assert forbidden(waiting, job(success(15), sent=13, unique_key="k")) == []
    assert forbidden(waiting, job(success(15), sent=10, unique_key="k")) == [Count.LOST]
    assert forbidden(waiting, job(success(15), sent=13, unique_key="other")) == [Count.LOST]


def test_a_second_copy_shows_in_runs_dead_letters_or_the_ledger() -> None:
    assert Count.STORED_TWICE in forbidden(job(success(11), success(13)))
    copy = job(failure(11), attempts_max=1, dead_letters=[DeadLetter("other", 1, "planned")])
    assert forbidden(copy) == [Count.STORED_TWICE]
    assert forbidden(job(success(11)), arrivals=2) == [Count.STORED_TWICE]


@pytest.mark.parametrize("faults", [[RESTART], [], [replace(WORKER_KILL, began=10)]])
def test_only_a_node_failure_leaves_sends_in_doubt(faults: list[Fault]) -> None:
    assert forbidden(job(reply=Reply.IN_DOUBT), faults=faults) == [Count.IN_DOUBT]
    assert forbidden(job(reply=Reply.IN_DOUBT)) == []


def test_a_send_is_not_in_flight_once_its_sender_knows_of_the_failure() -> None:
    late = job(sent=14, reply=Reply.IN_DOUBT)
    assert forbidden(job(reply=Reply.IN_DOUBT), late) == [Count.IN_DOUBT]
    assert forbidden(job(success(13), sent=12), late) == [Count.IN_DOUBT]
    assert forbidden(job(success(13), sent=10), late) == []


def test_another_node_needs_a_moment_to_notice_the_failure() -> None:
    first = job(reply=Reply.IN_DOUBT)
    forwarded = job(sent=11.1, reply=Reply.IN_DOUBT, detail="this node lost its leader")
    assert forbidden(first, forwarded) == []
    assert forbidden(first, replace(forwarded, detail="closed")) == [Count.IN_DOUBT]
    assert forbidden(first, replace(forwarded, sent=12.1, answered=13)) == [Count.IN_DOUBT]


def test_a_doubt_must_be_reported() -> None:
    assert forbidden(job(success(12), reply=Reply.FAILED)) == [Count.UNREPORTED]
    assert forbidden(job(reply=Reply.NONE)) == [Count.UNREPORTED]


def test_a_send_fails_only_after_its_wait() -> None:
    failed = job(reply=Reply.FAILED)
    waited = replace(failed, answered=20)
    assert forbidden(failed) == [Count.FAILED]
    assert forbidden(waited) == []
    assert forbidden(waited, faults=[RESTART]) == [Count.FAILED]
    assert forbidden(waited, faults=[replace(RESTART, outage_s=13)]) == []
    assert forbidden(failed, faults=[replace(RESTART, outage_s=13)]) == [Count.FAILED]


@pytest.mark.parametrize("leases", [{1: 19}, {}])
def test_a_later_worker_failure_excuses_no_unseen_attempt(leases: dict[int, float]) -> None:
    faults = [KILL, WORKER_KILL]
    dead = job(attempts_max=1, dead_letters=[EXPIRED], leases=leases)
    assert forbidden(dead, faults=faults) == [Count.UNSEEN_ATTEMPT, Count.DEAD_WITHOUT_RUN]
    assert forbidden(job(success(45, 2), leases=leases), faults=faults) == [Count.UNSEEN_ATTEMPT]


def test_a_job_on_its_way_to_a_killed_worker_is_excused() -> None:
    dead = job(sent=20, attempts_max=1, dead_letters=[EXPIRED], leases={1: 29})
    assert forbidden(dead, faults=[WORKER_KILL]) == []
    assert forbidden(dead, faults=[replace(WORKER_KILL, queue="other")])
    assert forbidden(dead, faults=[replace(WORKER_KILL, kind=Kind.RESTART_WORKER)])


def test_a_success_must_not_become_a_dead_letter() -> None:
    dead = job(success(11), attempts_max=1, dead_letters=[EXPIRED])
    assert forbidden(dead, faults=[KILL, WORKER_KILL]) == [Count.DEAD_WITHOUT_FAILURE]


def test_only_the_failure_of_its_worker_excuses_a_run_after_a_success() -> None:
    def repeated(first: Run) -> list[Count]:
        return forbidden(job(first, success(50, 2, "b")), faults=[KILL, WORKER_KILL])

    assert repeated(success(11)) == [Count.RUN_AFTER_SUCCESS]
    assert repeated(success(20, worker="c")) == [Count.RUN_AFTER_SUCCESS]
    assert repeated(success(20)) == []


def test_runs_of_one_job_or_unique_key_must_not_overlap() -> None:
    first = job(success(11), unique_key="k")
    assert forbidden(first, job(success(11.5, worker="b"), unique_key="k")) == [Count.OVERLAP]
    assert forbidden(first, job(success(12), unique_key="k")) == []
    assert forbidden(first, job(success(11.5), unique_key="other")) == []
    assert forbidden(job(failure(11), success(11.5, 2))) == [Count.OVERLAP]


def test_a_finding_belongs_to_the_fault_in_which_it_began() -> None:
    later = replace(KILL, number=2, began=40, struck=41, ended=49)
    history = History([job(success(11), success(45, 2))], [RESTART, later])
    assert [it.fault for it in check(history)] == [RESTART]
