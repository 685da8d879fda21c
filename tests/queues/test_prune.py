"""What `tanda definitions apply --prune` deletes and spares."""

import re
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest
from tanda import ServerError

from checks import until
from client import Json
from clients import Clients, FullBroker
from cluster import Cluster
from deployment import PRUNE, Deployment, job_queue

ROUTE = "definitions/apply/%2F?prune=true"


@pytest.fixture
def it(start_broker: Callable[..., FullBroker]) -> Deployment:
    return Deployment(start_broker("--shards=2"))


def schedule(queue: str, name: str) -> Json:
    return {"queue": queue, "name": name, "cron": "@yearly"}


def binding(source: str, queue: str, key: str = "") -> Json:
    return {"source": source, "destination": queue, "routing_key": key}


def exchange(name: str, **fields: object) -> Json:
    return {"name": name, "type": "direct", **fields}


def test_only_listed_kinds_of_one_virtual_host_are_deleted(it: Deployment) -> None:
    names = ("old", "tenant-a")
    lists = {
        "queues": [*map(job_queue, ("q", *names)), {"name": "far", "vhost": "other"}],
        "exchanges": [exchange(name) for name in names],
        "bindings": [binding("amq.direct", "q", name) for name in names]
        + [binding("amq.direct", "tenant-a", "unlisted"), binding("old", "old")],
        "tanda_schedules": [schedule("q", name) for name in names]
        + [schedule("tenant-a", "unlisted")],
        "policies": [{"name": n, "pattern": "^$", "definition": {"max-length": 1}} for n in names],
    }
    it.apply({"vhosts": [{"name": "other"}], **lists})
    it.unchanged({"queues": None, "bindings": [], "tanda_schedules": []}, *PRUNE, status=0)
    it.unchanged(it.export("--vhost=/"), *PRUNE, status=0)

    file = {kind: [] for kind in lists} | {"queues": [job_queue("q"), job_queue("new")]}
    assert "--vhost" in it.unchanged(file, "--prune", "--yes", status=2)
    assert "--yes" in it.unchanged(file, *PRUNE, status=2)
    assert "regular expression" in it.unchanged(file, *PRUNE, "--yes", "--keep=(", status=1)
    assert "keeps no object" in it.unchanged(file, *PRUNE, "--dry-run", "--keep=typo", status=4)
    assert "delete schedule" not in it.run(file, *PRUNE, "--dry-run", "--keep=^q/", status=4)
    it.apply(file, *PRUNE, "--yes", "--keep=^tenant-a$")
    assert it.names("queues") == {"q", "new", "tenant-a", "far"}
    assert it.names("exchanges") == it.names("policies") == {"tenant-a"}
    assert it.names("tanda_schedules") == {"tenant-a", "unlisted"}
    assert it.names("bindings", "routing_key") == {"tenant-a", "unlisted"}


def test_a_queue_in_use_is_spared(it: Deployment) -> None:
    used = {"ready", "delayed", "leased", "dead", "scheduled", "consumed", "watched", "final"}
    queues = [job_queue(name, {"max-attempts": 1}) for name in (*used, "idle")]
    it.apply({"queues": queues, "tanda_schedules": [schedule("scheduled", "s")]})
    with Clients(it.broker) as clients:
        for queue in ("ready", "leased", "dead"):
            clients.publish(queue, "job")
        clients.publish("delayed", "job", headers={"x-delay": 3_600_000})
        clients.update("ready", {"batch-header": "upload"})
        clients.publish("ready", "job", headers={"upload": "doc"})
        it.broker.api("POST", "queues/ready/batches/doc/close", {"then": {"queue": "final"}})
        clients.pop("leased")
        clients.fail("dead")
        for queue in ("consumed", "watched.dlq"):
            clients.amqp.basic_consume(queue, print)
        clients.amqp.queue_declare("transient")
        output = it.apply({"queues": [], "tanda_schedules": []}, *PRUNE, "--yes")
        assert output.count("spare queue") == len(used)
        assert '"final": the final job of a batch needs it' in output
        assert it.names("queues") == used
        clients.amqp.queue_declare("transient", passive=True)


