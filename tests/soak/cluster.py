"""Three nodes with default settings, which advertise names as the Helm chart's pods do."""

import asyncio
import json
import os
import secrets
import subprocess
import time
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

from name_server import NameServer
from network import SUBNET, Machine, create_bridge

CLUSTER_PORT = 5560
NAMES = ["node-a", "node-b", "node-c"]
API_KEY = secrets.token_hex(32)
PATIENCE_S = 120


class SoakError(Exception):
    """The test cannot continue."""


async def wait_until_resolved(problem: Callable[[], Awaitable[str | None]]) -> None:
    deadline = time.monotonic() + PATIENCE_S
    while text := await problem():
        if time.monotonic() > deadline:
            raise SoakError(f"after {PATIENCE_S} s, {text}")
        await asyncio.sleep(1)


class Node:
    def __init__(self, machine: Machine, broker: Path, data: Path, logs: Path) -> None:
        self.machine = machine
        self.id = 0
        self._broker = broker
        self._data = data
        self._log = logs / f"{machine.name}.log"
        self.power_on()

    @property
    def url(self) -> str:
        return f"http://{self.machine.ip}:15672"

    def power_on(self) -> None:
        self.machine.connect()
        self._start()

    def power_off(self) -> None:
        """No peer gets a reset. Unlike in a real power loss, unsynced writes survive."""
        self.machine.disconnect()
        self.kill()

    def kill(self) -> None:
        self._process.kill()
        self._process.wait()

    async def restart(self) -> None:
        self._process.terminate()
        await asyncio.to_thread(self._process.wait, PATIENCE_S)
        self._start()

    async def cli(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        if (code := self._process.poll()) is not None:
            raise SoakError(f"{self.machine.name} has exited with {code}; see {self._log}")
        return await asyncio.to_thread(
            subprocess.run,
            [self._broker, *arguments],
            env={"TANDA_URL": self.url, "TANDA_API_KEY": API_KEY},
            capture_output=True,
            text=True,
            timeout=PATIENCE_S,
        )

    async def view(self) -> Any:
        """The JSON of `tanda cluster status`, or None if the command fails."""
        done = await self.cli("cluster", "status", "--json")
        return None if done.returncode else json.loads(done.stdout)

    def _start(self) -> None:
        name = self.machine.name
        command = [
            *("ip", "netns", "exec", name, str(self._broker), "serve", "--bind=0.0.0.0"),
            f"--data-dir={self._data / name}",
            f"--cluster-listen=0.0.0.0:{CLUSTER_PORT}",
            f"--cluster-advertise={name}:{CLUSTER_PORT}",
            f"--cluster-join={','.join(f'{it}:{CLUSTER_PORT}' for it in NAMES)}",
            f"--cluster-secret-file={self._data / 'secret'}",
            *(["--cluster-init"] if name == NAMES[0] else []),
        ]
        env = {"PATH": os.environ["PATH"], "TANDA_AUTH_BOOTSTRAP_APIKEY": API_KEY}
        with self._log.open("a") as log:
            self._process = subprocess.Popen(command, env=env, stdout=log, stderr=log)


class Cluster:
    def __init__(self, broker: Path, data: Path, logs: Path) -> None:
        own = create_bridge(data)
        machines = [Machine(name, f"{SUBNET}.{n}") for n, name in enumerate(NAMES, 1)]
        self.machines = [*machines, own]
        self.dns = NameServer(own.ip)
        self.update_names()
        (data / "secret").touch(0o600)
        (data / "secret").write_text(secrets.token_hex(32))
        self.nodes = [Node(it, broker, data, logs) for it in machines]
        self.meta_leader = self.nodes[0]

    def update_names(self) -> None:
        self.dns.records = {it.name: it.ip for it in self.machines}

    def others(self, node: Node) -> list[Node]:
        return [it for it in self.nodes if it is not node]

    def drop(self, node: Node, match: str = "") -> None:
        """Drop the matching packets between a node and all other machines."""
        for other in self.machines:
            if other is not node.machine:
                other.drop_from(node.machine, match)
                node.machine.drop_from(other, match)

    def heal(self) -> None:
        for machine in self.machines:
            machine.accept_all()

    async def alert(self) -> str | None:
        """Describe the first node whose health has an alert."""
        for node in self.nodes:
            done = await node.cli("health", "--json")
            if done.returncode or json.loads(done.stdout)["alerts"]:
                return f"{node.machine.name} reports {done.stdout}{done.stderr}"
        return None

    async def settle(self) -> None:
        """Wait until each node leads a group. A restart ends the waiting time of an unfit node."""
        for node in self.nodes:
            await wait_until_resolved(self.alert)
            view = await node.view()
            if view and any(it.get("unfit") for it in view["nodes"] if it["id"] == node.id):
                await node.restart()
        await wait_until_resolved(self._imbalance)

    async def _imbalance(self) -> str | None:
        for node in self.nodes:
            view = await node.view()
            leaders = {
                group["leader"]
                for group in (view["groups"] if view and view["leader"] else [])
                if group["leader"] == group["planned_leader"]
                and sum(it["up"] and it["membership"] == "voter" for it in group["replicas"]) == 3
            }
            if len(leaders) < len(self.nodes):
                return f"not every node leads a complete group: {view}"
            node.id = view["node_id"]
            if node.id == view["leader"]:
                self.meta_leader = node
        return None
