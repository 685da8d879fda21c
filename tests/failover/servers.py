"""One node or three with default settings, and HAProxy with the supplied configuration."""

import http.client
import json
import re
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from suite.broker import API_KEY, ROOT, Broker
from suite.checks import Json, until
from suite.cluster import Cluster, is_healthy, unused_ports

HAPROXY = ROOT / "target/clients/bin/haproxy"
# Only a failing run waits this long.
PATIENCE_S = 120


class Servers:
    def __init__(self, size: int, directory: Path, cleanup: ExitStack) -> None:
        flags = [f"--auth-bootstrap-apikey={API_KEY}"]
        ports = unused_ports()
        if size == 1:
            (directory / "0").mkdir()
            self.nodes = [Broker(directory / "0", flags, {"http": next(ports)})]
            cleanup.callback(self.nodes[0].remove)
            self.nodes[0].wait_until_listening()
        else:
            cluster = Cluster(directory, flags)
            cleanup.callback(cluster.remove)
            cluster.form()
            self.nodes = cluster.nodes
            # As by default, a restarted node gets its queues back.
            self.nodes[0].api("tanda/cluster/rebalancing", "PUT", {"mode": "enabled"})
        self.ports = [it.ports["http"] for it in self.nodes]
        self.proxy_port = next(ports)
        self._start_proxy(directory, cleanup)

    def wait_until_ready(self) -> None:
        for node in self.nodes:
            assert node.process.poll() is None, f"a node has exited with {node.process.returncode}"
        until(lambda: all(map(_is_ready, self.ports)), "all nodes are ready", PATIENCE_S)
        if len(self.nodes) > 1:
            until(lambda: all(map(is_healthy, self.nodes)), "the cluster is healthy", PATIENCE_S)

    def get(self, path: str, node: int = 0) -> Any:
        """Repeats a request while the cluster moves a leader or a queue."""

        def ask() -> list[Any]:
            status, answer = self.nodes[node].request("GET", path)
            assert status == 200 or status >= 500, f"GET {path}: {status} {answer}"
            return [answer] if status == 200 else []

        return until(ask, f"GET {path} succeeds", PATIENCE_S)[0]

    def subscribed_queues(self, node: int) -> set[str]:
        """The queues that have a worker whose connection ends at this node."""
        return {
            it["queue"]["name"]
            for it in self.get("consumers")
            if it["channel_details"]["name"].endswith(f":{self.ports[node]}")
        }

    def led_queues(self, node: int) -> list[str]:
        cluster = self.get("tanda/cluster", node)
        groups = [it["id"] for it in cluster["groups"] if it["leader"] == cluster["node_id"]]
        queues = self.get("tanda/cluster/queues")["queues"]
        return [it["name"] for it in queues if it["group"] in groups and "." not in it["name"]]

    def messages(self, queue: str, query: str = "") -> Iterator[tuple[int, Json]]:
        """The stored jobs, each with its number."""
        cursor = ""
        while True:
            page = self.get(f"tanda/queues/{queue}/messages?limit=1000{query}{cursor}")
            yield from ((json.loads(it["payload"])["count"], it) for it in page["messages"])
            if not page["next_cursor"]:
                return
            cursor = f"&cursor={page['next_cursor']}"

    def _start_proxy(self, directory: Path, cleanup: ExitStack) -> None:
        text = (ROOT / "packaging/haproxy.cfg").read_text()
        text = re.sub(r"(?m)^( +bind )\S+", rf"\g<1>127.0.0.1:{self.proxy_port}", text)
        for number, port in enumerate(self.ports, 1):
            text = text.replace(f"node{number}:15672", f"127.0.0.1:{port}")
        (directory / "haproxy.cfg").write_text(re.sub(r"(?m)^ +server .* node\d:.*\n", "", text))
        with (directory / "haproxy.log").open("w") as log:
            command = [str(HAPROXY), "-db", "-f", "haproxy.cfg"]
            proxy = subprocess.Popen(command, cwd=directory, stdout=log, stderr=log)
        cleanup.callback(proxy.wait)
        cleanup.callback(proxy.kill)
        until(lambda: _is_ready(self.proxy_port), "HAProxy is ready", PATIENCE_S)


def _is_ready(port: int) -> bool:
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE_S)
    try:
        connection.request("GET", "/readyz")
        return connection.getresponse().status == 200
    except OSError:
        return False
    finally:
        connection.close()
