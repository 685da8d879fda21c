"""The attention list, `tanda status`, and the state in the list of queues."""

import asyncio
import json
import shlex
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pika
import pytest
import requests
from tanda import fila

from broker import ADMIN_KEY, AUTHENTICATION, BINARY, ENVIRONMENT, Broker
from checks import HOUR_MS, between, having, now_ms, until
from client import TIMEOUT_S, Json
from clients import Clients, listed
from cluster import Cluster
from workloads import FAULTY, HEALTHY, Workloads

THRESHOLD_MS = 200
THRESHOLD = f"--attention-threshold={THRESHOLD_MS}ms"
Start = Callable[..., Broker]


@pytest.fixture
def clients(start_broker: Start) -> Iterator[Clients]:
    with Clients(start_broker(THRESHOLD, "--shards=2")) as connected:
        yield connected


def wait_until_ok(broker: Broker) -> None:
    until(lambda: broker.api("GET", "attention")["status"] == "ok", "nothing needs attention")


def tanda(broker: Broker, *arguments: str) -> tuple[int, str]:
    command = [str(BINARY), f"--http=127.0.0.1:{broker.ports['http']}", *arguments]
    ran = subprocess.run(command, env=ENVIRONMENT, capture_output=True, text=True, check=False)
    return ran.returncode, ran.stdout


def call(broker: Broker, method: str, path: str, body: object = None, key: str = "") -> Json:
    url = f"http://127.0.0.1:{broker.ports['http']}/api/{path}"
    headers = {"Authorization": f"Bearer {key}"} if key else {}
    response = requests.request(method, url, json=body, headers=headers, timeout=TIMEOUT_S)
    response.raise_for_status()
    return response.json() if response.content else {}


def abandon(broker: Broker, queue: str, vhost: str = "%2F", key: str = "") -> None:
    """Creates a queue with a message and no consumer."""
    call(broker, "PUT", f"queues/{vhost}/{queue}", {"durable": True}, key)
    message = {"routing_key": queue, "payload": "x", "payload_encoding": "string"}
    path = f"exchanges/{vhost}/amq.default/publish"
    call(broker, "POST", path, {**message, "properties": {"delivery_mode": 2}}, key)


@pytest.mark.parametrize("subject", [{}, {"fairness_key": "acme"}])
def test_a_forgotten_pause(clients: Clients, subject: Json) -> None:
    clients.create("jobs", {})
    started = now_ms()
    clients.http("PUT", "queues/%2F/jobs/pause", subject)
    during_the_request = between(started - 1000, now_ms() + 1000)
    clients.send("jobs", "x", key="acme")
    clients.amqp.basic_consume("jobs", print, auto_ack=True)
    item = listed(clients.broker, "paused")
    assert item == having(queue="jobs", state="stuck", since_ms=during_the_request)
    assert item["subject"] == {**subject, "pause": having(ends_at_ms=None)}
    assert tanda(clients.broker, *item["advice"].split("`")[1].split()[1:])[0] == 0
    wait_until_ok(clients.broker)


def test_the_delayed_jobs_of_a_paused_key_hide_no_other_keys_backlog(clients: Clients) -> None:
    clients.create("jobs", {})
    pause = {"fairness_key": "acme", "duration_ms": HOUR_MS}
    clients.http("PUT", "queues/%2F/jobs/pause", pause)
    for _ in range(3):
        clients.publish("jobs", "x", headers={"x-fairness-key": "acme", "x-delay": HOUR_MS})
    clients.send("jobs", "x", key="globex")
    assert listed(clients.broker, "no_consumer")["queue"] == "jobs"


def test_a_poison_message_while_other_groups_advance(clients: Clients) -> None:
    backoff = {"retry-backoff": "fixed", "retry-initial-ms": HOUR_MS, "retry-max-ms": HOUR_MS}
    clients.create("jobs", {"ordering-key": "account", **backoff})
    for _ in range(3):
        clients.send("jobs", "x", {"account": "a"}, "acme")
    head = clients.fail("jobs")["id"]
    clients.amqp.basic_consume("jobs", print, auto_ack=True)
    item = listed(
        clients.broker, "poison_message", lambda: clients.send("jobs", "x", {"account": "b"})
    )
    assert item == having(state="stuck", subject={"message_id": head})
    assert having(message_id=head) in clients.broker.api("GET", "queues/jobs/explain")["findings"]
    controls = clients.broker.api("GET", "queues/jobs/controls?fairness_key=acme")
    assert having(key="acme", waiting=3) in controls["fairness_keys"]
    clients.broker.api("DELETE", f"queues/jobs/messages/{head}")
    wait_until_ok(clients.broker)


