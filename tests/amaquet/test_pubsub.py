"""Subscriptions and events, also between the dialects and AMQP."""

import pika
import pytest

from checks import ONE, RECENT, A, B, check, fails, having, shows, until
from client import SUBSCRIBE, UNSUBSCRIBE, Key, Value


@pytest.fixture
def bus(new):
    return new("pubsub")


@pytest.fixture
def subscriber(connect):
    return connect()


def publish(bus, channel="c", value=A):
    return bus.op("PUBLISH", channel=channel, value=value)


def assert_silent(subscriber, other_bus):
    """The event of another key is the next frame, so no frame is on its way."""
    subscription = subscriber.subscribe(other_bus.name, "last")
    publish(other_bus, "last")
    assert subscriber.event(subscription)["channel"] == "last"
    assert (subscriber.events, subscriber.responses) == ([], {})


@pytest.mark.parametrize("buffer", [None, 0, -1, 64])
def test_events_arrive_in_order_with_the_id_of_their_subscription(bus, subscriber, buffer):
    subscription = subscriber.send(SUBSCRIBE, {"key": bus.name, "channel": "c", "buffer": buffer})
    assert subscriber.result(subscription) == {"subscribed": True, "key": bus.name, "channel": "c"}
    values = [A, ONE, Value("binary_string", "AP8="), Value("decimal", "1.50"), Value("json", [1])]
    assert [publish(bus, value=it) for it in [*values, Value("duration", "1s")]] == [1] * 6
    for value in [*values, Value("duration", 10**9)]:
        event = subscriber.event(subscription)
        assert event == having(channel="c", payload=value, published_at=RECENT)
        assert event.keys() <= {"channel", "payload", "published_at", "key", "dropped"}


def test_subscribe_needs_a_pubsub_key(client, new, name):
    with fails("NOT_FOUND"):
        client.subscribe(name, "c")
    assert client.call("EXISTS", key=name) is False
    for type in ("integer", "list", "reliable_queue"):
        with fails("WRONG_TYPE"):
            client.subscribe(new(type).name, "c")


def test_publish_get_and_stats_count_subscriptions(bus, connect):
    check(bus, shows({}), ("STATS", {}, {"published": 0, "delivered": 0, "dropped": 0}))
    for channel in "ccd":
        connect().subscribe(bus.name, channel)
    assert [publish(bus, channel) for channel in "cdee"] == [2, 1, 0, 0]
    totals = {"published": 4, "delivered": 3, "dropped": 0}
    check(bus, shows({"c": 2, "d": 1}), ("STATS", {}, totals))


def test_channels_match_exactly(bus, new, subscriber):
    subscriptions = {
        it: subscriber.subscribe(bus.name, it) for it in ("a.*", "#", "a.b", "#." * 20)
    }
    assert [publish(bus, channel) for channel in ("a.c", "a", "A.B", "*.b")] == [0] * 4
    for channel, subscription in subscriptions.items():
        assert publish(bus, channel) == 1
        assert subscriber.event(subscription)["channel"] == channel
    assert publish(new("pubsub"), "a.b") == 0


def test_subscribing_again_replaces_the_subscription(bus, subscriber):
    subscriber.subscribe(bus.name, "c")
    second = subscriber.subscribe(bus.name, "c")
    assert publish(bus) == 1
    assert subscriber.event(second)["payload"] == A
    assert_silent(subscriber, bus)


def test_unsubscribe_and_disconnect_end_a_subscription(client, bus, subscriber):
    for channel in "cd":
        subscriber.subscribe(bus.name, channel)
    for sender, found in [(client, False), (subscriber, True), (subscriber, False)]:
        assert sender.request(UNSUBSCRIBE, key=bus.name, channel="c") == {"unsubscribed": found}
    until(lambda: bus.value() == {"d": 1}, "one subscription is left")
    assert publish(bus) == 0
    subscriber.close()
    until(lambda: bus.value() == {}, "no subscription is left")


def test_a_full_buffer_drops_the_new_event(bus, subscriber):
    subscription = subscriber.subscribe(bus.name, "c", buffer=1)
    large = Value("utf8_string", "x" * 200_000)
    taken = 0
    while publish(bus, value=large):
        taken += 1
        assert taken < 500, "the buffer of a subscriber that does not read never fills"
    assert bus.op("STATS") == {"published": taken + 1, "delivered": taken, "dropped": 1}
    for _ in range(taken):
        assert subscriber.event(subscription)["payload"] == large
    until(lambda: publish(bus, value=B), "the buffer has room")
    assert subscriber.event(subscription)["payload"] == B