def test_what_remaining_objects_need_is_spared(it: Deployment) -> None:
    listed = {
        "queues": [
            job_queue("a", {"dead-letter-queue": "first"}),
            job_queue("b", {"dead-letter-exchange": "dlx", "dead-letter-routing-key": "b"}),
            job_queue("c", {"dead-letter-exchange": "amq.fanout"}),
        ],
        "exchanges": [
            exchange("main", arguments={"alternate-exchange": "alternate"}),
            exchange("temporary", auto_delete=True),
        ],
        "bindings": [binding("main", "bound.dlq")],
    }
    others = {
        "queues": [
            job_queue("first", {"dead-letter-queue": "second"}),
            job_queue("old-source", {"dead-letter-queue": "old"}),
            *map(job_queue, ["second", "routed", "bound", "old"]),
        ],
        "exchanges": [exchange("dlx"), exchange("alternate", auto_delete=True)],
        "bindings": [
            binding("dlx", "routed", "b"),
            binding("dlx", "old"),
            binding("temporary", "a"),
            binding("alternate", "a"),
            binding("amq.fanout", "a"),
        ],
    }
    it.apply({kind: listed[kind] + others[kind] for kind in listed})
    with Clients(it.broker) as clients:
        clients.amaquet.call("pubsub.publish", key="implicit", channel="c", payload={"n": 1})
    queues = it.names("queues")
    it.apply(listed, *PRUNE, "--yes")
    assert "amq.fanout" in it.names("bindings", "source")
    assert queues - it.names("queues") == {"old", "old-source"}
    assert it.names("exchanges") == {"main", "temporary", "dlx", "alternate", "implicit"}


def test_a_renamed_queue_receives_nothing_new(it: Deployment) -> None:
    def file(queue: str, *others: str) -> Json:
        names = (queue, *others)
        return {
            "queues": [*map(job_queue, names), job_queue("q", {"dead-letter-exchange": "dlx"})],
            "exchanges": [exchange("dlx")],
            "bindings": [binding("amq.direct", name, "k") for name in names],
            "tanda_schedules": [schedule(name, "s") for name in names],
        }

    old = file("idle", "busy", "kept", "bound", "scheduled", "target")
    old["bindings"] += [binding("amq.direct", "bound", "own"), binding("dlx", "target")]
    old["tanda_schedules"].append(schedule("scheduled", "own"))
    new = file("new")
    new["bindings"].append(binding("dlx", "new"))
    it.run(old)
    with Clients(it.broker) as clients:
        for queue in ("busy", "bound"):
            clients.publish(queue, "job")
    flags = (*PRUNE, "--keep=^kept$")
    planned = it.run(new, *flags, "--dry-run", status=4)
    for output in (planned, it.apply(new, *flags, "--yes"), it.run(new, *flags)):
        fed = re.findall(r'spare queue "(\w+)".*still receives', output)
        assert sorted(fed) == ["bound", "scheduled", "target"]
    assert "no changes" in output
    assert it.names("queues") == {"new", "q", "busy", "kept", "bound", "scheduled", "target"}
    left = it.export()
    assert {(b["destination"], b["routing_key"]) for b in left["bindings"]} == {
        *[("new", "k"), ("kept", "k"), ("bound", "own")],
        *[("new", ""), ("target", "")],
    }
    schedules = {(s["queue"], s["name"]) for s in left["tanda_schedules"]}
    assert schedules == {("new", "s"), ("kept", "s"), ("scheduled", "own")}


def test_a_confirmation_covers_only_its_deletions(it: Deployment) -> None:
    def confirmation() -> str:
        return it.broker.api("POST", f"{ROUTE}&dry_run=true", {"queues": []})["confirmation"]

    it.apply({"queues": [job_queue("a")]})
    outdated = confirmation()
    it.apply({"queues": [job_queue("b")]})
    for query, status in [("", 409), (f"confirm={outdated}", 409), ("confirm=all&kep=a", 400)]:
        assert it.broker.http("POST", f"{ROUTE}&{query}", {"queues": []})[0] == status
    assert it.names("queues") == {"a", "b"}
    it.broker.api("POST", f"{ROUTE}&confirm={confirmation()}", {"queues": []})
    assert it.names("queues") == set()


def test_a_cluster_keeps_the_messages_that_arrive_after_the_plan(tmp_path: Path) -> None:
    with ExitStack() as stack:
        cluster = Cluster(tmp_path, node=FullBroker)
        stack.callback(cluster.remove)
        cluster.form()
        first, second, third = map(Deployment, cluster.nodes)
        names = [f"q{index}" for index in range(6)]
        first.run({"queues": [job_queue(name) for name in [*names, "idle", "kept"]]})
        clients = stack.enter_context(Clients(third.broker))

        added = [f"new{index}" for index in range(6)]
        file = {"queues": [job_queue(name, {"max-attempts": 9}) for name in [*added, "kept"]]}
        running = stack.enter_context(ThreadPoolExecutor()).submit(
            second.run, file, *PRUNE, "--yes"
        )
        until(lambda: third.broker.http("GET", "queues/new0")[0] == 200, "the plan is complete")
        confirmed = set()
        for name in reversed(names):
            with suppress(ServerError):
                clients.send(name, "job")
                confirmed.add(name)
        running.result()
        assert first.names("queues") == {*confirmed, *added, "kept"}
        assert clients.settings("kept")["max-attempts"] == 9
        third.run(file, *PRUNE, "--dry-run")
