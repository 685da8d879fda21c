"""What arrives on Tanda, from another Tanda or from RabbitMQ."""

import json
import os
import signal
import subprocess
from dataclasses import replace
from datetime import UTC, datetime
from decimal import Decimal
from pathlib import Path

import pika
import pytest

from bulk import BODY, BulkClient
from migration import QUORUM, Migration, numbered
from servers import RABBITMQ, TIMEOUT_S, Server, Tanda, until

HEADERS = {"z": [1, {"a": None}], "bytes": b"\xff", "price": Decimal("1.5"), "x-fairness-key": 7}
PROPERTIES = pika.BasicProperties(
    content_type="text/plain",
    headers=HEADERS | {"at": datetime(2020, 1, 1, tzinfo=UTC), "CC": ["cc"], "BCC": ["bcc"]},
    delivery_mode=1,
    priority=3,
    reply_to="replies",
    expiration="3600000",
    timestamp=1,
    user_id="guest",
)


def test_a_message_reaches_only_its_queue_unchanged(migration: Migration) -> None:
    source, target, vhost = migration.source, migration.target, migration.vhost
    odd = "a/b ü?#%"
    with source.channel(vhost) as channel:
        channel.confirm_delivery()
        channel.exchange_declare("events", durable=True)
        for queue, key in [("reference", "key"), (odd, "key"), ("cc", "cc"), ("bcc", "bcc")]:
            channel.queue_declare(queue, durable=True, arguments={"x-max-priority": 5})
            channel.queue_bind(queue, "events", key)
        channel.basic_publish("events", "key", b"low priority")
        for body in (b"", os.urandom(700_000), b"last"):
            channel.basic_publish("events", "key", body, PROPERTIES)
    expected = migration.take(source, "reference")
    # The command's own user differs from `user_id`, and has no permission in the virtual host.
    target.api("PUT", "users/mover", {"password": "pw", "tags": "administrator"})
    output = migration.finish("--json", "--url", target.url.replace("guest:guest", "mover:pw"))
    rows = json.loads(output)["queues"]
    counts = {it["name"]: (it["moved"], it["at_source"], it["on_tanda"]) for it in rows}
    assert counts == {"reference": (0, 0, 0), odd: (4, 0, 4), "cc": (3, 0, 3), "bcc": (3, 0, 3)}
    assert migration.take(target, odd) == expected


def test_dead_letters_keep_their_history(migration: Migration) -> None:
    migration.fill("dead", [])
    route = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}
    migration.fill("jobs", [b"x"], arguments=route)
    with migration.source.channel(migration.vhost) as channel:
        channel.basic_reject(channel.basic_get("jobs")[0].delivery_tag, requeue=False)
        until(lambda: channel.queue_declare("dead", passive=True).method.message_count, "it died")
    migration.finish()
    [(_, _, properties, _)] = migration.take(migration.target, "dead")
    [death] = properties["headers"]["x-death"]
    assert (death["queue"], death["reason"], death["count"]) == ("jobs", "rejected", 1)


def test_every_kind_of_queue_moves_and_remains_at_the_source(migration: Migration) -> None:
    kinds = {
        "auto-delete": {"auto_delete": True},
        "transient": {"durable": False},
        "single": {"arguments": QUORUM | {"x-single-active-consumer": True}},
        "expiring": {"arguments": {"x-expires": 3_600_000, "x-message-ttl": 3_600_000}},
        "ordered": {"arguments": {"x-ordering": "queue"}},
    }
    for queue, declaration in kinds.items():
        migration.fill(queue, numbered(12), **declaration)
    assert "moved 60 messages; the source has 0 left" in migration.finish("--window=5")
    for queue in kinds:
        assert migration.bodies(migration.target, queue) == numbered(12)
        with migration.source.channel(migration.vhost) as channel:
            assert channel.queue_declare(queue, passive=True).method.message_count == 0


def test_a_queue_moves_once_all_its_consumers_have_moved(migration: Migration) -> None:
    source, target, vhost = migration.source, migration.target, migration.vhost
    for queue in ("both", "moved", "unused"):
        migration.fill(queue, numbered(3))
    with migration.running(stderr=subprocess.PIPE) as command:
        assert any("imported the definitions" in line for line in command.stderr)
        with target.channel(vhost) as new:
            with source.channel(vhost) as old:
                old.basic_qos(prefetch_count=1)
                for channel, queue in [(old, "both"), (new, "both"), (new, "moved")]:
                    channel.basic_consume(queue, print)
                until(lambda: target.depth(vhost, "moved") == 3, "the backlog has moved")
                migration.fill("moved", [b"late"])
                until(lambda: target.depth(vhost, "moved") == 4, "a later message has moved")
                assert target.depth(vhost, "both") == 0
            until(lambda: target.depth(vhost, "both") == 3, "the shared queue has moved")
        command.send_signal(signal.SIGINT)
        assert command.wait(TIMEOUT_S) == 0
    assert migration.bodies(source, "unused") == numbered(3)


