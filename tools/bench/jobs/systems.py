"""The compared systems: a client library with its server."""

import json
import os
import re
import sys
from dataclasses import dataclass
from importlib import metadata
from pathlib import Path

from cluster import TandaCluster
from servers import INSTALLED, Postgres, Redis, Server, Tanda

HERE = Path(__file__).resolve().parent
PROGRAMS = {
    "TypeScript": ["node", str(INSTALLED / "client.mjs")],
    "Go": [str(INSTALLED / "go-client")],
    "Rust": [os.environ.get("RUST_CLIENT", "tanda-bench-jobs")],
    "Python": [sys.executable, str(HERE / "python/client.py")],
}


@dataclass(frozen=True)
class System:
    language: str
    # The first argument of the language's program.
    library: str
    title: str
    server: Server | TandaCluster

    @property
    def name(self) -> str:
        suffix = f"-{self.server.appendfsync}" if isinstance(self.server, Redis) else ""
        if self.server == Tanda(syncs=False):
            suffix = "-fast"
        if isinstance(self.server, TandaCluster):
            suffix = "-cluster-leader" if self.server.names_leader else "-cluster-forwarded"
        return f"{self.language.lower()}/{self.library}{suffix}"

    @property
    def is_peer(self) -> bool:
        return not isinstance(self.server, Tanda | TandaCluster)

    def peers(self) -> list[System]:
        language = "Go" if self.language == "Rust" else self.language
        return [it for it in SYSTEMS if it.is_peer and it.language == language]

    def version(self) -> str:
        if not self.is_peer:
            return self.server.version()
        if self.language == "Python":
            library = metadata.version(self.library)
        elif self.language == "Go":
            library = re.findall(rf"/{self.library} v(\S+)", (HERE / "go/go.mod").read_text())[0]
        else:
            package = json.loads((HERE / "typescript/package.json").read_text())
            library = package["dependencies"][self.library]
        return f"{library}, {self.server.version()}"


def on_redis(language: str, title: str, *unfinished: str) -> list[System]:
    return [
        System(language, title.lower(), f"{title}, `{sync}`", Redis(sync, unfinished))
        for sync in ("always", "everysec")
    ]


def on_tanda(language: str, library: str = "tanda", title: str = "Tanda") -> list[System]:
    return [
        System(language, library, title, Tanda(syncs=True)),
        System(language, library, f"{title}, `fast`", Tanda(syncs=False)),
    ]


SYSTEMS = [
    *on_tanda("TypeScript"),
    *on_redis("TypeScript", "BullMQ", "LLEN bull:jobs:wait", "LLEN bull:jobs:active"),
    *on_tanda("Rust"),
    *on_tanda("Go"),
    System("Go", "river", "River", Postgres()),
    *on_redis("Go", "asynq", "LLEN asynq:{default}:pending", "LLEN asynq:{default}:active"),
    *on_tanda("Python", "tanda-threads", "Tanda, threads"),
    *on_tanda("Python", "tanda-asyncio", "Tanda, asyncio"),
    *on_redis("Python", "Dramatiq", "HLEN dramatiq:default.msgs"),
    *on_redis("Python", "Celery", "LLEN celery", "HLEN unacked"),
]

ON_THREE_NODES = [
    System(it.language, it.library, f"{it.title}, {route}", TandaCluster(names_leader))
    for it in SYSTEMS
    if it.server == Tanda(syncs=True)
    for route, names_leader in (("forwarded", False), ("at the leader", True))
]
