"""The option `compatibility`, as RabbitMQ's clients see it."""

from collections.abc import Callable

import pytest
import requests
from pika.exceptions import ChannelClosedByBroker

from checks import until
from client import TIMEOUT_S
from clients import Clients, FullBroker

StartBroker = Callable[..., FullBroker]


@pytest.mark.parametrize("shards", [1, 2])
def test_a_queue_keeps_the_mode_of_its_creation(start_broker: StartBroker, shards: int) -> None:
    arguments = {"x-queue-type": "quorum", "x-delivery-limit": 1}
    broker = start_broker(f"--shards={shards}", "--compatibility=rabbitmq-4.3")
    with Clients(broker) as clients:
        assert clients.amqp.connection._impl.server_properties["version"] == "4.3.0"
        clients.amqp.queue_declare("old", durable=True, arguments=arguments)
        clients.publish("old", "a")
        assert clients.http("GET", "queues/%2F/old")["message_bytes_persistent"] == 1
    broker.kill()
    with Clients(start_broker(f"--shards={shards}")) as clients:
        for queue in ["old", "new"]:
            clients.amqp.queue_declare(queue, durable=True, arguments=arguments)
        clients.publish("new", "a")
        for queue in ["old", "new"] * 2:
            clients.amqp.basic_nack(clients.get(queue)[0].delivery_tag)
        clients.reject("old", requeue=True)
        assert clients.get("old")[1].headers["x-delivery-count"] == 1
        until(lambda: clients.http("GET", "queues/%2F/new")["messages"] == 0, "new is empty")


def test_an_open_channel_is_restricted_by_a_new_topic_exchange(start_broker: StartBroker) -> None:
    with Clients(start_broker("--compatibility=rabbitmq-4.1")) as clients:
        permission = {"exchange": "e", "write": "^own", "read": ""}
        clients.amqp.exchange_declare("e", "direct")
        clients.http("PUT", "topic-permissions/%2F/guest", permission)
        clients.publish("other", "a", exchange="e")
        clients.amqp.exchange_delete("e")
        clients.amqp.exchange_declare("e", "topic")
        clients.publish("own", "a", exchange="e")
        with pytest.raises(ChannelClosedByBroker, match="access to topic 'other'"):
            clients.publish("other", "a", exchange="e")


def test_the_location_of_a_binding_is_relative(start_broker: StartBroker) -> None:
    port = start_broker("--compatibility=rabbitmq-4.1").ports["http"]
    base = f"http://127.0.0.1:{port}/api/bindings/%2F/e/amq.topic/e/"
    created = requests.post(base + "amq.direct", json={"routing_key": "a/b"}, timeout=TIMEOUT_S)
    assert created.headers["Location"] == "amq.direct/a%252Fb"
    assert requests.delete(base + created.headers["Location"], timeout=TIMEOUT_S).ok
