"""A queue can have every setting, whichever protocol created it."""

import pika
import pytest

from clients import PROTOCOLS, Clients

HOUR_MS = 3_600_000
BY_TENANT = "function on_enqueue(msg) return { fairness_key = msg.headers.tenant } end"
EVERY_SETTING = {
    "expires": HOUR_MS,
    "message-ttl": HOUR_MS,
    "ttl-header": "ttl",
    "max-length": 50,
    "max-length-bytes": 5000,
    "max-length-per-key": 5,
    "overflow": "reject-publish",
    "overflow-check": "publish",
    "max-priority": 7,
    "default-priority": 2,
    "priority-header": "priority",
    "priority-scope": "key",
    "due-header": "eta",
    "single-active-consumer": True,
    "needs-consumer": False,
    "max-wait": HOUR_MS,
    "type-header": "kind",
    "expect-drops": True,
    "visibility-timeout": 45_000,
    "consumer-timeout": HOUR_MS,
    "default-consumer-timeout": False,
    "delivery-count-header": True,
    "max-in-flight": 8,
    "max-in-flight-per-key": 3,
    "throttles": [{"name": "api", "max_deliveries": 100, "window_ms": 1000}],
    "cost-header": "tokens",
    "durability": "committed",
    "reclaim-grace": 7,
    "persist-all": True,
    "max-attempts": 4,
    "delivery-limit": 9,
    "delivery-limit-counts": "failures",
    "retry-backoff": "fixed",
    "retry-initial-ms": 11,
    "retry-max-ms": 12,
    "retry-jitter": 20,
    "requeue-backoff": False,
    "delayed-retry-type": "failed",
    "delayed-retry-min": 13,
    "delayed-retry-max": 14,
    "cooldown-after": 6,
    "cooldown-initial": 15,
    "cooldown-max": 16,
    "history": "all",
    "dead-letter-queue": False,
    "dead-letter-exchange": "amq.direct",
    "dead-letter-routing-key": "dead",
    "dead-letter-strategy": "at-least-once",
    "dead-letter-on": "failure",
    "fairness": "time",
    "fairness-key": "tenant",
    "ordering": "key",
    "ordering-key": ["header:order", "fairness-key"],
    "missing-ordering-key": "unordered",
    "debounce": 17,
    "debounce-max": 18,
    "dedup-key": ["payload"],
    "dedup-window": 15_000,
    "dedup-dead-letters": False,
    "batch-header": "upload",
    "batch-retention": HOUR_MS,
    "result-retention": HOUR_MS,
    "max-results": 10,
    "max-results-bytes": 1000,
    "on-enqueue": BY_TENANT,
    "on-failure": "function on_failure(msg) return { action = 'dlq' } end",
    "script-failure": "park",
    "park-dead-letter-after": 2,
}
FIXED = {"queue-type", "durable", "auto-delete"}


def declare(clients, prefix, settings):
    arguments = {f"x-{name}": value for name, value in settings.items()}
    clients.amqp.queue_declare(f"{prefix}-amqp", durable=True, arguments=arguments)
    clients.fire.queue(f"{prefix}-firemq", **arguments)
    clients.http("PUT", f"queues/%2F/{prefix}-put", {"durable": True, "arguments": arguments})


def create_all(clients, prefix, settings):
    """Creates a queue in each way. Fila and Amaquet have no field for most settings."""
    declare(clients, prefix, settings)
    clients.create(f"{prefix}-http", settings)
    clients.fila.admin.create_queue(f"{prefix}-fila")
    clients.amaquet.call("queue.create", queue=f"{prefix}-amaquet")
    for protocol in ["fila", "amaquet"]:
        clients.update(f"{prefix}-{protocol}", settings)
    return [f"{prefix}-{it}" for it in [*PROTOCOLS, "put"]]


