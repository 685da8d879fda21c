"""Decodes a union by the member that fits best, and finds values that change their member."""

from collections import Counter
from typing import Any

from .base import UNFIT, Codec, Difference, Distance, Memo, Mismatch

_ADVICE = "give the members different fields or a Literal field, or use separate arguments"


class Union(Codec):
    """It memoizes its results, because nested unions would otherwise take exponential time."""

    def __init__(self, name: str, members: list[Codec]) -> None:
        self.name = name
        self._members: list[Codec] = [
            it
            for member in members
            for it in (member._members if isinstance(member, Union) else [member])
        ]
        counts = Counter(kind for it in self._members for kind in it.json_types)
        self.json_types = frozenset(counts)
        self._candidates = {k: [it for it in self._members if k in it.json_types] for k in counts}
        self._unrivalled = [
            it for it in self._members if all(counts[kind] == 1 for kind in it.json_types)
        ]
        self.safe_types = frozenset(kind for it in self._unrivalled for kind in it.safe_types)

    def decode(self, plain: Any, memo: Memo) -> Any:
        if len(candidates := self._candidates.get(type(plain), [])) == 1:
            return candidates[0].decode(plain, memo)
        failure = None
        for _, member in self._ranking(plain, memo):
            try:
                result = member.decode(plain, memo)
            except Mismatch as error:  # A constructor has refused the fields.
                failure = failure or error
            else:
                memo["member", self, id(plain)] = member
                return result
        raise failure or self.mismatch(plain)

    def cost(self, plain: Any, memo: Memo) -> float:
        ranking = self._ranking(plain, memo)
        return ranking[0][0] if ranking else UNFIT

    def compare(self, sent: Any, plain: Any, memo: Memo) -> list[Difference]:
        if type(plain) not in (dict, list):  # Different sent values may share one plain scalar.
            return self._compare(sent, plain, memo)
        if (key := ("differences", self, id(plain))) not in memo:
            memo[key] = self._compare(sent, plain, memo)
        return list(memo[key])

    def is_safe(self, sent: Any) -> bool:
        return type(sent) in self.safe_types or any(it.is_safe(sent) for it in self._unrivalled)

    def _ranking(self, plain: Any, memo: Memo) -> list[tuple[float, Codec]]:
        """Return the members that fit, by their cost and then in the order of the annotation."""
        key = "ranking", self, id(plain)
        if (ranking := memo.get(key)) is None:
            ranking = memo[key] = []
            for member in self._candidates.get(type(plain), []):
                if (cost := member.cost(plain, memo)) < UNFIT:
                    ranking.append((cost, member))
            ranking.sort(key=lambda it: it[0])
        return ranking

    def _compare(self, sent: Any, plain: Any, memo: Memo) -> list[Difference]:
        ranking = self._ranking(plain, memo)
        chosen = memo.get(("member", self, id(plain))) or ranking[0][1]
        found = chosen.compare(sent, plain, memo)
        if not found:
            return found
        rivals = [(it.compare(sent, plain, memo), it) for _, it in ranking if it is not chosen]
        if any(it.distance is Distance.CONVERTED and not it.path for it in found):
            rivals += [([], it) for it in self._members if isinstance(sent, it.own_class)]
        _, meant = min([(found, chosen), *rivals], key=lambda it: _remoteness(it[0]))
        if meant is chosen:
            return found
        text = f"it arrives as {chosen.name} instead of {meant.name}; {_ADVICE}"
        return [Difference(Distance.SUBTYPE, refusal=text)]


def _remoteness(differences: list[Difference]) -> list[tuple[int, Distance]]:
    """A difference in an outer value outweighs any number of differences in its parts."""
    return sorted(((-len(it.path), it.distance) for it in differences), reverse=True)
