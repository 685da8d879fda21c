"""Brokers whose system clock is wrong for a time, as all protocols' clients see them."""

import calendar
import json
import shutil
import subprocess

import pika
import pytest

from broker import ADMIN_KEY, AUTHENTICATION, BINARY, ENVIRONMENT, LISTENERS, NATIVE, ROOT, Broker
from checks import HOUR_MS, RECENT, A, now_ms, until
from client import Failure
from cluster import Cluster

LIBFAKETIME = ROOT / "target/clients/bin/libfaketimeMT.so.1"


def set_clock(broker, error):
    (broker.directory / "faketime.new").write_text(f"{error}\n")
    (broker.directory / "faketime.new").rename(broker.directory / "faketime")


def warnings(broker):
    return " ".join(broker.api("GET", "health")["warnings"])


def correct_clock(broker):
    set_clock(broker, "+0d")
    until(lambda: "clock has moved" in warnings(broker), "health reports the correction")
    until(lambda: "clock has moved" in (broker.directory / "log").read_text(), "it is logged")


@pytest.fixture(params=["-1d", "+1d"], autouse=True)
def error(request, monkeypatch):
    """Every broker first starts with this error of its clock."""
    assert LIBFAKETIME.is_file(), "run `make clients` first"
    launch = Broker.launch
    faked = ENVIRONMENT | {
        "LD_PRELOAD": str(LIBFAKETIME),
        "FAKETIME_TIMESTAMP_FILE": "faketime",
        "FAKETIME_NO_CACHE": "1",
        "FAKETIME_DONT_FAKE_MONOTONIC": "1",
    }

    def launch_with_error(broker):
        if not (broker.directory / "faketime").exists():
            set_clock(broker, request.param)
        launch(broker)

    monkeypatch.setattr("broker.ENVIRONMENT", faked)
    monkeypatch.setattr(Broker, "launch", launch_with_error)
    return request.param


def connect_amqp(broker, password="guest"):
    url = f"amqp://guest:{password}@127.0.0.1:{broker.ports['amqp']}"
    return pika.BlockingConnection(pika.URLParameters(url))


def publish_timed(broker, password="guest"):
    """Publishes a message that expires in an hour, and one that is due then."""
    with connect_amqp(broker, password) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare("ttl", durable=True, arguments={"x-message-ttl": HOUR_MS})
        channel.queue_declare("later", durable=True)
        for queue, headers in (("ttl", {}), ("later", {"x-delay": HOUR_MS})):
            properties = pika.BasicProperties(delivery_mode=2, headers=headers)
            channel.basic_publish("", queue, b"", properties)


def assert_still_waiting(broker, count):
    for queue, state in (("ttl", "ready"), ("later", "delayed")):
        answer = until(lambda q=queue: read(broker, f"queues/{q}/explain"), "the queue answers")
        assert answer["counts"][state] == count


def read(broker, path):
    status, answer = broker.http("GET", path)
    return answer if status == 200 else None


def times_in(document):
    """The numbers that could be Unix milliseconds of the last or next week."""
    found = []
    json.loads(json.dumps(document), parse_int=lambda it: found.append(int(it)))
    return [it for it in found if abs(it - now_ms()) < 168 * HOUR_MS]


def assert_true_times(document):
    errors = [abs(it - now_ms()) for it in times_in(document)]
    assert errors, document
    assert max(errors) < 2 * HOUR_MS, document


@pytest.mark.parametrize("shards", [1, 2])
def test_timers_keep_their_length(start_broker, shards):
    broker = start_broker(f"--shards={shards}")
    publish_timed(broker)
    correct_clock(broker)
    publish_timed(broker)
    for at_start in ("+0d", "+3d", "-3d", "+0d"):
        broker.kill()
        set_clock(broker, at_start)
        broker.restart()
        assert_still_waiting(broker, 2)
    assert "moved forward" in warnings(broker)
    assert_true_times(broker.api("GET", "queues/later/messages"))
    broker.restart()
    assert "clock" not in warnings(broker)


