"""Three nodes of Tanda, whose clients begin at a node that does not lead their queue."""

import json
import secrets
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from functools import partial
from http import HTTPStatus
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

from tanda import TandaError
from tanda.management import Management

from processes import Process, cpu_seconds, running, when_ready
from servers import HOST, QUEUE_SETTINGS, Endpoint, Tanda, free_ports, version_of

NODES = 3


@dataclass(frozen=True)
class TandaCluster:
    # Whether the clients' URL has the queue's leader, so that they follow the hint to it.
    names_leader: bool
    syncs = True

    def version(self) -> str:
        return version_of(Tanda.program)

    @contextmanager
    def start(self, directory: Path) -> Iterator[Endpoint]:
        addresses = [f"{HOST}:{port}" for port in free_ports(3 * NODES)]
        fila, http, peers = (addresses[it::3] for it in range(3))
        secret = directory / "secret"
        secret.touch(0o600)
        secret.write_text(secrets.token_hex(32))
        with ExitStack() as stack:
            nodes: list[Process] = []
            for index in range(NODES):
                command = [Tanda.program, "serve", f"--data-dir=data-{index}", "--log-level=error"]
                command += [f"--fila={fila[index]}", f"--http={http[index]}"]
                command += ["--no-amqp", "--no-firemq", "--no-amaquet"]
                command += [f"--cluster-listen={peers[index]}", "--cluster-secret-file=secret"]
                command += [f"--cluster-join={peers[0]}" if index else "--cluster-init"]
                node = running(command, cwd=directory, env={}, stdout=subprocess.DEVNULL)
                nodes.append(stack.enter_context(node))
            leader = create_queue(nodes[0], http)
            hosts = [it for it in http if it != leader] + [leader] * self.names_leader
            yield Endpoint(
                fila[0],
                unfinished=lambda: int(request(leader, "queues/%2F/jobs")["messages"]),
                env={"TANDA_URL": f"http://{','.join(hosts)}"},
                cpu_seconds=lambda: sum(map(cpu_seconds, nodes)),
            )


def create_queue(node: Process, hosts: list[str]) -> str:
    """Creates the queue in a cluster with all its replicas, and returns its leader's host."""

    def check_formed(host: str) -> None:
        groups = request(host, "tanda/cluster")["groups"]
        voters = [[it for it in g["replicas"] if it["membership"] == "voter"] for g in groups]
        if len(groups) < NODES or any(len(it) < NODES for it in voters):
            raise ConnectionError(f"the cluster has not formed: {groups}")

    for host in hosts:
        when_ready(node, partial(check_formed, host), ConnectionError)
    # The leader must not change during the run.
    request(hosts[0], "tanda/cluster/rebalancing", "PUT", {"mode": "disabled"})
    management = Management(f"http://{hosts[0]}")
    settings = QUEUE_SETTINGS | {"durability": "committed"}
    when_ready(node, lambda: management.ensure_queue("jobs", settings), TandaError)
    placed = request(hosts[0], "tanda/cluster/queues")["queues"]
    group = next(it["group"] for it in placed if it["name"] == "jobs")
    groups = request(hosts[0], "tanda/cluster")["groups"]
    leader = next(it["leader"] for it in groups if it["id"] == group)
    return next(it for it in hosts if request(it, "tanda/cluster")["node_id"] == leader)


def request(host: str, path: str, method: str = "GET", body: object = None) -> Any:
    with closing(HTTPConnection(host)) as api:
        text = None if body is None else json.dumps(body)
        api.request(method, f"/api/{path}", text, {"Content-Type": "application/json"})
        response = api.getresponse()
        answer = response.read()
    if response.status >= HTTPStatus.BAD_REQUEST:
        raise ConnectionError(f"{method} {path} at {host}: {response.status} {answer!r}")
    return json.loads(answer or "null")
