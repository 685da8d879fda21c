"""What runs, what fails, who waits and what has changed, through HTTP, the CLI and the metrics."""

import json
import re
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import pika
import pytest
import requests

from broker import AUTHENTICATION, Broker
from checks import having, until
from client import TIMEOUT_S, Json
from clients import Clients, FullBroker, listed
from cluster import Cluster

Start = Callable[..., Broker]
HOSTILE = '<img src=x onerror=alert(1)>"\x1b[2J'


def events(broker: Broker, query: str) -> list[Json]:
    found = broker.api("GET", f"events?{query}")["events"]
    return [it for it in reversed(found) if it["queue"] and not it["kind"].startswith("finding")]


def scrape(broker: Broker) -> str:
    return requests.get(f"http://127.0.0.1:{broker.ports['http']}/metrics", timeout=TIMEOUT_S).text


def test_a_type_shows_in_every_view(clients: Clients, name: str) -> None:
    broker = clients.broker
    clients.create(name, {"type-header": "kind", "max-attempts": 1})
    for error in ["API answered 503", "API answered 503", "API answered 404"]:
        clients.send(name, "x", {"kind": "invoice"}, key="acme")
        clients.fail(name, error)
    clients.publish(name, "x", headers={"kind": "mail"})
    clients.fail(name, "API answered 503")
    clients.send(name, "x", {"kind": HOSTILE}, key=HOSTILE)
    clients.amqp.basic_qos(prefetch_count=1)
    next(clients.amqp.consume(name))
    clients.send(name, "x", {"kind": "mail"}, key="globex")
    clients.wait_for_depth(f"{name}.dlq", 4)

    types = {it["name"]: it for it in broker.api("GET", f"queues/{name}/times")["types"]}
    assert types["invoice"] == having(delivered=3, failed=3, dead_lettered=3, completed=0)
    assert types["mail"]["run"]["last_hour"] == having(count=1)
    (job,) = broker.api("GET", f"running?queue={name}")["jobs"]
    assert job == having(job_type=HOSTILE, fairness_key=HOSTILE, attempt=1)
    assert job["connection"]
    peeked = broker.api("GET", f"queues/{name}/messages")["messages"]
    assert [it["job_type"] for it in peeked] == [HOSTILE, "mail"]
    groups = broker.api("GET", f"queues/{name}.dlq/dead-letters")["groups"]
    assert {it["error"]: {t["name"]: t["count"] for t in it["types"]} for it in groups} == {
        "API answered 503": {"invoice": 2, "mail": 1},
        "API answered 404": {"invoice": 1},
    }
    for order, first in [("backlog", "globex"), ("failures", "acme")]:
        tenants = broker.api("GET", f"tenants?queue={name}&sort={order}")["tenants"]
        assert tenants[0]["key"] == first

    labels = f'vhost="/",queue="{name}"'
    text = scrape(broker)
    assert f'tanda_queue_wait_seconds_count{{{labels},class="quiet"}} 5\n' in text
    # `histogram_quantile` interpolates up to the highest finite bound.
    bounds = re.findall(f'tanda_queue_wait_seconds_bucket{{{labels},class="quiet",le="(.*)"', text)
    assert [float(it) for it in bounds[-2:]] == [6 * 3600, float("inf")]
    assert f'tanda_job_type_dead_lettered_total{{{labels},type="invoice"}} 3' in text
    for command, shown in [
        ("queue show", "wait of quiet tenants"),
        ("queue dead-letters", "--header kind=TYPE"),
        ("message running", job["id"]),
        ("message running", job["connection"].partition(" -> ")[0]),
        ("tenant list", "globex"),
    ]:
        output = broker.tanda(*command.split(), name)
        assert shown in output
        assert "\x1b" not in output


def test_types_of_a_backlog_on_disk_are_read(start_broker: Start) -> None:
    broker = start_broker()
    with Clients(broker) as clients:
        clients.create("jobs", {"type-header": "kind"})
        for kind in "aab":
            clients.send("jobs", "x" * 100_000, {"kind": kind})
    broker.restart()
    assert broker.api("GET", "queues/jobs/times") == having(since_ms=None, types=[])
    with Clients(broker) as clients:
        for _ in range(3):
            clients.get("jobs", auto_ack=True)

    def completed() -> dict[str, int]:
        return {
            it["name"]: it["completed"] for it in broker.api("GET", "queues/jobs/times")["types"]
        }

    until(lambda: completed() == {"a": 2, "b": 1}, "each type has its jobs")


