"""A broker with every listener, and a client of each protocol."""

import re
from collections.abc import Callable
from contextlib import ExitStack

import pika
import requests
from tanda import fila

from amaquet import Amaquet
from broker import Broker
from checks import until
from client import TIMEOUT_S, Json
from fire import Fire

PROTOCOLS = ["fila", "amqp", "firemq", "amaquet", "http"]
AMQP_FRAME_BYTES = 8192  # The smallest that pika accepts.


def listed(broker: Broker, code: str, meanwhile: Callable[[], object] = lambda: None) -> Json:
    """Waits for an item with this code."""

    def find() -> Json | None:
        meanwhile()
        items = broker.http("GET", "attention")[1].get("items", [])
        return next((it for it in items if it["code"] == code), None)

    return until(find, f"a queue is listed with {code}")


def metric(broker: Broker, name: str, queue: str) -> float | None:
    """The value of a queue's series, if it has one."""
    text = requests.get(f"http://127.0.0.1:{broker.ports['http']}/metrics", timeout=TIMEOUT_S).text
    found = re.search(rf'^{name}{{vhost="/",queue="{re.escape(queue)}"}} (.+)', text, re.MULTILINE)
    return found and float(found[1])


class FullBroker(Broker):
    listeners = (*(f"--{it}=127.0.0.1:0" for it in PROTOCOLS), "--script-time-limit=1s")


class Clients(ExitStack):
    def __init__(self, broker):
        super().__init__()
        self.broker, ports = broker, broker.ports
        self.fila = self.enter_context(fila.Client(f"127.0.0.1:{ports['fila']}"))
        address = pika.ConnectionParameters("127.0.0.1", ports["amqp"], frame_max=AMQP_FRAME_BYTES)
        self.amqp = self.enter_context(pika.BlockingConnection(address)).channel()
        self.amqp.confirm_delivery()
        self.fire = Fire(f"fire://127.0.0.1:{ports['firemq']}/")
        self.callback(self.fire.abort)
        self.amaquet = Amaquet(ports["amaquet"], greet=False)
        self.callback(self.amaquet.close)

    def http(self, method, path, body=None):
        url = f"http://127.0.0.1:{self.broker.ports['http']}/api/{path}"
        response = requests.request(method, url, json=body, timeout=TIMEOUT_S)
        assert response.ok, f"{method} {path} {body}: {response.text}"
        return response.json() if response.content else None

    def create(self, queue, settings):
        self.broker.api("POST", f"queues/{queue}/settings", settings)

    def update(self, queue, settings):
        self.broker.api("PATCH", f"queues/{queue}/settings", settings)

    def settings(self, queue, source=None):
        """The effective values, or only those from `source`."""
        report = self.broker.api("GET", f"queues/{queue}/settings")["settings"]
        return {name: it["value"] for name, it in report.items() if source in (None, it["source"])}

    def send(self, queue, body, headers=None, key=None):
        self.fila.producer.send(fila.Message(queue, body, headers=headers, fairness_key=key))

    def publish(self, queue, body, exchange="", **properties):
        properties = pika.BasicProperties(delivery_mode=2, **properties)
        self.amqp.basic_publish(exchange, queue, body, properties)

    def pop(self, queue):
        reply = self.amaquet.call("queue.pop", queue=queue, wait_ms=20_000)
        (message,) = reply["messages"]
        return message

    def fail(self, queue, error="boom"):
        """Fails the next message, and returns it."""
        message = self.pop(queue)
        self.amaquet.call("queue.nack", queue=queue, ids=[message["id"]], error=error)
        return message

    def get(self, queue, auto_ack=False):
        """Waits for a message over AMQP, and returns its method, properties and body."""

        def message():
            got = self.amqp.basic_get(queue, auto_ack)
            return got[0] and got

        return until(message, f"{queue} has a message")

    def reject(self, queue, requeue=False):
        self.amqp.basic_reject(self.get(queue)[0].delivery_tag, requeue)

    def wait_for_depth(self, queue, depth):
        def has_depth():
            return self.broker.api("GET", f"queues/{queue}")["counts"]["depth"] == depth

        until(has_depth, f"{queue} has {depth} messages")

    def expect(self, queue, *bodies):
        """Empties a queue, which must have these messages."""
        self.wait_for_depth(queue, len(bodies))
        assert tuple(self.get(queue, auto_ack=True)[2].decode() for _ in bodies) == bodies
