"""Applies the steps of a plan, and waits for the recovery from each."""

import os
import signal
import subprocess
import time
from collections.abc import Callable

from history import NODE_FAULTS, Fault, History, Job, Kind
from load import Load
from plan import Step
from programs import LOG, Worker, now
from servers import PATIENCE_S, Servers
from suite.checks import until

CALM_S = 1
# After this time, a lease that outlives its run counts against the faults before.
SETTLEMENT_S = 10


class Injector:
    def __init__(self, servers: Servers, load: Load, history: History) -> None:
        self._servers = servers
        self._load = load
        self._history = history

    def apply(self, step: Step) -> Fault:
        # The deliveries in the last list of leases must arrive before the next fault.
        time.sleep(CALM_S)
        self._load.wait_for_progress()
        self._servers.wait_until_ready()
        fault = self._hit_node(step) if step.kind in NODE_FAULTS else self._hit_worker(step)
        self._load.wait_for_progress()
        for queue in {it.queue for it in self._load.workers}:
            self._list_leases(queue)
        fault.ended = now()
        LOG.info("%s ends", fault)
        return fault

    def _begin(self, step: Step, victim: str, queue: str | None = None) -> Fault:
        fault = Fault(len(self._history.faults) + 1, step.kind, victim, now(), queue)
        self._history.faults.append(fault)
        LOG.info("%s begins: %s", fault, step)
        return fault

    def _hit_node(self, step: Step) -> Fault:
        index = step.victim % len(self._servers.nodes)
        node = self._servers.nodes[index]
        if len(self._servers.nodes) > 1:
            self._load.return_to(index, self._servers)
            self._load.wait_for_progress()
            LOG.info("node%d leads %s", index, self._servers.led_queues(index))
        fault = self._begin(step, f"node{index}")
        self._load.burst()
        if step.kind is Kind.RESTART_NODE:
            node.process.terminate()
            until(lambda: node.process.poll() is not None, "the node stops", PATIENCE_S)
            assert node.process.returncode == 0, f"the node exits with {node.process.returncode}"
        elif step.kind is Kind.KILL_NODE:
            node.kill()
        else:
            _freeze(node.process)
        fault.struck = now()
        _wait(step.hold_s, lambda: step.awaits_failover and not self._load.laggards(fault.struck))
        LOG.info("the node returns")
        if step.kind is Kind.FREEZE_NODE:
            node.process.send_signal(signal.SIGCONT)
        else:
            node.restart()
        self._servers.wait_until_ready()
        if len(self._servers.nodes) == 1:
            fault.outage_s = now() - fault.began
        return fault

    def _hit_worker(self, step: Step) -> Fault:
        worker = self._load.workers[step.victim % len(self._load.workers)]
        fault = self._begin(step, worker.name, worker.queue)
        # The checker holds a missing settlement of these runs against the faults before.
        _wait(SETTLEMENT_S, lambda: not self._has_unsettled_run(worker, fault.began))
        if step.kind is Kind.RESTART_WORKER:
            worker.stop()
        elif step.kind is Kind.KILL_WORKER:
            worker.kill()
        else:
            _freeze(worker.driver.process)
        fault.struck = now()
        # A long freeze outlasts the leases, so the list at its end would lack them.
        while (left_s := fault.struck + step.hold_s - now()) > 0:
            self._list_leases(worker.queue)
            time.sleep(min(1, left_s))
        if step.kind is Kind.FREEZE_WORKER:
            worker.driver.process.send_signal(signal.SIGCONT)
        else:
            worker.start()
        return fault

    def _has_unsettled_run(self, worker: Worker, before: float) -> bool:
        return any(
            run.worker == worker.name and run.attempt == attempt and run.ended < before
            for job, attempt in self._list_leases(worker.queue)
            for run in job.runs[-1:]
        )

    def _list_leases(self, queue: str) -> list[tuple[Job, int]]:
        messages = self._servers.messages(queue, "&state=leased")
        leases = [(self._history.jobs[number], it["attempts"] + 1) for number, it in messages]
        for job, attempt in leases:
            job.leases.setdefault(attempt, now())
        return leases


def _freeze(process: subprocess.Popen[bytes]) -> None:
    process.send_signal(signal.SIGSTOP)
    os.waitpid(process.pid, os.WUNTRACED)


def _wait(limit_s: float, is_done: Callable[[], bool]) -> None:
    deadline = now() + limit_s
    while now() < deadline and not is_done():
        time.sleep(0.05)