@pytest.mark.parametrize(
    ("path", "status"),
    [
        ("running?queue=absent", 404),
        ("running?vhost=absent", 404),
        ("running?limit=1001", 400),
        ("tenants?sort=size", 400),
        ("tenants?queue=absent", 404),
        ("events?since=1", 400),
        ("events?age=0", 400),
        ("queues/absent/times", 404),
    ],
)
def test_a_wrong_request_is_refused(broker: Broker, path: str, status: int) -> None:
    assert broker.http("GET", path)[0] == status


def test_events_and_audit_lines_have_both_values_and_no_script(clients: Clients, name: str) -> None:
    broker = clients.broker
    clients.create(name, {"max-attempts": 3})
    script = "function on_enqueue(msg) return {} end -- private"
    clients.update(name, {"max-attempts": 5, "on-enqueue": script})
    clients.update(name, {"max-attempts": 5})
    broker.tanda("queue", "pause", name, "--tenant=acme")
    broker.tanda("queue", "limit", name, "2", "--tenant=acme")
    broker.tanda("queue", "purge", name, "--yes")
    clients.amqp.queue_purge(name)
    until(lambda: len(events(broker, f"queue={name}")) == 5, "all events are recorded")
    settings, pause, limit, *purges = events(broker, f"queue={name}")
    assert settings["changes"] == [
        {"name": "max-attempts", "before": "3", "after": "5"},
        {"name": "on-enqueue", "before": None, "after": "(hidden)"},
    ]
    assert pause == having(kind="pause", fairness_key="acme")
    assert limit["changes"] == [{"name": "limit", "before": None, "after": "2"}]
    assert [it["kind"] for it in purges] == ["purge", "purge"]
    assert "max-attempts: 3 -> 5" in broker.tanda("events", name, "--since=1h")
    log = broker.directory / "log"
    until(lambda: "max-attempts: 3 -> 5" in log.read_text(), "the audit line has the values")
    assert "private" not in log.read_text()

    for ttl in (1000, 2000):
        policy = {"pattern": f"^{name}$", "definition": {"message-ttl": ttl}}
        clients.http("PUT", f"policies/%2F/{name}", policy)
    last = next(it for it in broker.api("GET", "events")["events"] if it["kind"] == "policy")
    assert last["changes"] == [{"name": "message-ttl", "before": "1000", "after": "2000"}]


@pytest.mark.parametrize("protocol", ["http", "fila", "amqp", "firemq", "amaquet"])
def test_a_deleted_queue_leaves_an_event_and_an_audit_line(
    clients: Clients, name: str, protocol: str
) -> None:
    broker = clients.broker
    clients.create(name, {})
    if protocol == "http":
        clients.http("DELETE", f"queues/%2F/{name}")
    elif protocol == "amqp":
        clients.amqp.queue_delete(name)
    elif protocol == "amaquet":
        clients.amaquet.call("queue.delete", queue=name)
    elif protocol == "firemq":
        clients.fire.ask("delete_queue", name=name)
    else:
        clients.fila.admin.delete_queue(name)
    until(lambda: events(broker, f"queue={name}"), "the deletion is recorded")
    assert events(broker, f"queue={name}") == [having(kind="deletion")]
    line = re.compile(f"audit: DeleteQueue .*{re.escape(name)}")
    until(lambda: line.search((broker.directory / "log").read_text()), "the log has the line")


def test_overrides_and_paused_schedules_are_events(start_broker: Start) -> None:
    broker = start_broker()
    broker.tanda("queue", "create", "calls", "--throttle=api=10/1s;key=fairness-key")
    broker.tanda("schedule", "set", "calls", "nightly", "--cron=@yearly", "job")
    broker.tanda("throttle", "limit", "api", "--tenant=acme", "1/1h")
    for verb in ("pause", "resume"):
        broker.tanda("schedule", verb, "calls", "nightly")
    resume, pause, override = broker.api("GET", "events")["events"][:3]
    assert override == having(
        kind="override",
        summary='overrode the limits of the throttle "api" for "acme"',
        changes=[{"name": "limits", "before": None, "after": "1/1h"}],
    )
    assert pause == having(kind="schedule_pause", summary='paused the schedule "nightly"')
    assert resume == having(kind="schedule_resume", queue="calls")