def test_backups_and_salvage_keep_the_time(start_broker):
    broker = start_broker(AUTHENTICATION, "--clock-trust-after-reboot=false")
    correct_clock(broker)
    publish_timed(broker, ADMIN_KEY)
    broker.tanda("backup", "saved")
    broker.kill()
    (broker.directory / "data").rename(broker.directory / "old")
    broker.tanda("repair", "salvage", "--data-dir=old", "--to=data")
    shutil.rmtree(broker.directory / "old")
    broker.restart()
    assert_still_waiting(broker, 1)
    # A restore is like a reboot, after which this broker does not trust its clock.
    for at_start in ("+3d", "+0d"):
        broker.remove()
        set_clock(broker, at_start)
        broker.tanda("restore", "saved", "--data-dir=data")
        broker.restart()
        assert_still_waiting(broker, 1)
    assert_true_times(broker.api("GET", "queues/later/messages"))


def test_timestamps_follow_the_corrected_clock(start_broker, cleanup, monkeypatch):
    monkeypatch.setattr("broker.Broker.listeners", [it for it in LISTENERS if it != "--no-fila"])
    broker = start_broker(NATIVE, "--fila=127.0.0.1:0")
    publish_timed(broker)
    correct_clock(broker)
    for path in ("queues/later/messages", "queues/later/explain", "history"):
        assert_true_times(until(lambda p=path: times_in(read(broker, p)), f"{path} has times"))

    client = cleanup.enter_context(broker.connect(None))
    key = client.set("key", A, expires_at_unix_nano=(now_ms() + HOUR_MS) * 10**6)
    assert HOUR_MS / 2 < key.call("TTL") < 2 * HOUR_MS
    queue = client.create("jobs", "reliable_queue")
    for number in "1234":
        queue.op("ENQUEUE", id=number, value=A)
    assert queue.op("CLAIM")["enqueued_at"] == RECENT
    family = cleanup.enter_context(broker.connect_family())
    assert_true_times(family.call("queue.pop", queue="jobs"))
    assert_true_times(family.call("lock.acquire", key="lock", ttl_ms=HOUR_MS))
    fila = f"--addr=127.0.0.1:{broker.ports['fila']}"
    http = f"--http=127.0.0.1:{broker.ports['http']}"
    consume = [BINARY, "consume", "jobs", "--ack", "--count=1", "--json", fila, http]
    assert_true_times(json.loads(subprocess.check_output(consume, env=ENVIRONMENT)))

    channel = cleanup.enter_context(connect_amqp(broker)).channel()
    channel.queue_declare("dead")
    expiring = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}
    channel.queue_declare("expiring", arguments=expiring | {"x-message-ttl": 1})
    channel.basic_publish("", "expiring", b"")
    (death,) = until(lambda: channel.basic_get("dead")[1], "the message expires").headers["x-death"]
    assert_true_times(calendar.timegm(death["time"].timetuple()) * 1000)


def test_credentials_follow_the_corrected_clock(start_broker):
    broker = start_broker(NATIVE, AUTHENTICATION)
    correct_clock(broker)
    valid, expired = (
        broker.api("POST", "keys", {"name": "key", "expires_at_ms": now_ms() + left_ms})["key"]
        for left_ms in (HOUR_MS, -HOUR_MS)
    )
    for _ in range(2):
        broker.connect(valid).close()
        with pytest.raises(Failure, match="expired"):
            broker.connect(expired)
        broker.restart()
    assert_true_times([it for it in broker.api("GET", "keys") if it["name"] == "key"])


def test_a_cluster_keeps_its_time_when_all_nodes_restart(cleanup, tmp_path):
    cluster = Cluster(tmp_path)
    cleanup.callback(cluster.remove)
    cluster.form()
    first, *others = cluster.nodes
    publish_timed(first)
    correct_clock(first)
    until(lambda: "clock of node" in warnings(first), "health reports the other nodes' clocks")
    for node in others:
        correct_clock(node)
    until(lambda: "clock of node" not in warnings(first), "the clocks agree")
    for node in cluster.nodes:
        node.kill()
    cluster.repair()
    for node in cluster.nodes:
        assert_still_waiting(node, 1)
        assert_true_times(until(lambda n=node: read(n, "queues/later/messages"), "a peek"))