@pytest.mark.parametrize("limit", ["max-length", "max-length-bytes"])
def test_a_full_queue_stops_and_loses_nothing(migration: Migration, limit: str) -> None:
    source, target, vhost = migration.source, migration.target, migration.vhost
    migration.fill("jobs", numbered(9), arguments=QUORUM | {"x-delivery-limit": 1})
    migration.fill("other", numbered(2))
    target.add_vhost(vhost)
    for server, value in [(source, 100), (target, 4)]:
        server.api("PUT", f"policies/{vhost}/p", {"pattern": "jobs", "definition": {limit: value}})
    for _ in range(3):
        assert "the queue is full" in migration.finish(code=1)
    assert (target.depth(vhost, "jobs"), target.depth(vhost, "other")) == (4, 2)
    target.api("DELETE", f"policies/{vhost}/p")
    migration.finish()
    assert migration.bodies(target, "jobs") == numbered(9)
    assert f"migrate:{vhost}" not in str(target.api("GET", "global-parameters"))


def test_a_slow_consumer_and_an_interrupt_cause_no_requeue(migration: Migration) -> None:
    source, target, vhost = migration.source, migration.target, migration.vhost
    migration.fill("jobs", [], arguments=QUORUM | {"x-delivery-limit": 0})
    with BulkClient(source, vhost, "jobs") as client:
        client.send(300)
    target.add_vhost(vhost)
    target.api("PUT", f"policies/{vhost}/p", {"pattern": "jobs", "definition": {"max-length": 50}})
    with target.channel(vhost) as channel:
        channel.queue_declare("jobs", durable=True, arguments=QUORUM | {"x-delivery-limit": 0})
        channel.basic_qos(prefetch_count=1)
        bodies = []

        def on_message(_: object, method: pika.spec.Basic.Deliver, __: object, body: bytes) -> None:
            bodies.append(body)
            channel.basic_ack(method.delivery_tag)

        def consume(count: int) -> None:
            until(lambda: channel.connection.sleep(0.1) or len(bodies) >= count, "messages arrive")

        channel.basic_consume("jobs", on_message)
        with migration.running("--window=8") as command:
            consume(20)
            command.send_signal(signal.SIGINT)
            assert command.wait(TIMEOUT_S) == 0
        with migration.running("--finish") as command:
            consume(300)
            assert command.wait(TIMEOUT_S) == 0
    assert bodies == [BODY % it for it in range(300)]


def test_an_oversized_message_stops_its_queue(migration: Migration, tmp_path: Path) -> None:
    rest = [bytes(1_100_000), *numbered(20)]
    migration.fill("jobs", [b"a", *rest], arguments=QUORUM | {"x-delivery-limit": 1})
    for _ in range(3):
        output = migration.finish("--window=8", code=1)
        assert "1100000 bytes, and Tanda's limits.max_message" in output
    assert migration.bodies(migration.target, "jobs") == [b"a"]
    with Tanda(tmp_path) as larger:
        replace(migration, target=larger).finish()
        assert migration.bodies(larger, "jobs") == rest


def test_finish_fails_while_the_source_has_messages(migration: Migration) -> None:
    migration.fill("held", numbered(2))
    with migration.source.channel(migration.vhost) as channel:
        channel.confirm_delivery()
        channel.basic_get("held")
        # An import skips generated names.
        for exclusive in (False, True):
            queue = channel.queue_declare("", durable=True, exclusive=exclusive).method.queue
            channel.basic_publish("", queue, b"x")
        output = migration.finish(code=1)
    for text in ("unacknowledged", "does not exist on Tanda", "exclusive queue", "has 3 left"):
        assert text in output


