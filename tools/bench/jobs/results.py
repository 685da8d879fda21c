"""The saved values of all runs."""

import json
import statistics
from dataclasses import asdict, dataclass, field
from pathlib import Path

from systems import System
from workload import Metrics

CONCURRENCIES = (1, 10, 100)


@dataclass
class Series:
    """The runs of one system at one concurrency."""

    version: str
    method: str
    runs: list[Metrics] = field(default_factory=list)


class Results:
    def __init__(self, path: Path | None) -> None:
        self._path = path
        saved = json.loads(path.read_text()) if path and path.exists() else {}
        self.series = {name: Series(**it) for name, it in saved.items()}

    def save(self) -> None:
        if self._path:
            self._path.write_text(json.dumps(self.series, default=asdict, indent=1))

    def median(self, system: System, concurrency: int, metric: str) -> float | None:
        series = self.series.get(series_name(system, concurrency))
        return statistics.median(it[metric] for it in series.runs) if series else None

    def of(self, system: System) -> list[Series]:
        names = (series_name(system, it) for it in CONCURRENCIES)
        return [self.series[it] for it in names if it in self.series]


def series_name(system: System, concurrency: int) -> str:
    return f"{system.name} at {concurrency}"
