"""The limits that an application declares for a queue."""

from collections.abc import Iterable
from dataclasses import KW_ONLY, dataclass
from typing import Any, Literal

from .._arguments import Duration, invalid, to_millis, to_timeout


@dataclass(frozen=True)
class Rate:
    """At most `limit` jobs start in any period `per`, in the whole queue or for each tenant."""

    limit: int
    _: KW_ONLY
    per: Duration
    each: Literal["queue", "tenant"] = "queue"

    def __post_init__(self) -> None:
        _require_positive("the rate's limit", self.limit)
        to_timeout("per", self.per)
        if self.each not in ("queue", "tenant"):
            raise invalid("each", self.each, "use 'queue' or 'tenant'")


@dataclass(frozen=True)
class Limits:
    queue: str
    rate: Rate | None = None
    running_per_tenant: int | None = None

    def __post_init__(self) -> None:
        if not isinstance(self.rate, Rate | None):
            raise invalid("rate", self.rate, "pass a tanda.Rate")
        if self.running_per_tenant is not None:
            _require_positive("running_per_tenant", self.running_per_tenant)

    def settings(self, throttles: Iterable[Any] = ()) -> dict[str, object]:
        """Return the settings of a queue that has these throttles, of which the others stay."""
        settings: dict[str, object] = {}
        if rate := self.rate:
            own = {
                "name": f"{self.queue}.rate",
                "key": ["fairness-key"] if rate.each == "tenant" else [],
                "max_deliveries": rate.limit,
                "window_ms": to_millis("per", rate.per),
            }
            settings["throttles"] = [*(it for it in throttles if it["name"] != own["name"]), own]
        if self.running_per_tenant:
            settings["max-in-flight-per-key"] = self.running_per_tenant
        return settings


def _require_positive(name: str, value: object) -> None:
    if type(value) is not int or value < 1:
        raise invalid(name, value, "use an integer above 0")