@pytest.mark.parametrize(("prefetch", "is_alone"), [(1, True), (0, True), (1, False)])
def test_a_consumer_that_never_acks(clients: Clients, prefetch: int, is_alone: bool) -> None:
    broker, properties = clients.broker, {"connection_name": "Billing worker"}
    clients.amqp.queue_declare("jobs", durable=True)
    clients.publish("jobs", "x")
    address = pika.ConnectionParameters("127.0.0.1", broker.ports["amqp"])
    address.client_properties = properties
    with pika.BlockingConnection(address) as connection:
        channel = connection.channel()
        channel.basic_qos(prefetch_count=prefetch)
        channel.basic_consume("jobs", print, consumer_tag="hung")
        clients.wait_for_depth("jobs", 0)
        if not is_alone:
            clients.amqp.basic_consume("jobs", print, auto_ack=True)
        item = listed(broker, "consumer_not_acking", lambda: clients.publish("jobs", "x"))

        def state() -> str:
            return listed(broker, item["code"], lambda: clients.publish("jobs", "x"))["state"]

        until(lambda: state() == ("stuck" if is_alone else "slow"), "flowing work is not stuck")
        (found,) = until(lambda: clients.http("GET", "connections?name=billing"), "it is listed")
        named = having(consumer="hung", connection=found["name"], client_name="Billing worker")
        until(lambda: listed(broker, item["code"])["subject"] == named, "the consumer is named")
        (consumer,) = broker.api("GET", "vhosts/%2F/queues/jobs/consumers?tag=hung")["consumers"]
        assert consumer["channel_details"]["client_name"] == "Billing worker"


def test_fuller_groups_do_not_hide_a_poison_message(clients: Clients) -> None:
    backoff = {"retry-backoff": "fixed", "retry-initial-ms": HOUR_MS, "retry-max-ms": HOUR_MS}
    clients.create("jobs", {"ordering-key": "account", **backoff})
    for account in "aa" + "bcde" * 3:
        clients.send("jobs", "x", {"account": account})
    head = clients.fail("jobs")["id"]
    assert listed(clients.broker, "poison_message")["subject"] == {"message_id": head}


@pytest.mark.parametrize("eta", ["2020-01-01T00:00:00.123456+02:00", "2020-01-01T00:00:00", "1"])
def test_a_past_eta_does_not_excuse_a_consumer(clients: Clients, eta: str) -> None:
    clients.create("celery", {})
    clients.amqp.basic_consume("celery", print)
    clients.publish("celery", "x", headers={"eta": eta})
    assert listed(clients.broker, "consumer_not_acking")["queue"] == "celery"


def test_a_queue_that_had_a_consumer_is_no_delay_queue(clients: Clients) -> None:
    forward = {"x-message-ttl": HOUR_MS, "x-dead-letter-exchange": "amq.fanout"}
    clients.amqp.queue_declare("jobs", arguments=forward)
    clients.publish("jobs", "x")
    worker = clients.amqp.connection.channel()
    worker.basic_consume("jobs", print)
    listed(clients.broker, "consumer_not_acking")
    worker.close()
    assert listed(clients.broker, "no_consumer")["queue"] == "jobs"


def test_needs_consumer_overrides_the_guess_also_after_a_restart(start_broker: Start) -> None:
    broker = start_broker(THRESHOLD)
    with Clients(broker) as clients:
        forward = {"message-ttl": HOUR_MS, "dead-letter-exchange": "amq.fanout"}
        clients.create("jobs", {"needs-consumer": True, **forward})
        clients.publish("jobs", "x")
    broker.restart()
    assert listed(broker, "no_consumer")["queue"] == "jobs"
    abandon(broker, "nightly")
    until(lambda: broker.api("GET", "attention")["counts"]["stuck"] == 2, "both are listed")
    assert tanda(broker, "queue", "update", "jobs", "--needs-consumer=false")[0] == 0
    policy = {"pattern": "^nightly$", "definition": {"needs-consumer": False}}
    call(broker, "PUT", "policies/%2F/batches", policy)
    wait_until_ok(broker)


def test_a_consumer_that_receives_nothing(clients: Clients) -> None:
    clients.amqp.basic_qos(prefetch_count=1, global_qos=True)
    for queue in ("first", "starved"):
        clients.amqp.queue_declare(queue)
        clients.publish(queue, "x")
        clients.amqp.basic_consume(queue, print)
        clients.wait_for_depth("first", 0)
    assert listed(clients.broker, "not_delivering") == having(queue="starved", state="stuck")


