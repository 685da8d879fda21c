"""What an operator sees of cooldowns, postponements, delays, debounce and demand."""

import json
from collections.abc import Callable

import pika
import pytest

from broker import AUTHENTICATION, Broker
from checks import ABOUT_AN_HOUR, HOUR_MS, having, now_ms, until
from client import Json
from clients import Clients, listed, metric

Start = Callable[..., Broker]
THRESHOLD = "--attention-threshold=200ms"


def findings(broker: Broker, queue: str, message: str = "") -> dict[str, Json]:
    query = f"?message={message}" if message else ""
    return {
        it["code"]: it for it in broker.api("GET", f"queues/{queue}/explain{query}")["findings"]
    }


def test_a_failing_amqp_tenant_cools_down_until_it_is_resumed(start_broker: Start) -> None:
    broker = start_broker(THRESHOLD, "--shards=2")
    with Clients(broker) as clients:
        cooldown = {"x-cooldown-after": 1, "x-cooldown-initial": HOUR_MS}
        arguments = {**cooldown, "x-max-in-flight-per-key": 1, "x-retry-jitter": 20}
        clients.amqp.queue_declare("jobs", durable=True, arguments=arguments)
        assert "no effect without max-attempts" in broker.tanda(
            "queue", "show", "jobs", "--vhost=/"
        )
        assert "no effect" not in broker.tanda("queue", "update", "jobs", "--max-attempts=9")
        for _ in range(3):
            clients.publish("jobs", "x", headers={"x-fairness-key": "acme"})
        assert broker.api("GET", "queues/jobs/demand") == {
            "demand": 1,
            "in_flight": 0,
            "exact": True,
        }
        assert metric(broker, "tanda_queue_demand", "jobs") == 1
        assert "\ndemand                1\n" in broker.tanda("queue", "show", "jobs", "--vhost=/")
        clients.reject("jobs", requeue=True)
        clients.amqp.basic_consume("jobs", print, auto_ack=True)

        item = listed(broker, "cooling_down")
        cooldown = having(failures=1, needs_trial=True, remaining_ms=ABOUT_AN_HOUR)
        assert item == having(
            state="failing", subject=having(fairness_key="acme", cooldown=cooldown)
        )
        end = now_ms() + 600

        def is_only_cooling() -> bool:
            report = broker.api("GET", "attention")
            assert report["items"] == [having(code="cooling_down")]
            return report["sampled_at_ms"] > end

        until(is_only_cooling, "a stall would have been listed")
        assert "The next trial starts in" in broker.tanda("status", status=4)
        assert findings(broker, "jobs").keys() == {"cooling_down"}
        keys = broker.api("GET", "queues/jobs/controls")["fairness_keys"]
        assert keys == [having(key="acme", pause=None, waiting=3, cooldown=cooldown)]
        assert metric(broker, "tanda_queue_cooling_fairness_keys", "jobs") == 1
        assert broker.api("GET", "queues/jobs/demand")["demand"] == 0
        broker.tanda(*item["advice"].split("`")[1].split()[1:])
        clients.wait_for_depth("jobs", 0)
        until(lambda: broker.api("GET", "attention")["status"] == "ok", "the cooldown has ended")


@pytest.mark.parametrize("action", ["postpone", "cool-down"])
def test_a_command_asks_for_later(clients: Clients, name: str, action: str) -> None:
    broker = clients.broker
    clients.create(name, {})
    clients.send(name, "x", key="acme")
    consume = ["consume", name, f"--url=http://127.0.0.1:{broker.ports['http']}", "--count=1"]
    broker.tanda(*consume, "--exec=exit 75", f"--on-later={action}", "--retry-delay=1h")
    (message,) = broker.api("GET", f"queues/{name}/messages")["messages"]
    found = findings(broker, name, message["id"])
    assert message == having(state="delayed", attempts=0)
    assert "postponed" in broker.tanda("message", "show", name, message["id"])
    assert "postponed" in found["delayed"]["cause"]
    assert metric(broker, "tanda_queue_messages_postponed_total", name) == 1
    assert ("cooling_down" in found) == (action == "cool-down")
    assert ("exit code 75" in broker.tanda("queue", "show", name, "--vhost=/")) == (
        action == "cool-down"
    )
    broker.tanda(*consume, "--exec=true", "--on-later=postpone", "--retry-delay=0s", status=2)


