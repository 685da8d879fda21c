"""A cluster applies RabbitMQ's settings, and counts delayed messages, as one node does."""

import json
from contextlib import ExitStack
from pathlib import Path

import pika
import requests

from broker import Broker
from client import TIMEOUT_S
from clients import FullBroker
from cluster import Cluster

ALL = {"configure": ".*", "write": ".*", "read": ".*"}
DEFINITIONS = {
    "users": [{"name": "app", "password": "pw", "tags": ["administrator"]}],
    "permissions": [{"user": "app", "vhost": "/"} | ALL],
    "queues": [
        {"name": "typed", "vhost": "/", "arguments": {"x-queue-type": "classic"}},
        {"name": "untyped", "vhost": "/"},
    ],
}


def read(node: Broker, path: str, key: str) -> dict[str, object]:
    url = f"http://127.0.0.1:{node.ports['http']}/api/{path}"
    return {it["name"]: it[key] for it in requests.get(url, timeout=TIMEOUT_S).json()}


def test_every_node_has_the_users_types_and_counts_of_rabbitmq(tmp_path: Path) -> None:
    definitions, conf = tmp_path / "definitions.json", tmp_path / "rabbitmq.conf"
    definitions.write_text(json.dumps(DEFINITIONS))
    conf.write_text(f"load_definitions = {definitions}\ndefault_queue_type = quorum\n")
    with ExitStack() as stack:
        flags = [f"--rabbitmq-conf={conf}", "--auth-enabled=false"]
        cluster = Cluster(tmp_path, *flags, node=FullBroker)
        stack.callback(cluster.remove)
        cluster.form()
        for sent, node in enumerate(cluster.nodes, 1):
            assert read(node, "users", "tags") == {"app": ["administrator"]}
            assert read(node, "vhosts", "default_queue_type") == {"/": "quorum"}
            assert read(node, "queues", "type") == {"typed": "classic", "untyped": "quorum"}
            address = pika.URLParameters(f"amqp://app:pw@127.0.0.1:{node.ports['amqp']}")
            with pika.BlockingConnection(address) as connection:
                channel = connection.channel()
                channel.confirm_delivery()
                for delay_ms in (0, 86_400_000):
                    properties = pika.BasicProperties(headers={"x-delay": delay_ms})
                    channel.basic_publish("", "typed", b"", properties)
                for passive in (False, True):
                    declared = channel.queue_declare("typed", passive, durable=True)
                    assert declared.method.message_count == sent


def test_an_export_names_the_type_that_differs_from_the_default(tmp_path: Path) -> None:
    with ExitStack() as stack:
        for directory, flags in [("old", []), ("new", ["--queue-default-type=quorum"])]:
            (tmp_path / directory).mkdir()
            if flags:
                (tmp_path / "old/data").rename(tmp_path / "new/data")
            broker = FullBroker(tmp_path / directory, *flags)
            stack.callback(broker.remove)
            broker.wait_until_ready()
            address = pika.ConnectionParameters("127.0.0.1", broker.ports["amqp"])
            with pika.BlockingConnection(address) as connection:
                for name in ("old", directory):
                    connection.channel().queue_declare(name, durable=True)
            exported = json.loads(broker.tanda("definitions", "export"))
            broker.kill()
    types = {it["name"]: it["arguments"]["x-queue-type"] for it in exported["queues"]}
    assert types == {"old": "classic", "new": "quorum"}