@pytest.mark.parametrize("count", [1500, 5000])
def test_the_leases_of_a_tenant_are_no_backlog(clients: Clients, count: int) -> None:
    clients.amqp.queue_declare("jobs", arguments={"x-fairness-key": "tenant"})
    channel = clients.amqp.connection.channel()
    for tenant in "ab" * count:
        channel.basic_publish("", "jobs", "", pika.BasicProperties(headers={"tenant": tenant}))
    deliveries = channel.consume("jobs")
    for _ in range(2 * count):
        next(deliveries)
    keys = clients.broker.api("GET", "queues/jobs/controls")["fairness_keys"]
    assert keys == [having(key=it, in_flight=count, waiting=0) for it in "ab"]


def test_a_long_backoff_does_not_end_a_period_of_failures(clients: Clients) -> None:
    def fail_another() -> None:
        clients.send("jobs", "x")
        clients.fail("jobs")

    backoff = {"retry-backoff": "fixed", "retry-initial-ms": HOUR_MS, "retry-max-ms": HOUR_MS}
    clients.create("jobs", backoff)
    listed(clients.broker, "retrying", fail_another)
    end = now_ms() + 4 * THRESHOLD_MS
    until(lambda: clients.broker.api("GET", "attention")["sampled_at_ms"] > end, "time has passed")
    assert clients.broker.api("GET", "attention")["items"] == [having(code="retrying")]


def test_a_slow_tenant(clients: Clients) -> None:
    clients.create("jobs", {})
    for key in ["slow", "fast"] * 10:
        clients.send("jobs", key, key=key)
    clients.amqp.basic_qos(prefetch_count=4)
    clients.amqp.basic_consume(
        "jobs", lambda channel, it, _, body: body == b"fast" and channel.basic_ack(it.delivery_tag)
    )
    item = listed(clients.broker, "slow_tenant", clients.amqp.connection.process_data_events)
    assert item["subject"] == {"fairness_key": "slow"}
    stats = clients.broker.api("GET", "vhosts/%2F/queues/jobs/stats?fairness_key=fast&top=5")
    assert stats["fairness_keys"] == [having(key="fast")]


def test_a_requeue_loop(clients: Clients) -> None:
    clients.amqp.queue_declare("jobs", durable=True)
    clients.publish("jobs", "x")
    clients.amqp.basic_consume("jobs", lambda channel, it, *_: channel.basic_nack(it.delivery_tag))
    item = listed(clients.broker, "retrying", clients.amqp.connection.process_data_events)
    assert item["state"] == "failing"


def test_a_growing_backlog(clients: Clients) -> None:
    def publish_more_than_is_consumed() -> None:
        clients.fila.producer.send_batch([fila.Message("jobs", "x")] * 50)
        clients.get("jobs", auto_ack=True)

    clients.amqp.queue_declare("jobs")
    assert listed(clients.broker, "growing", publish_more_than_is_consumed)["queue"] == "jobs"
    clients.amqp.queue_purge("jobs")
    wait_until_ok(clients.broker)


def test_messages_that_a_script_or_a_missing_target_holds_back(clients: Clients) -> None:
    script = "function on_enqueue() error('boom') end"
    clients.create("scripted", {"on-enqueue": script, "script-failure": "park"})
    clients.send("scripted", "x")
    target = {"dead-letter-exchange": "missing", "dead-letter-strategy": "at-least-once"}
    clients.create("jobs", {"max-attempts": 1, **target})
    clients.send("jobs", "x")
    clients.fail("jobs")
    assert listed(clients.broker, "parked")["queue"] == "scripted"
    assert listed(clients.broker, "dead_letters_waiting")["queue"] == "jobs"


def test_queues_that_wait_on_purpose_are_not_listed(clients: Clients) -> None:
    for queue in ("idle", "paused", "delayed", "celery"):
        clients.create(queue, {})
    clients.http("PUT", "queues/%2F/paused/pause", {})
    clients.fila.producer.send(fila.Message("delayed", "x", delay=3600))
    forward = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "idle"}
    clients.amqp.queue_declare("queue-ttl", arguments={"x-message-ttl": HOUR_MS, **forward})
    clients.publish("queue-ttl", "x")
    clients.amqp.queue_declare("message-ttl", arguments=forward)
    clients.publish("message-ttl", "x", expiration=str(HOUR_MS))
    clients.amqp.basic_consume("celery", print)
    clients.publish("celery", "x", headers={"eta": "2099-01-01T00:00:00+00:00"})
    end = now_ms() + 32 * THRESHOLD_MS

    def has_outlasted_every_rule() -> bool:
        report = clients.broker.api("GET", "attention")
        assert report["items"] == []
        return report["status"] == "ok" and report["sampled_at_ms"] > end

    until(has_outlasted_every_rule, "the longest rule would have applied")


