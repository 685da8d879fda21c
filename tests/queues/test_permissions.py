"""What a user with permissions on a queue's name still may not do or see."""

from collections.abc import Callable
from typing import Any

import pika
import pytest
import requests
from tanda import ServerError, fila

from broker import ADMIN_KEY, AUTHENTICATION
from client import TIMEOUT_S
from clients import Clients, FullBroker

CHANGES = [
    ("PATCH tanda/queues/replies/settings", {"max-length": 9}),
    ("PATCH tanda/vhosts/%2F/queues/replies/settings", {"max-length": 9}),
    ("POST tanda/queues/replies/settings/dry-run", {"max-length": 0}),
    ("PUT queues/%2F/replies/pause", {}),
    ("PUT queues/%2F/replies/pause", {"fairness_key": "a"}),
    ("PUT queues/%2F/replies/limit", {"fairness_key": "a", "limit": 1}),
    ("PUT queues/%2F/replies/resume", {}),
]
ONLY_ITS_CONNECTION = [
    ("PUT queues/%2F/replies", {}),
    ("DELETE queues/%2F/replies", None),
    ("DELETE queues/%2F/replies/contents", None),
    (
        "POST queues/%2F/replies/get",
        {"count": 1, "ackmode": "ack_requeue_false", "encoding": "auto"},
    ),
    ("POST bindings/%2F/e/amq.fanout/q/replies", {}),
    ("DELETE bindings/%2F/e/amq.direct/q/replies/key", None),
    ("POST tanda/queues/replies/purge", None),
    ("GET tanda/queues/replies/messages", None),
    ("GET tanda/queues/replies/dead-letters", None),
    ("DELETE tanda/queues/replies/messages/k?by=idempotency_key", None),
    ("POST tanda/queues/replies/messages/k/release?by=idempotency_key", None),
    ("POST tanda/queues/replies/redrives", {"to": "other"}),
    ("POST tanda/queues/replies/removals", {"filter": {"contains": "reply"}}),
]


@pytest.fixture(params=[1, 2], ids=["one shard", "two shards"])
def secured(request: pytest.FixtureRequest, start_broker: Callable[..., FullBroker]) -> FullBroker:
    """The users `owner` and `other` have every permission, except on the queue `secret`."""
    broker = start_broker(AUTHENTICATION, f"--shards={request.param}")
    for user in ("owner", "other"):
        broker.tanda("user", "create", user, "--tag=management", "--password=pw")
        broker.tanda("permission", "set", user, *["^(?!secret)"] * 3)
    return broker


def call(broker: FullBroker, user: str, request: str, body: Any = None) -> requests.Response:
    method, path = request.split()
    url = f"http://127.0.0.1:{broker.ports['http']}/api/{path}"
    login = (user, ADMIN_KEY if user == "administrator" else "pw")
    return requests.request(method, url, json=body, auth=login, timeout=TIMEOUT_S)


def test_only_its_owner_or_an_administrator_changes_an_exclusive_queue(secured: FullBroker) -> None:
    url = f"amqp://owner:pw@127.0.0.1:{secured.ports['amqp']}"
    with pika.BlockingConnection(pika.URLParameters(url)) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare("replies", exclusive=True)
        channel.queue_bind("replies", "amq.direct", "key")
        channel.basic_publish("", "replies", "reply")
        for request, body in CHANGES + ONLY_ITS_CONNECTION:
            response = call(secured, "other", request, body)
            assert (response.status_code, "exclusive" in response.text) == (400, True), request
        for user in ("owner", "administrator"):
            for request, body in CHANGES:
                assert call(secured, user, request, body).ok, request
        assert channel.basic_get("replies")[2] == b"reply"


def test_fila_does_not_update_an_exclusive_queue(clients: Clients, name: str) -> None:
    clients.amqp.queue_declare(name, exclusive=True)
    with pytest.raises(ServerError, match="(?i)forbidden"):
        clients.fila.admin.update_queue(name, visibility_timeout=1)
    assert "visibility-timeout" not in clients.settings(name, "queue")


def test_another_connection_settles_no_lease_of_an_exclusive_queue(
    clients: Clients, name: str
) -> None:
    clients.amqp.queue_declare(name, exclusive=True)
    sent = clients.fila.producer.send(fila.Message(name, "reply"))
    delivery = clients.get(name)[0]
    (result,) = clients.amaquet.call("queue.ack", queue=name, ids=[str(sent.id)])["results"]
    assert result["error"]["code"] == "NOT_FOUND"
    clients.amqp.basic_reject(delivery.delivery_tag, requeue=True)
    clients.expect(name, "reply")


def test_the_route_of_dead_letters_names_no_hidden_queue(secured: FullBroker) -> None:
    secured.tanda("queue", "create", "jobs", "--dead-letter-exchange=amq.fanout")
    secured.tanda("queue", "create", "secret")
    assert call(secured, "administrator", "POST bindings/%2F/e/amq.fanout/q/secret", {}).ok
    message = {"routing_key": "jobs", "payload": "", "payload_encoding": "string", "properties": {}}
    assert call(secured, "other", "POST exchanges/%2F/amq.default/publish", message).ok
    for request, body in [
        ("POST tanda/queues/jobs/settings/dry-run", {"max-length": 0}),
        ("GET tanda/queues/jobs/dead-letter-targets", None),
    ]:
        for user, sees in [("administrator", True), ("other", False)]:
            response = call(secured, user, request, body)
            assert (response.ok, "secret" in response.text) == (True, sees), response.text