@pytest.mark.parametrize("kind", ["quorum", "classic"][: 2 if "MESSAGES" in os.environ else 1])
def test_killing_the_command_and_each_broker_loses_nothing(migration: Migration, kind: str) -> None:
    source, target, vhost = migration.source, migration.target, migration.vhost
    count = int(os.environ.get("MESSAGES", "1000"))
    window = min(2000, count // 50)
    migration.fill("numbers", [], arguments={"x-queue-type": kind})
    with BulkClient(source, vhost, "numbers") as client:
        client.send(count)

    def advance(command: subprocess.Popen[str]) -> None:
        goal = target.depth(vhost, "numbers") + count // 10
        until(
            lambda: target.depth(vhost, "numbers") >= goal or command.poll() is not None,
            "more has moved",
        )

    with migration.running("--finish", f"--window={window}") as command:
        advance(command)
    with source.channel(vhost) as channel:
        declare = channel.queue_declare
        until(lambda: not declare("numbers", passive=True).method.consumer_count, "it is gone")
    with migration.running("--finish", f"--window={window}") as command:
        for server in (target, source):
            advance(command)
            depth_before_kill = target.depth(vhost, "numbers")
            server.kill()
            server.start()
        assert command.wait(TIMEOUT_S) == 0
    with BulkClient(target, vhost, "numbers") as client:
        numbers = [
            int(it) for read in client.receive(target.depth(vhost, "numbers")) for it in read
        ]
    print(f"{kind}: {len(numbers) - count} duplicates; the last kill was at {depth_before_kill}")
    is_complete_and_ordered = list(dict.fromkeys(numbers)) == list(range(count))
    assert is_complete_and_ordered
    # A killed source also repeats the messages whose acknowledgements it had not synced.
    assert depth_before_kill - len(set(numbers[:depth_before_kill])) <= 2 * window


def test_an_expiring_queue_stays_while_it_waits_for_its_turn(migration: Migration) -> None:
    source, target, vhost = migration.source, migration.target, migration.vhost

    def queues() -> list[str]:
        return [it["name"] for it in target.api("GET", f"queues/{vhost}")]

    migration.fill("jobs", numbered(3), arguments={"x-expires": 6000})
    with source.channel(vhost) as old:
        old.basic_consume("jobs", print)
        with migration.running(stderr=subprocess.PIPE) as command:
            assert any("imported the definitions" in line for line in command.stderr)
            with target.channel(vhost) as new:
                new.queue_declare("later", durable=True, arguments={"x-expires": 7000})
            until(lambda: "later" not in queues(), "a younger queue has expired")
            assert queues() == ["jobs"]


@pytest.mark.skipif(bool(RABBITMQ), reason="RabbitMQ delays messages outside its queues")
@pytest.mark.parametrize("shards", [1, 2])
def test_delayed_messages_are_counted_and_keep_a_migration_from_finishing(
    migration: Migration, tmp_path: Path, shards: int
) -> None:
    with Tanda(tmp_path, f"--shards={shards}") as source:
        source.add_vhost(migration.vhost)
        migration = replace(migration, source=source)
        for queue in ("a", "b"):
            migration.fill(queue, [b"now"])
            with source.channel(migration.vhost) as channel:
                channel.confirm_delivery()
                for body in numbered(2):
                    later = pika.BasicProperties(headers={"x-delay": 86_400_000})
                    channel.basic_publish("", queue, body, later)
                assert channel.queue_declare(queue, passive=True).method.message_count == 1
        assert "2 ready messages and 4 delayed messages" in migration.run("--dry-run").stdout
        assert "moved 2 messages; the source has 4 left" in migration.finish(code=1)
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        with migration.running(**pipes) as command:
            assert any("press Ctrl-C" in line for line in command.stderr)
            command.send_signal(signal.SIGINT)
            assert "the source has 4 left" in command.communicate(timeout=TIMEOUT_S)[0]


@pytest.mark.skipif(bool(RABBITMQ), reason="RabbitMQ has no tenants")
def test_a_job_keeps_its_tenant_and_weight_or_its_queue_stays(migration: Migration) -> None:
    source, target, vhost = migration.source, migration.target, migration.vhost

    def jobs(server: Server, queue: str) -> list[tuple[str, int]]:
        page = server.api("GET", f"tanda/vhosts/{vhost}/queues/{queue}/messages")
        return [(it["fairness_key"], it["weight"]) for it in page["messages"]]

    for queue in ("headers", "tenant", "weight"):
        migration.fill(queue, [b"first"], arguments={"x-tenant-header": "account"})
    with source.channel(vhost) as channel:
        channel.confirm_delivery()
        for headers in ({"account": 7}, {"x-fairness-key": "acme", "x-weight": 3}):
            channel.basic_publish("", "headers", b"", pika.BasicProperties(headers=headers))
        channel.basic_publish("", "tenant", b"", pika.BasicProperties(headers={"account": "acme"}))
    # The job keeps the tenant that the queue has read from the former header.
    source.api("PATCH", f"tanda/vhosts/{vhost}/queues/tenant/settings", {"tenant-header": "other"})
    schedule = f"tanda/vhosts/{vhost}/queues/weight/schedules/s"
    source.api("PUT", schedule, {"cron": "@yearly", "message": {"tenant": "acme", "weight": 3}})
    source.api("POST", f"{schedule}/run")

    assert migration.finish(code=1).count("would lose its tenant") == 2
    assert jobs(target, "headers") == [("", 1), ("7", 1), ("acme", 3)]
    for queue in ("tenant", "weight"):
        assert (len(jobs(source, queue)), jobs(target, queue)) == (2, [])