def test_faulty_and_healthy_queues_side_by_side(start_broker: Start) -> None:
    broker = start_broker("--attention-threshold=1s")
    expected = {it.listed_as or name: it.code for name, it in FAULTY.items()}

    def follow_advice(item: Json) -> None:
        command = next(it for it in item["advice"].split("`") if "queue update" in it)
        assert tanda(broker, *shlex.split(command.replace("DURATION", "1h"))[1:])[0] == 0

    def apply_remedies(items: dict[str, Json]) -> None:
        for queue in ("expires", "starved", "blocked"):
            follow_advice(items[queue])
        for queue, settings in {
            "overflows": {"max-length": 1_000_000},
            "refuses": {"max-length": 1_000_000},
            "script": {"on-enqueue": "function on_enqueue(m) return {} end"},
            "endless": {"max-wait": HOUR_MS},
            "undated": {"due-header": "eta"},
            "misspelled": {"fairness-key": "tenant"},
            "throttled": {"throttles": [{"name": "fast", "max_deliveries": 99, "window_ms": 1}]},
        }.items():
            broker.api("PATCH", f"queues/{queue}/settings", settings)
        head = items["behind"]["subject"]["message_id"]
        assert tanda(broker, "message", "release", "behind", head)[0] == 0

    async def run(workloads: Workloads) -> None:
        # By then, a rule that ignored the usual time would have listed the long jobs.
        end = now_ms() + 7000
        items = await workloads.run_until(lambda codes, at: at > end and codes == expected)
        assert items["tenant-fails"]["subject"] == having(fairness_key="acme")
        assert items["starved"]["subject"] == {"fairness_key": "acme"}
        assert items["blocked"]["subject"] == having(fairness_key="acme")
        url = f"http://127.0.0.1:{broker.ports['http']}/metrics"
        scrape = await asyncio.to_thread(requests.get, url, timeout=TIMEOUT_S)
        labels = 'vhost="/",queue="abandoned",state="stuck",code="no_consumer"'
        assert f"tanda_queue_attention{{{labels}}} 1" in scrape.text
        for queue, code in [("expires", "dropped"), ("misspelled", "unmatched_key")]:
            assert having(code=code) in broker.api("GET", f"queues/{queue}/explain")["findings"]

        await asyncio.to_thread(apply_remedies, items)
        workloads.repaired.add("tenant-fails")
        fixed = "expires starved blocked overflows refuses script misspelled throttled behind"
        fixed = [*fixed.split(), "endless", "undated", *workloads.repaired]
        await workloads.run_until(
            lambda codes, _: (
                all(codes.get(it) != expected[it] for it in fixed)
                and ("starved", "acme") in workloads.started
            )
        )

    asyncio.run(Workloads(broker, FAULTY | HEALTHY).run(run))


def test_status_and_the_queue_list_show_the_worst_first(clients: Clients) -> None:
    broker = clients.broker
    for queue in ("fine", "jobs"):
        clients.create(queue, {"max-attempts": 1})
    clients.amqp.queue_declare("orphan.dlq")
    wait_until_ok(broker)
    assert tanda(broker, "status") == (0, "Nothing needs attention.\n")
    clients.send("jobs", "x")
    clients.fail("jobs")
    subject = {"dead_letter_queue": "jobs.dlq", "source_queue": "jobs"}
    assert listed(broker, "dead_letters")["subject"] == subject
    assert tanda(broker, "status")[0] == 4

    abandon(broker, "abandoned")
    listed(broker, "no_consumer")
    code, text = tanda(broker, "status", "--json", "--limit=1")
    assert (code, json.loads(text)) == (5, having(items=[having(queue="abandoned")], omitted=1))
    code, text = tanda(broker, "health")
    assert code == 0
    assert "2 queues need attention: 1 stuck, 1 failing" in text.splitlines()[0]
    assert tanda(broker, "status", "--vhost=misspelled")[0] == 3
    for query in ("limit=1001", "limit=x", "vhots=a"):
        assert broker.http("GET", f"attention?{query}")[0] == 400

    query = "fold_dead_letters=true&sort=attention&sort_reverse=true&page=1&page_size=4"
    page = clients.http("GET", f"queues?{query}")
    assert page["total_count"] == 5
    assert page["items"] == [
        having(name="abandoned", state="running", attention=having(state="stuck")),
        having(name="jobs.dlq", attention=having(state="failing")),
        having(name="orphan.dlq"),
        having(name="jobs", dead_letter_queue={"name": "jobs.dlq", "messages": 1}),
    ]