def test_a_subscription_survives_another_create(client, bus, subscriber):
    subscription = subscriber.subscribe(bus.name, "c")
    client.create(bus.name, "pubsub")
    assert publish(bus) == 1
    assert subscriber.event(subscription)["payload"] == A


def test_a_subscription_goes_silent_when_its_key_is_deleted(client, bus, subscriber):
    subscriber.subscribe(bus.name, "c")
    assert client.call("DEL", keys=[bus.name]) == 1
    with fails("NOT_FOUND"):
        publish(bus)
    client.create(bus.name, "pubsub")
    assert publish(bus) == 0
    assert_silent(subscriber, bus)


def test_a_subscription_goes_silent_when_its_grant_is_removed(broker, connect, new, bus):
    other, created = new("pubsub"), broker.create_api_key("consume:*")
    subscriber = connect(created["key"])
    subscriber.subscribe(bus.name, "c")
    broker.set_grants(created["key_id"], f"consume:{other.name}")
    until(lambda: bus.value() == {}, "the subscription ends")
    assert publish(bus) == 0
    assert_silent(subscriber, other)


@pytest.mark.parametrize(
    ("value", "payload", "type"),
    [
        (A, {"type": "text", "data": "a"}, "utf8_string"),
        (Value("binary_string", "AP8="), {"type": "bytes", "data": "AP8="}, "binary_string"),
        (ONE, {"type": "json", "data": 1}, "json"),
    ],
)
def test_each_subscriber_gets_the_form_of_its_dialect(
    bus, subscriber, family, value, payload, type
):
    literal = subscriber.subscribe(bus.name, "a.b")
    pattern = family.subscribe(bus.name, "a.*")
    assert publish(bus, "a.b", value) == 2
    assert subscriber.event(literal)["payload"] == value
    assert family.event(pattern) == having(channel="a.b", payload=payload)
    reply = family.call("pubsub.publish", key=bus.name, channel="a.b", payload=payload)
    assert reply == {"receivers": 2}
    assert subscriber.event(literal)["payload"] == Value(type, payload["data"])


def test_a_topic_exchange_is_a_pubsub_key(client, amqp, name):
    amqp.exchange_declare(name, "topic")
    assert Key(client, name).call("GET") == having(type="pubsub", value={})
    subscription = client.subscribe(name, "a.*")
    for channel in ("a.b", "a.*"):
        amqp.basic_publish(name, channel, b"[1]", pika.BasicProperties("application/json"))
    assert client.event(subscription) == having(channel="a.*", payload=Value("json", [1]))


def test_another_type_of_exchange_is_no_pubsub_key(client, amqp, name):
    amqp.exchange_declare(name, "fanout")
    with fails("NOT_FOUND", "WRONG_TYPE"):
        client.subscribe(name, "c")
    with fails("EXISTS"):
        client.create(name, "pubsub")


def test_a_pubsub_key_is_a_topic_exchange(client, bus, amqp, name):
    amqp.exchange_declare(bus.name, "topic", durable=True)
    amqp.queue_declare(name, durable=True)
    amqp.queue_bind(name, bus.name, "a.#")
    client.create(bus.name, "pubsub")
    assert publish(bus, "a.b") == 0
    method, properties, body = amqp.basic_get(name, auto_ack=True)
    assert (method.routing_key, body) == ("a.b", b"a")
    assert properties.content_type == "text/plain; charset=utf-8"
    client.call("DEL", keys=[bus.name])
    with pytest.raises(pika.exceptions.ChannelClosedByBroker, match="404"):
        amqp.exchange_declare(bus.name, passive=True)


@pytest.mark.parametrize("type", ["utf8_string", "binary_string", "symbol", "json"])
def test_a_large_event_keeps_its_type(bus, type):
    text = "abcd" * 400_000
    value = Value(type, [2**70, text] if type == "json" else text)
    subscription = bus.client.subscribe(bus.name, "c")
    assert bus.op("PUBLISH", channel="c", value=value) == 1
    assert bus.client.event(subscription)["payload"] == value
