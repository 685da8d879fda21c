"""Runs `tanda definitions apply`."""

import json
import re
from dataclasses import dataclass

import requests

from broker import Broker
from client import TIMEOUT_S, Json

PRUNE = ("--vhost=/", "--prune")


def job_queue(name: str, settings: Json | None = None) -> Json:
    return {"name": name, "type": "fila", "settings": settings or {}}


@dataclass
class Deployment:
    broker: Broker

    def run(self, file: Json, *flags: str, status: int = 0, verb: str = "apply") -> str:
        (self.broker.directory / "file.json").write_text(json.dumps(file))
        return self.broker.tanda("definitions", verb, "file.json", *flags, status=status)

    def apply(self, file: Json, *flags: str) -> str:
        """Also checks that neither the file nor an export differs from the broker afterwards."""
        output = self.run(file, *flags)
        self.run(file, *flags, "--dry-run")
        self.run(self.export(), "--dry-run")
        return output

    def unchanged(self, file: Json, *flags: str, status: int, verb: str = "apply") -> str:
        before = self.export()
        output = self.run(file, *flags, status=status, verb=verb)
        assert self.export() == before
        return output

    def export(self, *flags: str) -> Json:
        return json.loads(self.broker.tanda("definitions", "export", *flags))

    def commits(self) -> int:
        url = f"http://127.0.0.1:{self.broker.ports['http']}/metrics"
        text = requests.get(url, timeout=TIMEOUT_S).text
        return sum(map(int, re.findall(r"\ntanda_commit_duration_seconds_count\S* (\d+)", text)))

    def names(self, kind: str, field: str = "name") -> set[str]:
        return {it[field] for it in self.export().get(kind, [])}