def test_a_caller_sees_only_what_its_permissions_allow(start_broker: Start) -> None:
    broker = start_broker(THRESHOLD, AUTHENTICATION)
    call(broker, "PUT", "vhosts/other", {}, ADMIN_KEY)
    for vhost, queue in [("%2F", "mine"), ("%2F", "hidden"), ("other", "mine")]:
        abandon(broker, queue, vhost, ADMIN_KEY)
    call(broker, "PUT", "queues/%2F/mine/pause", {}, ADMIN_KEY)
    assert listed(broker, "paused")["subject"]
    until(lambda: broker.api("GET", "attention")["counts"]["stuck"] == 3, "all are listed")
    assert broker.api("GET", "attention?vhost=other")["items"] == [having(vhost="other")]
    assert broker.api("GET", "attention?queue=hidden")["items"] == [having(queue="hidden")]

    key = broker.create_api_key("produce:mine")["key"]
    report = call(broker, "GET", "tanda/attention", key=key)
    assert report["items"] == [having(vhost="/", queue="mine", code="paused", subject={})]
    assert call(broker, "GET", "tanda/health", key=key)["attention"] == having(stuck=1)
    assert "attention" not in call(broker, "GET", "tanda/health")
    account = call(broker, "GET", "tanda/session", key=key)["account"]
    assert account == having(can_configure=False, policy_vhosts=[])
    with pytest.raises(requests.HTTPError, match="403"):
        call(broker, "GET", "tanda/attention?vhost=other", key=key)


def test_a_restart_does_not_make_a_stuck_queue_look_healthy(start_broker: Start) -> None:
    broker = start_broker("--attention-threshold=1h")
    abandon(broker, "jobs")
    broker.restart()
    until(lambda: broker.api("GET", "attention")["sampled_at_ms"], "the queues are sampled")
    code, text = tanda(broker, "status")
    assert code == 6
    assert "no progress in 1 queue" in text


def test_every_node_lists_the_whole_cluster_also_after_a_failover(tmp_path: Path) -> None:
    with ExitStack() as stack:
        cluster = Cluster(tmp_path, THRESHOLD)
        stack.callback(cluster.remove)
        cluster.form()
        abandon(cluster.nodes[0], "jobs")
        since = {node: listed(node, "no_consumer")["since_ms"] for node in cluster.nodes}
        cluster.leader("jobs").kill()
        killed_at = now_ms()
        survivor, other = (it for it in cluster.nodes if it.is_running())

        def has_recovered() -> bool:
            code, report = survivor.http("GET", "attention")
            assert report.get("status") != "ok"
            return code == 200 and not report["warnings"] and report["sampled_at_ms"] > killed_at

        until(has_recovered, "the new leader is sampled")
        assert listed(survivor, "no_consumer")["since_ms"] == since[survivor]
        other.kill()
        until(lambda: tanda(survivor, "status")[0] == 1, "the lost quorum is reported")


def test_every_node_lists_a_publish_rate_that_refuses_on_one(tmp_path: Path) -> None:
    with ExitStack() as stack:
        cluster = Cluster(tmp_path, THRESHOLD)
        stack.callback(cluster.remove)
        cluster.form()
        first, other = cluster.nodes[:2]
        assert tanda(first, "quota", "update", "vhost", "/", "--max-publish-rate=1")[0] == 0
        url = f"http://127.0.0.1:{first.ports['http']}/api/exchanges/%2F/amq.fanout/publish"
        message = {"routing_key": "", "payload": "x", "payload_encoding": "string"}

        def is_listed() -> bool:
            for _ in range(3):
                requests.post(url, json={**message, "properties": {}}, timeout=TIMEOUT_S)
            code, text = tanda(other, "status")
            return code == 4 and "quota of vhost /: failing" in text

        until(is_listed, "the refusals are listed")
        wait_until_ok(other)


def test_a_queue_whose_only_replica_is_down(tmp_path: Path) -> None:
    with ExitStack() as stack:
        cluster = Cluster(tmp_path, THRESHOLD, "--cluster-replication=1")
        stack.callback(cluster.remove)
        first = cluster.nodes[0]
        for node in cluster.nodes:
            node.wait_until_ready()
        until(lambda: len(first.api("GET", "cluster")["groups"]) == 3, "each node has a group")
        abandon(first, "jobs")
        until(lambda: tanda(first, "cluster", "move", "jobs", "3")[0] == 0, "the queue has moved")
        cluster.leader("jobs").kill()
        assert listed(first, "unavailable") == having(queue="jobs", state="unavailable")
