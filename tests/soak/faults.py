"""The faults. Each function starts its fault, holds it and ends it."""

import asyncio
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from cluster import CLUSTER_PORT, Cluster, Node

STALL_MAX_S = 30
# A stall that only the fault's end resolves must exceed the limit.
HOLD_S = STALL_MAX_S + 5
# Links reconnect after this much silence.
OUTAGE_S = 4
STALE_NAMES_S = 10


class Trial:
    """One fault on one node."""

    def __init__(self, cluster: Cluster, victim: Node) -> None:
        self.cluster = cluster
        self.victim = victim
        self.healthy = cluster.others(victim)
        self.stalls_count_from = time.monotonic()


async def large_packets(trial: Trial) -> None:
    trial.cluster.drop(trial.victim, "ip length > 1400")
    await _heal_after(trial, HOLD_S)


async def loss(trial: Trial) -> None:
    trial.cluster.drop(trial.victim, "numgen random mod 100 < 10")
    await _heal_after(trial, HOLD_S)


async def blocked_port(trial: Trial) -> None:
    for node in trial.healthy:
        trial.victim.machine.drop_from(node.machine, f"tcp dport {CLUSTER_PORT}")
    await _heal_after(trial, HOLD_S)


async def cut_off(trial: Trial, seconds: float = HOLD_S) -> None:
    """The clients still reach the node."""
    for node in trial.healthy:
        trial.victim.machine.drop_from(node.machine)
        node.machine.drop_from(trial.victim.machine)
    await _heal_after(trial, seconds)


async def flapping(trial: Trial) -> None:
    for _ in range(3):
        trial.cluster.drop(trial.victim)
        await _heal_after(trial, HOLD_S / 6)
        await asyncio.sleep(HOLD_S / 6)


async def dns_outage(trial: Trial) -> None:
    """One node's links break, so they must reconnect without DNS."""
    trial.cluster.dns.is_up = False
    await cut_off(trial, OUTAGE_S)
    trial.healthy.append(trial.victim)
    await asyncio.sleep(HOLD_S - OUTAGE_S)
    trial.cluster.dns.is_up = True


async def swapped_addresses(trial: Trial) -> None:
    """Two nodes restart, so no majority is healthy until their names are right."""
    first, second = pair = trial.victim, trial.healthy.pop()
    for node in pair:
        node.power_off()
    first.machine.ip, second.machine.ip = second.machine.ip, first.machine.ip
    for node in pair:
        node.power_on()
    await asyncio.sleep(STALE_NAMES_S)
    trial.cluster.update_names()
    trial.stalls_count_from = time.monotonic()
    await asyncio.sleep(HOLD_S)


async def power_loss(trial: Trial) -> None:
    trial.victim.power_off()
    await asyncio.sleep(HOLD_S)
    trial.victim.power_on()


async def _heal_after(trial: Trial, seconds: float) -> None:
    await asyncio.sleep(seconds)
    trial.cluster.heal()


@dataclass(frozen=True)
class Fault:
    run: Callable[[Trial], Awaitable[None]]
    cause: str
    """What `tanda status` must say, in a clause that also names the node."""


FAULTS = {
    "large-packets": Fault(large_packets, "large packets"),
    "loss": Fault(loss, "packet loss"),
    "blocked-port": Fault(blocked_port, "port is blocked"),
    "cut-off": Fault(cut_off, "does not reach"),
    "flapping": Fault(flapping, "is flapping"),
    "dns-outage": Fault(dns_outage, "dns look-ups"),
    "swapped-addresses": Fault(swapped_addresses, "wrong node answers"),
    "power-loss": Fault(power_loss, "does not reach"),
}
