"""The brokers of a measurement, and how a client reaches them."""

import ssl
from collections.abc import Iterable
from contextlib import ExitStack
from functools import partial
from http.client import HTTPConnection, HTTPSConnection
from itertools import batched
from pathlib import Path
from tempfile import TemporaryDirectory

from suite.broker import API_KEY, ROOT, Broker
from suite.certificates import Certificates
from suite.checks import TIMEOUT_S
from suite.cluster import Cluster
from suite.driver import Driver
from suite.jobs import Jobs


class Deployment:
    """One broker with its defaults, or three nodes with TLS and an API key."""

    def __init__(self, stack: ExitStack, is_cluster: bool) -> None:
        directory = Path(stack.enter_context(TemporaryDirectory(dir=ROOT / "target")))
        if is_cluster:
            pem = Certificates(directory)
            tls = [f"--tls-certificate={pem.server_cert}", f"--tls-key={pem.server_key}"]
            cluster = Cluster(directory, [*tls, f"--auth-bootstrap-apikey={API_KEY}"])
            stack.callback(cluster.remove)
            cluster.form()
            self.nodes = cluster.nodes
        else:
            self.nodes = [Broker(directory, [])]
            stack.callback(self.nodes[0].remove)
            self.nodes[0].wait_until_listening()
        # Clients use a node that has joined, so that it has requests to forward.
        self.node = self.nodes[-1]
        self.api_key = API_KEY if is_cluster else None
        self.tls = {"ca": pem.ca} if is_cluster else None
        self.context = ssl.create_default_context(cafile=pem.ca) if is_cluster else None
        self.ports = {it: self.node.ports[it + "-tls" * is_cluster] for it in ("http", "fila")}
        self.url = f"{'https' if is_cluster else 'http'}://127.0.0.1:{self.ports['http']}"
        self.helper = self.jobs(driver := Driver("go"), "template")
        stack.callback(driver.stop)
        self.helper.send("job")
        self._template = self.node.api("definitions")["queues"][0]
        self.filled = 0  # The size to which a fixture has grown.

    def connection(self) -> HTTPConnection:
        kind = partial(HTTPSConnection, context=self.context) if self.context else HTTPConnection
        return kind("127.0.0.1", self.ports["http"], timeout=TIMEOUT_S)

    def jobs(self, driver: Driver, queue: str) -> Jobs:
        jobs = Jobs(driver, self.url, api_key=self.api_key, tls=self.tls)
        jobs.define("job", queue, returns=True)
        return jobs

    def add_queues(self, names: Iterable[str]) -> None:
        """Creates queues with the settings that an SDK gives them."""
        for part in batched(names, 500, strict=False):
            queues = [self._template | {"name": it} for it in part]
            self.node.api("definitions", "POST", {"queues": queues})