def test_applied_definitions_are_events(start_broker: Start) -> None:
    broker = start_broker()
    for ttl in (1000, 2000):
        queue = {"name": "jobs", "vhost": "/", "durable": True, "arguments": {"x-message-ttl": ttl}}
        broker.api("POST", "definitions/apply?confirm=all", {"queues": [queue]})
    (event,) = events(broker, "queue=jobs")
    assert event["changes"] == [having(before="1000", after="2000")]


def test_a_restricted_key_learns_nothing_of_other_queues(start_broker: Start) -> None:
    broker = start_broker(AUTHENTICATION)
    for queue in ("mine", "secret"):
        broker.api("POST", f"queues/{queue}/settings", {"queue-type": "classic"})
        message = {"fairness_key": f"{queue}-tenant"}
        broker.api("PUT", f"queues/{queue}/schedules/s", {"cron": "@yearly", "message": message})
        broker.api("POST", f"queues/{queue}/schedules/s/run")
        broker.api("PATCH", f"queues/{queue}/settings", {"dead-letter-queue": "secret.dead"})
    key = broker.create_api_key("admin:mine")["key"]

    def read(path: str) -> requests.Response:
        url = f"http://127.0.0.1:{broker.ports['http']}/api/tanda/{path}"
        return requests.get(url, headers={"Authorization": f"Bearer {key}"}, timeout=TIMEOUT_S)

    for path in ("tenants", "events", "running", "events?queue=secret"):
        assert read(path).ok
        assert "secret" not in read(path).text
    assert [it["key"] for it in read("tenants").json()["tenants"]] == ["mine-tenant"]
    assert "secret.dead" in json.dumps(events(broker, "queue=mine"))
    assert read("events").json()["events"] == [having(queue="mine", kind="settings")]
    for queue in ("secret", "absent"):
        for path in ("tenants?queue={}", "running?queue={}", "queues/{}/times"):
            assert read(path.format(queue)).status_code == 403


def test_status_and_events_report_late_acknowledgements(start_broker: Start) -> None:
    broker = start_broker("--attention-threshold=200ms")
    with Clients(broker) as clients:
        clients.create("jobs", {"fairness": "time", "fairness-key": "t", "queue-type": "classic"})
        channel = clients.amqp.connection.channel()
        for number in range(200):
            properties = pika.BasicProperties(headers={"t": "ab"[number % 2]})
            channel.basic_publish("", "jobs", "x", properties)
        clients.wait_for_depth("jobs", 200)
        channel.basic_qos(prefetch_count=20)
        for method, _, _ in channel.consume("jobs"):
            if method.delivery_tag % 20 == 0:
                time.sleep(0.03)  # The jobs' run time.
                channel.basic_ack(method.delivery_tag, multiple=True)
            if method.delivery_tag == 200:
                break
        assert "acknowledges jobs in groups" in listed(broker, "late_acknowledgements")["cause"]

    def kinds() -> list[str]:
        found = broker.api("GET", "events?queue=jobs")["events"]
        return [it["kind"] for it in found if "late_acknowledgements" in it["summary"]]

    until(lambda: kinds() == ["finding_end", "finding_start"], "the finding has ended")


def test_every_node_of_a_cluster_gives_the_same_answers(tmp_path: Path) -> None:
    with ExitStack() as stack:
        cluster = Cluster(tmp_path, node=FullBroker)
        stack.callback(cluster.remove)
        cluster.form()
        first = cluster.nodes[0]
        until(lambda: first.http("POST", "queues/jobs/settings", {})[0] in (201, 409), "it exists")
        with Clients(cluster.nodes[1]) as clients:
            clients.update("jobs", {"type-header": "kind", "visibility-timeout": 600_000})
            for tenant in ("acme", "acme", "globex"):
                clients.send("jobs", "x", {"kind": "mail"}, key=tenant)
            held = clients.pop("jobs")
            for node in cluster.nodes:
                assert [it["id"] for it in node.api("GET", "running")["jobs"]] == [held["id"]]
                assert node.api("GET", "queues/jobs/times")["type_header"] == "kind"
                assert len(node.api("GET", "tenants")["tenants"]) == 2
                assert [it["kind"] for it in events(node, "queue=jobs")] == ["settings"]
        leader = cluster.leader("jobs")
        leader.kill()
        other = next(it for it in cluster.nodes if it is not leader)

        def has_new_leader() -> bool:
            answer = other.http("GET", "events")[1]
            kinds = [it["kind"] for it in answer.get("events", [])]
            return "leader" in kinds and len(answer["missing_nodes"]) == 1

        until(has_new_leader, "the events show the failover and the missing node")