def test_a_job_that_postpones_itself_is_not_failing(start_broker: Start) -> None:
    broker = start_broker("--attention-threshold=1s")
    with Clients(broker) as clients:
        url = f"--url=http://127.0.0.1:{broker.ports['http']}"
        later = ["--exec=exit 75", "--on-later=postpone", "--retry-delay=1ms", "--count=1"]
        clients.create("jobs", {})
        clients.send("jobs", "x")
        end = now_ms() + 3000

        def is_not_retrying() -> bool:
            broker.tanda("consume", "jobs", url, *later)
            report = broker.http("GET", "attention")[1]
            assert "retrying" not in [it["code"] for it in report.get("items", [])]
            return (report.get("sampled_at_ms") or 0) > end

        until(is_not_retrying, "failures would have been listed")


def test_the_times_of_a_cooldown_need_a_count_of_failures(clients: Clients, name: str) -> None:
    tanda = clients.broker.tanda
    clients.create(name, {})
    assert "no effect" not in tanda("queue", "show", name, "--vhost=/")
    tanda("queue", "update", name, "--cooldown-max=1h")
    assert "no effect without cooldown-after" in tanda("queue", "show", name, "--vhost=/")


def test_the_error_of_a_cooldown_needs_the_permission_to_consume(start_broker: Start) -> None:
    broker = start_broker(AUTHENTICATION, THRESHOLD)
    url = f"--url=http://127.0.0.1:{broker.ports['http']}"
    broker.tanda("queue", "create", "jobs", "--cooldown-after=1", "--cooldown-initial=1h", url)
    # On a slow machine, the queue would otherwise become stuck without a consumer.
    broker.api("PATCH", "queues/jobs/settings", {"needs-consumer": False})
    broker.tanda("send", "jobs", "x", url)
    broker.tanda("consume", "jobs", "--count=1", "--exec=exit 42", url)
    listed(broker, "cooling_down")
    for grants, sees in [(["admin:jobs"], False), (["admin:jobs", "consume:jobs"], True)]:
        key = f"--api-key={broker.create_api_key(*grants)['key']}"
        for command, status in [("status", 4), ("queue explain jobs", 0), ("queue show jobs", 0)]:
            text = broker.tanda(*command.split(), key, url, status=status)
            assert "cool" in text.lower() and ("exit code 42" in text) == sees, text


def test_a_worker_that_holds_a_future_task_gets_a_hint(start_broker: Start) -> None:
    broker = start_broker(THRESHOLD)
    with Clients(broker) as clients:
        clients.create("celery", {})
        clients.amqp.basic_qos(prefetch_count=1)
        clients.amqp.basic_consume("celery", print)
        task = {"eta": "2099-01-01T00:00:00+00:00"}
        for headers in (task, {}):
            clients.publish("celery", "x", headers=headers)

        def hint() -> list[str]:
            advice = listed(broker, "consumer_not_acking")["advice"]
            return advice.split("`")[1].split()[1:] if "--due-header eta" in advice else []

        broker.tanda(*until(hint, "the advice names the setting"))
        unconfirmed = clients.amqp.connection.channel()
        invalid = pika.BasicProperties(headers={"eta": "tomorrow"})
        unconfirmed.basic_publish("", "celery", "x", invalid)
        clients.publish("celery", "x", headers=task)
        found = findings(broker, "celery")
        assert 'header "eta"' in found["delayed"]["cause"] and "due_header_invalid" in found
        assert metric(broker, "tanda_queue_due_header_invalid_total", "celery") == 1


