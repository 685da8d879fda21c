"""FireMQ: publishing and consuming."""

import random
import socket

import msgpack
import pika
import pytest

from suite.broker import FIREMQ_FRAME_BYTES_MAX
from suite.checks import TIMEOUT_S, has, until
from suite.fire_peer import FireConnection, Op

PROPS = {
    "content_type": "application/json",
    "content_encoding": "utf-8",
    "correlation_id": "request-7",
    "reply_to": "replies",
    "message_id": "m-1",
    "type": "order.créé",
    "user_id": "guest",
    "app_id": "shop",
    "expiration": 600_000,
    "timestamp": 4_400_000_000,
    "priority": 200,
}


def numbered(count):
    return [b"%d" % number for number in range(count)]


def entries(typed_map):
    return dict(map(tuple, typed_map["map"]))


def test_get(fire, broker, name):
    fire.declare(name)
    assert fire.call("get", queue=name).ok().get("empty")
    fire.call("bind", exchange="amq.direct", queue=name, key=f"{name}.key").ok()
    fire.publish(f"{name}.key", b"hello", "amq.direct").ok()
    delivery = fire.call("get", queue=name).ok()
    has(delivery, body=b"hello", exchange="amq.direct", key=f"{name}.key", redelivered=False)
    broker.wait_for(name, depth=0, in_flight=1)
    fire.ack(delivery)
    broker.wait_for(name, depth=0, in_flight=0)


@pytest.mark.smoke
def test_hundred_messages_arrive_in_order(fire, broker, name):
    fire.fill(fire.declare(name), numbered(100))
    broker.wait_for(name, depth=100)
    deliveries = fire.subscribe(name).take(100)
    assert [delivery["body"] for delivery in deliveries] == numbered(100)
    fire.ack(*deliveries)
    broker.wait_for(name, depth=0, in_flight=0)


def test_default_prefetch_is_100(fire, broker, name):
    fire.fill(fire.declare(name), numbered(105))
    fire.subscribe(name).next()
    broker.wait_for(name, depth=5, in_flight=100)


def test_prefetch_withholds_until_an_ack(fire, broker, name):
    fire.fill(fire.declare(name), numbered(3))
    subscription = fire.subscribe(name, prefetch=2)
    first, _ = subscription.take(2)
    subscription.assert_quiet()
    broker.wait_for(name, depth=1, in_flight=2)
    fire.ack(first)
    has(subscription.next(), body=b"2")


def test_requeued_message_is_redelivered(fire, name):
    fire.fill(fire.declare(name), [b"again"])
    subscription = fire.subscribe(name)
    first = subscription.next()
    has(first, redelivered=False)
    fire.settle("nack", first, requeue=True).ok()
    has(subscription.next(), body=b"again", redelivered=True)