# A queue with batches cannot park.
@pytest.mark.parametrize(
    "omitted", [{"batch-header"}, {"script-failure", "park-dead-letter-after"}]
)
def test_every_queue_takes_every_setting_and_keeps_it_through_a_crash(broker, name, omitted):
    settings = {key: it for key, it in EVERY_SETTING.items() if key not in omitted}
    declarations = {f"{name}-updated": {"max-length": 1}, f"{name}-complete": settings}
    with Clients(broker) as clients:
        updated, complete = (create_all(clients, *it) for it in declarations.items())
        for queue in updated:
            assert clients.settings(queue).keys() - FIXED == EVERY_SETTING.keys()
            clients.update(queue, settings)
        for queue in updated + complete:
            assert changeable(clients, queue) == settings, queue
            clients.fila.admin.update_queue(queue, max_attempts=6, visibility_timeout=50)
    broker.restart()
    with Clients(broker) as clients:
        for declaration in declarations.items():
            declare(clients, *declaration)
        expected = settings | {"max-attempts": 6, "visibility-timeout": 50_000}
        for queue in updated + complete:
            assert changeable(clients, queue) == expected, queue
            clients.send(queue, "body", {"tenant": "a", "order": "1"})
            assert clients.pop(queue)["fairness_key"] == "a"


def changeable(clients, queue):
    return {name: it for name, it in clients.settings(queue, "queue").items() if name not in FIXED}


def test_settings_work_together_before_and_after_a_crash(broker):
    settings = {
        "on-enqueue": BY_TENANT,
        "message-ttl": HOUR_MS,
        "ttl-header": "ttl",
        "max-priority": 9,
        "priority-header": "priority",
        "dead-letter-queue": True,
        "max-attempts": 1,
    }
    with Clients(broker) as clients:
        queues = create_all(clients, "combined", settings)
        for queue in queues:
            clients.update(f"{queue}.dlq", {"max-length": 2, "message-ttl": HOUR_MS})
            clients.amqp.queue_bind(f"{queue}.dlq", "amq.direct", queue)
            fill(clients, queue)
            check(clients, queue)
            fill(clients, queue)
    broker.restart()
    with Clients(broker) as clients:
        for queue in queues:
            check(clients, queue)
            clients.send(queue, "old", {"tenant": "a"})
            clients.update(queue, {"message-ttl": 1})
            clients.expect(f"{queue}.dlq", "old")
            clients.update(f"{queue}.dlq", {"message-ttl": 1})
            clients.send(queue, "expires twice", {"tenant": "a"})
            clients.expect(queue)
            clients.expect(f"{queue}.dlq")


def fill(clients, queue):
    clients.send(queue, "low", {"tenant": "a"})
    clients.send(queue, "high", {"tenant": "b", "priority": "5"})
    clients.send(queue, "brief", {"tenant": "c", "ttl": "1"})
    clients.wait_for_depth(f"{queue}.dlq", 1)


def check(clients, queue):
    dead_letters = f"{queue}.dlq"
    headers = clients.get(dead_letters, auto_ack=True)[1].headers
    assert (headers["tenant"], headers["x-dead-letter-reason"]) == ("c", "expired")
    assert clients.fail(queue)["fairness_key"] == "b"
    clients.expect(dead_letters, "high")
    assert clients.fail(queue)["fairness_key"] == "a"
    clients.wait_for_depth(dead_letters, 1)
    for body in ["first", "second"]:
        clients.publish(queue, body, "amq.direct", headers={"x-fairness-key": "a"})
    clients.expect(dead_letters, "first", "second")


def test_only_a_publisher_that_gets_confirms_has_an_invalid_due_time_refused(clients, name):
    clients.create(name, {"due-header": "at"})
    invalid = pika.BasicProperties(headers={"at": "soon"})
    plain = clients.amqp.connection.channel()
    for _ in range(20):
        plain.basic_publish("", name, "unconfirmed", invalid)
        with pytest.raises(pika.exceptions.NackError):
            clients.amqp.basic_publish("", name, "confirmed", invalid)
    clients.expect(name, *["unconfirmed"] * 20)
    assert "no valid time" in clients.broker.tanda("queue", "explain", name)