def test_debounce_and_drop_largest_are_announced_and_explained(clients: Clients, name: str) -> None:
    broker = clients.broker
    arguments = {"x-ordering-key": "doc", "x-history": "all", "x-priority-scope": "key"}
    clients.amqp.queue_declare(name, durable=True, arguments=arguments)
    for doc in "ab":
        clients.publish(name, "x", headers={"doc": doc})
    policy = ["policy", "set", name, f"^{name}$"]
    text = broker.tanda(*policy, "--max-length=1", "--overflow=drop-largest", "--dry-run")
    assert "drops from the longest backlogs" in text
    assert "debounce replaces" in broker.tanda(*policy, "--debounce=0s", "--dry-run")
    assert "warning" in broker.tanda(*policy, "--debounce=1h", "--retry-jitter=20", "--yes")
    broker.tanda("queue", "update", name, "--retry-jitter=101", status=1)

    def publish(doc: str) -> str:
        clients.publish(name, "x", headers={"doc": doc})
        return broker.api("GET", f"queues/{name}/messages")["messages"][-1]["id"]

    first, second = publish("c"), publish("c")
    assert "debouncing" in findings(broker, name).keys() & findings(broker, name, second).keys()
    assert "replaced it" in findings(broker, name, first)["message_not_found"]["ends"]
    assert "replaced" in broker.tanda("message", "show", name, first)
    assert metric(broker, "tanda_queue_messages_replaced_total", name) == 1
    clients.update(name, {"max-length": 1, "overflow": "drop-largest"})
    assert "the longest backlog" in findings(broker, name)["length_limit"]["cause"]


def test_a_forgotten_key_can_be_sent_again(clients: Clients, name: str) -> None:
    broker, keys = clients.broker, ["--idempotency-key=7", "--tenant=acme"]
    broker.tanda("queue", "create", name, "--dedup-key=fairness-key,idempotency-key")

    def is_stored() -> bool:
        clients.publish(name, "x", headers={"x-fairness-key": "acme", "x-idempotency-key": "7"})
        return broker.api("GET", f"queues/{name}")["counts"]["depth"] == 1

    assert is_stored()
    assert "also pass" in broker.tanda("message", "show", name, keys[0], status=1)
    shown = json.loads(broker.tanda("message", "show", name, *keys, "--json"))
    assert shown["message"] == having(fairness_key="acme")
    cancel = ["message", "cancel", name, *keys]
    for command in (
        cancel,
        ["queue", "remove", name, keys[1], "-y"],
        ["queue", "purge", name, "-y"],
    ):
        broker.tanda(*command, "--forget-key")
        assert is_stored(), command
        broker.tanda(*command)
        assert not is_stored(), command
        assert "forgot the key" in broker.tanda(*cancel, "--forget-key")
        assert is_stored(), command
    clients.http("DELETE", f"queues/%2F/{name}/contents?forget_key=true")
    assert is_stored()
    assert broker.http("POST", f"queues/{name}/purge?forget_key=yes")[0] == 400
    assert broker.http("POST", f"queues/{name}/purge?forget-key=true")[0] == 400
    assert broker.http("GET", f"queues/{name}/messages/{shown['id']}?fairness_key=a")[0] == 400
    clients.create(f"{name}-plain", {"dedup-key": ["idempotency-key"]})
    assert "omit" in broker.tanda("message", "show", f"{name}-plain", *keys, status=1)


def test_forgetting_keys_that_dead_letters_no_longer_have_is_refused(clients, name):
    broker, dead = clients.broker, f"{name}.dlq"
    clients.create(name, {"max-attempts": 1, "dedup-dead-letters": False})
    clients.publish(name, "first", headers={"x-idempotency-key": "k"})
    letter = clients.fail(name)
    clients.wait_for_depth(dead, 1)
    for method, path in [("POST", "purge"), ("DELETE", f"messages/{letter['id']}")]:
        status, answer = broker.http(method, f"queues/{dead}/{path}?forget_key=true")
        assert (status, "dedup-dead-letters" in answer["reason"]) == (400, True)
    broker.tanda("message", "cancel", dead, "--idempotency-key", "k", "--forget-key")
    clients.publish(name, "again", headers={"x-idempotency-key": "k"})
    clients.expect(name, "again")