def test_rejected_message_is_dead_lettered(fire, broker, name):
    dead = fire.declare(f"{name}-dead")
    fire.declare(name, args={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": dead})
    fire.publish(name, b"bad").ok()
    fire.settle("nack", fire.get(name), requeue=False).ok()
    letter = fire.get(dead)
    has(letter, body=b"bad")
    has(entries(letter["headers"]["x-death"][0]), reason="rejected", queue=name, count={"int": "1"})
    broker.wait_for(name, depth=0, in_flight=0)


def test_unroutable_message_fails_only_when_mandatory(fire, name):
    fire.publish(name, mandatory=False).ok()
    fire.publish(name, mandatory=True).error("unroutable", 312, outcome_unknown=False)
    fire.publish(fire.declare(name), mandatory=True).ok()


def test_full_queue_nacks(fire, broker, name):
    fire.declare(name, args={"x-max-length": {"int": "1"}, "x-overflow": "reject-publish"})
    spare = fire.declare(f"{name}-spare")
    messages = [{"exchange": "", "key": key, "body": b"x"} for key in (name, name, spare)]
    results = fire.call("publish_many", messages=messages).ok()["results"]
    assert [(it.get("error") or {}).get("kind") for it in results] == [None, "nacked", None]
    has(results[1]["error"], code=406, outcome_unknown=False)
    broker.wait_for(name, depth=1)


def test_properties_and_header_types_survive(fire, name):
    integers = (0, -1, 300, 2**32, 2**53 + 1, -(2**63), 2**64 - 1)
    headers = {
        "nil": None,
        "yes": True,
        "no": False,
        "text": "žluťoučký 🐎",
        "float": {"float": -1234.0625},
        "binary": {"bytes": "AP+A"},
        "array": [{"int": "1"}, "two", [None], {"map": [["three", {"float": 0.1}]]}],
    } | {f"int{number}": {"int": str(number)} for number in integers}
    nested = {"map": [[{"int": "1"}, "one"], ["inner", {"map": [["deep", True]]}]]}
    fire.publish(fire.declare(name), props=PROPS, headers=headers | {"nested": nested}).ok()
    delivery = fire.get(name)
    has(delivery["props"], **PROPS)
    assert entries(delivery["headers"].pop("nested")) == {"1": "one", "inner": {"map": [["deep", True]]}}
    assert delivery["headers"] == headers


def test_any_body_survives(fire, name):
    subscription = fire.subscribe(fire.declare(name))
    for body in (b"", bytes(range(256)), random.randbytes(1 << 20)):
        fire.publish(name, body).ok()
        has(subscription.next(), body=body)


def test_oversized_message_fails_locally(fire, broker, name):
    fire.publish(fire.declare(name), bytes(FIREMQ_FRAME_BYTES_MAX + 1)).error("other", outcome_unknown=False)
    fire.publish(name).ok()
    broker.wait_for(name, depth=1)
    assert fire.states() == []


def test_publish_without_a_confirm(fire, name):
    subscription = fire.subscribe(fire.declare(name))
    fire.call("publish", message={"exchange": "", "key": name, "body": b"first"}, confirm=False).ok()
    fire.publish(name, b"second").ok()
    assert [delivery["body"] for delivery in subscription.take(2)] == [b"first", b"second"]


def test_nothing_arrives_after_cancelling(fire, broker, name):
    subscription = fire.subscribe(fire.declare(name))
    subscription.assert_quiet()
    subscription.cancel()
    has(subscription.pull().ok(), end=True)
    broker.wait_for(name, active_consumers=0)
    fire.publish(name).ok()
    broker.wait_for(name, depth=1, in_flight=0)


def test_cancelling_requeues_what_was_not_taken(fire, broker, name):
    fire.fill(fire.declare(name), numbered(5))
    subscription = fire.subscribe(name)
    taken = subscription.next()
    broker.wait_for(name, in_flight=5)
    subscription.cancel()
    broker.wait_for(name, depth=4, in_flight=1)
    fire.ack(taken)
    broker.wait_for(name, depth=4, in_flight=0)


def test_deleting_the_queue_ends_the_subscription(fire, broker, name):
    subscription = fire.subscribe(fire.declare(name))
    broker.api(f"queues/%2F/{name}", "DELETE")
    subscription.pull().error("server", 404)
    fire.declare(name)
    assert fire.states() == []


def test_messages_cross_to_amqp_and_back(fire, broker, name):
    headers = {"n": {"int": "-7"}, "s": "text", "b": {"bytes": "AP8="}, "l": [True, None]}
    fire.publish(fire.declare(name), b"there", props=PROPS, headers=headers).ok()
    with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", broker.ports["amqp"])) as amqp:
        channel = amqp.channel()
        _, properties, body = until(
            lambda: (got := channel.basic_get(name, auto_ack=True))[0] and got, "AMQP gets the message"
        )
        assert body == b"there"
        has(vars(properties), **(PROPS | {"expiration": "600000", "delivery_mode": 2}))
        assert properties.headers == {"n": -7, "s": "text", "b": b"\x00\xff", "l": [True, None]}
        channel.basic_publish("", name, b"back", properties)
    delivery = fire.get(name)
    has(delivery, body=b"back", headers=headers)
    has(delivery["props"], **PROPS)


# The broker relays these header values, and some MessagePack libraries refuse them.
UNUSUAL_VALUES = {
    "timestamp of a wrong length": "c703ff000000",
    "timestamp out of range": "d7ff" + "ff" * 8,
    "reserved extension": "d4fb00",
    "application extension": "d40300",
    "integer key": "8101c0",
    "prototype key": "81a9" + b"__proto__".hex() + "01",
}


def test_no_publisher_can_end_a_consumer_with_a_header(fire, broker, name):
    subscription = fire.subscribe(fire.declare(name))
    with socket.create_connection(("127.0.0.1", broker.ports["firemq"]), TIMEOUT_S) as stream:
        stream.sendall(b"FMQ1")
        publisher = FireConnection(stream)
        publisher.send(Op.HELLO, ver=1, auth={"mech": "plain", "user": "guest", "pass": "guest"})
        publisher.expect(Op.WELCOME)
        for seq, (case, value) in enumerate(UNUSUAL_VALUES.items(), 1):
            packed = msgpack.packb({"seq": seq, "key": name, "headers": {"h": None}})
            publisher.send_packed(Op.PUBLISH, packed[:-1] + bytes.fromhex(value), case.encode())
            publisher.expect(Op.CONFIRM)
            has(subscription.next(), body=case.encode(), redelivered=False)
    assert fire.states() == []
