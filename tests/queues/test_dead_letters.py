"""The headers and the fairness key of a dead letter, in every protocol."""

import calendar
import time

import pytest
from tanda import ServerError

from client import TIMEOUT_S
from clients import AMQP_FRAME_BYTES

CLASSIFY = "function on_enqueue(msg) return { attributes = { seen = 'yes' } } end"
ONE_ATTEMPT = {"max-attempts": 1}


def cause(headers):
    prefix = "x-dead-letter-"
    return {k.removeprefix(prefix): v for k, v in headers.items() if k.startswith(prefix)}


def deaths(headers):
    return [(it["queue"], it["reason"], it["count"]) for it in headers["x-death"]]


def via_exchange(target):
    return {"dead-letter-exchange": "", "dead-letter-routing-key": target}


def fila_consumer(clients, queue):
    with clients.fila.consumer.subscribe(queue) as subscription:
        delivery = subscription.receive(TIMEOUT_S)
        delivery.ack()
        return delivery.headers


def amqp_consumer(clients, queue):
    _, properties, _ = next(clients.amqp.consume(queue, True, inactivity_timeout=TIMEOUT_S))
    clients.amqp.cancel()
    return properties.headers


def amqp_get(clients, queue):
    return clients.get(queue, auto_ack=True)[1].headers


def fire_consumer(clients, queue):
    clients.fire.subscribe(clients.fire.rid + 1, queue, 1, no_ack=True)
    return clients.fire.next().header["headers"]


def fire_get(clients, queue):
    clients.wait_for_depth(queue, 1)
    return clients.fire.get(queue, no_ack=True).header["headers"]


def amaquet_pop(clients, queue):
    return clients.pop(queue)["headers"]


def http_get(clients, queue):
    clients.wait_for_depth(queue, 1)
    body = {"count": 1, "ackmode": "ack_requeue_false", "encoding": "auto"}
    return clients.http("POST", f"queues/%2F/{queue}/get", body)[0]["properties"]["headers"]


WITH_TABLES = [amqp_consumer, amqp_get, fire_consumer, fire_get, http_get]
READERS = [fila_consumer, amaquet_pop, *WITH_TABLES]


@pytest.fixture(params=["automatic", "exchange"])
def target(request, clients, name):
    """The queue that gets the dead letters of `name`, whose messages have one attempt."""
    if request.param == "automatic":
        clients.create(name, ONE_ATTEMPT)
        return f"{name}.dlq"
    # The suffix must not make the queue count as an automatic one.
    clients.amqp.queue_declare(f"{name}-other.dlq", durable=True)
    clients.create(name, ONE_ATTEMPT | via_exchange(f"{name}-other.dlq"))
    return f"{name}-other.dlq"


def test_every_consumer_sees_the_cause_of_a_message_from_every_protocol(clients, name, target):
    own = {"own": "kept", "x-dead-letter-error": "forged", "x-first-death-queue": "forged"}
    for publish in [
        lambda: clients.send(name, "body", own),
        lambda: clients.publish(name, "body", headers=own),
        lambda: clients.fire.publish("", name, b"body", headers=own),
    ]:
        for read in READERS:
            publish()
            clients.fail(name, "défaut")
            headers = read(clients, target)
            assert cause(headers) == {"reason": "max_attempts", "source": name, "error": "défaut"}
            assert headers["own"] == "kept"
            if read in WITH_TABLES:
                assert deaths(headers) == [(name, "rejected", 1)]
                assert headers["x-first-death-queue"] == headers["x-last-death-queue"] == name


def test_a_redriven_message_has_its_fairness_key_and_no_cause(clients, name, target):
    clients.send(name, "body", key="tenant")
    clients.fail(name)
    clients.wait_for_depth(target, 1)
    clients.broker.tanda("redrive", target, "--tenant=tenant")
    message = clients.pop(name)
    assert (message["fairness_key"], cause(message["headers"])) == ("tenant", {})


def test_a_refused_message_keeps_its_fairness_key(clients, name, target):
    clients.update(name, {"max-length": 0, "overflow": "reject-publish-dlx"})
    with pytest.raises(ServerError):
        clients.send(name, "body", key="tenant")
    assert clients.pop(target)["fairness_key"] == "tenant"


