"""Draws the faults of a run from its seed."""

import random
from collections.abc import Sequence
from dataclasses import dataclass

from history import NODE_FAULTS, Kind

# Runs with fewer faults have no long one.
LONG_FROM = 20
# The first exceeds the SDKs' `reconnect_wait`, and the second a lease.
LONG_OUTAGE_S = 13
LONG_FREEZE_S = 33
# Longer than an election and the SDKs' detection of a silent node, but within a lease.
FAILOVER_S = 20


@dataclass(frozen=True)
class Step:
    kind: Kind
    victim: int
    """An index into the nodes or the workers, modulo their number."""
    hold_s: float
    awaits_failover: bool = False
    """Whether the fault ends early, once all programs progress without the victim."""


def draw_plan(seed: int, count: int, nodes: int, kinds: Sequence[Kind]) -> list[Step]:
    """Every kind occurs once before any repeats, and those of nodes are twice as frequent."""
    source = random.Random(f"{seed} {nodes}")
    node_kinds = [it for it in kinds if it in NODE_FAULTS]
    order: list[Kind] = []
    while len(order) < count:
        order += source.sample(kinds, len(kinds)) + source.sample(node_kinds, len(node_kinds))
    steps = []
    for index, kind in enumerate(order[:count]):
        # The second fault of a kind is long, and then every tenth.
        is_long = count >= LONG_FROM and order[:index].count(kind) % 10 == 1
        steps.append(_draw_step(source, kind, nodes, is_long))
    return steps


def _draw_step(source: random.Random, kind: Kind, nodes: int, is_long: bool) -> Step:
    victim = source.randrange(1 << 16)
    if kind in NODE_FAULTS and nodes > 1 and source.random() < 0.5:
        return Step(kind, victim, FAILOVER_S, awaits_failover=True)
    if kind in NODE_FAULTS and nodes == 1 and is_long:
        return Step(kind, victim, LONG_OUTAGE_S)
    if kind is Kind.FREEZE_WORKER and is_long:
        return Step(kind, victim, LONG_FREEZE_S)
    if kind in (Kind.FREEZE_NODE, Kind.FREEZE_WORKER):
        return Step(kind, victim, source.uniform(1, 5))
    return Step(kind, victim, source.choice([0, 0, 1]))
