"""A cluster of three broker processes."""

import random
import signal
import socket
from collections.abc import Iterator, Sequence
from functools import partial
from pathlib import Path

from .broker import Broker
from .checks import TIMEOUT_S, until
from .proxy import Proxy


def unused_ports() -> Iterator[int]:
    """Ports below the ephemeral range, so that no connection takes one while its node restarts."""
    for port in random.sample(range(16_000, 32_000), 1_000):
        with socket.socket() as probe:
            try:
                probe.bind(("127.0.0.1", port))
            except OSError:
                continue
        yield port


class Cluster:
    """With `is_proxied`, each node advertises a proxy in front of its HTTP listener."""

    def __init__(self, directory: Path, flags: Sequence[str], is_proxied: bool = False) -> None:
        secret = directory / "secret"
        secret.touch(0o600)
        secret.write_text("the-cluster-secret-of-the-conformance-suite")
        ports = unused_ports()
        peers = [f"127.0.0.1:{next(ports)}" for _ in range(3)]
        self.nodes: list[Broker] = []
        self.ids: dict[Broker, str] = {}
        self.proxies: list[Proxy] = []
        for index, peer in enumerate(peers):
            home = directory / str(index)
            home.mkdir()
            role = "--cluster-init" if index == 0 else f"--cluster-join={peers[0]}"
            own = [f"--cluster-listen={peer}", f"--cluster-secret-file={secret}", role]
            fixed = {name: next(ports) for name in ("fila", "fila-tls", "http")}
            if is_proxied:
                self.proxies.append(Proxy(partial(fixed.__getitem__, "http")))
                own.append(f"--advertised-http-addr=127.0.0.1:{self.proxies[-1].port}")
            self.nodes.append(Broker(home, [*flags, *own], fixed))

    def form(self) -> None:
        for node in self.nodes:
            node.wait_until_listening()
        self.repair()
        self.ids = {node: str(node.api("tanda/cluster")["node_id"]) for node in self.nodes}
        self.nodes[0].api("tanda/cluster/rebalancing", "PUT", {"mode": "disabled"})

    def repair(self) -> None:
        """Restarts killed nodes, resumes stopped ones, and waits until one failure is tolerable."""
        for node in self.nodes:
            if node.process.poll() is None:
                node.process.send_signal(signal.SIGCONT)
            else:
                node.restart()
        until(lambda: all(map(is_healthy, self.nodes)), "the cluster is healthy", 3 * TIMEOUT_S)

    def spread_leaders(self) -> None:
        """Lets each node lead a group, since `place` gives any other node a queue's whole group."""

        def is_spread() -> bool:
            groups = self.nodes[0].api("tanda/cluster")["groups"]
            return {str(it["leader"]) for it in groups} >= set(self.ids.values())

        if not is_spread():
            self.nodes[0].api("tanda/cluster/rebalancing", "PUT", {"mode": "enabled"})
            until(is_spread, "each node leads a group", 3 * TIMEOUT_S)
            self.nodes[0].api("tanda/cluster/rebalancing", "PUT", {"mode": "disabled"})

    def others(self, node: Broker) -> list[Broker]:
        return [other for other in self.nodes if other is not node]

    def leader(self, queue: str) -> Broker | None:
        """The queue's leader, if all running nodes agree on it."""
        running = [node for node in self.nodes if node.process.poll() is None]
        views = {leader_id(node, queue) for node in running}
        return next((node for node in running if views == {self.ids[node]}), None)

    def place(self, queue: str, node: Broker) -> None:
        def is_placed() -> bool:
            if self.leader(queue) is node:
                return True
            # The cluster refuses a move while another change is in progress.
            node.request("PUT", f"tanda/cluster/queues/%2F/{queue}/leader/{self.ids[node]}")
            return False

        until(is_placed, f"node {self.ids[node]} leads {queue}")

    def remove(self) -> None:
        for node in self.nodes:
            node.remove()
        for proxy in self.proxies:
            proxy.close()


def is_healthy(node: Broker) -> bool:
    code, status = node.request("GET", "tanda/cluster")
    if code != 200 or status["state"] != "current" or len(status["groups"]) < 3:
        return False
    return all(
        group["leader"] and sum(it["membership"] == "voter" and it["up"] for it in group["replicas"]) == 3
        for group in status["groups"]
    )


def leader_id(node: Broker, queue: str) -> str | None:
    code, answer = node.request("GET", "tanda/cluster/queues")
    placed = [it for it in answer["queues"] if it["name"] == queue] if code == 200 else []
    if not placed or placed[0].get("moving_to"):
        return None
    groups = node.api("tanda/cluster")["groups"]
    return next((str(it["leader"]) for it in groups if it["id"] == placed[0]["group"]), None)