def test_each_reason_reaches_the_consumer(clients, name, target):
    give_up = "function on_failure(msg) return { action = 'dlq' } end"
    broken = "function on_enqueue(msg) error('boom') end"
    parking = {"on-enqueue": broken, "script-failure": "park", "park-dead-letter-after": 1}
    for reason, in_x_death, settings, act in [
        ("lease_expired", "rejected", {"visibility-timeout": 1}, clients.pop),
        ("on_failure", "rejected", {"on-failure": give_up}, clients.fail),
        ("delivery_limit", "delivery_limit", {"delivery-limit": 0}, clients.fail),
        ("unclassified", "delivery_limit", parking, lambda _: None),
    ]:
        clients.update(name, settings)
        clients.send(name, "body")
        act(name)
        headers = amqp_get(clients, target)
        assert (cause(headers)["reason"], deaths(headers)) == (reason, [(name, in_x_death, 1)])
        assert ("boom" in cause(headers).get("error", "")) == (reason != "lease_expired")
        clients.update(name, dict.fromkeys(settings))


@pytest.mark.parametrize("reason", ["rejected", "expired"])
def test_a_later_plain_dead_letter_has_only_the_headers_of_rabbitmq(clients, name, target, reason):
    clients.create(f"{name}-last", {})
    ttl = {"message-ttl": 1} if reason == "expired" else {}
    clients.update(target, via_exchange(f"{name}-last") | ttl)
    clients.send(name, "body", key="tenant")
    clients.fail(name)
    if reason == "rejected":
        clients.reject(target)
    message = clients.pop(f"{name}-last")
    assert (message["fairness_key"], cause(message["headers"])) == ("tenant", {})
    assert message["headers"]["x-last-death-reason"] == reason


def test_an_error_from_before_a_redrive_is_not_reported_again(clients, name):
    clients.create(f"{name}-last", {})
    clients.create(name, {"delivery-limit": 0})
    for target, settings, expected in [
        (f"{name}.dlq", {}, {"reason": "delivery_limit", "source": name}),
        (f"{name}-last", via_exchange(f"{name}-last"), {}),
    ]:
        clients.send(name, "body")
        clients.fail(name)
        clients.wait_for_depth(f"{name}.dlq", 1)
        clients.fila.admin.redrive(f"{name}.dlq")
        clients.update(name, {"delivery-limit": 0} | settings)
        clients.reject(name, requeue=True)
        assert cause(amqp_get(clients, target)) == expected


def test_a_script_keeps_the_cause_and_the_history(clients, name):
    second = f"{name}-second"
    clients.create(second, ONE_ATTEMPT | {"on-enqueue": CLASSIFY})
    clients.create(name, ONE_ATTEMPT | {"dead-letter-queue": second})
    start = time.time()
    clients.send(name, "body")
    clients.fail(name, "first")
    assert cause(clients.fail(second, "")["headers"])["error"] == "first"
    headers = amqp_get(clients, f"{second}.dlq")
    assert cause(headers) == {"reason": "max_attempts", "source": second}
    assert deaths(headers) == [(second, "rejected", 1), (name, "rejected", 1)]
    assert headers["x-first-death-queue"] == name
    assert start - 2 < calendar.timegm(headers["x-death"][0]["time"].timetuple()) < time.time() + 2


def test_a_frame_without_room_for_the_cause_still_delivers_the_message(clients, name):
    clients.create(name, ONE_ATTEMPT)
    for readers, frame_bytes in [
        ([amqp_get, amqp_consumer], AMQP_FRAME_BYTES),
        ([fire_get, fire_consumer], 64 << 10),
    ]:
        headers = {"long": "x" * (frame_bytes - 1000)}
        for read in readers:
            clients.send(name, "body", headers)
            clients.fail(name, "e" * 1000)
            assert read(clients, f"{name}.dlq") == headers


def test_a_body_too_large_to_copy_has_its_cause(clients, name, target):
    for read in [fila_consumer, amqp_get, amaquet_pop]:
        clients.send(name, b"x" * (1 << 20))
        clients.fail(name)
        assert cause(read(clients, target))["error"] == "boom"
