"""With default options, a FireMQ client loses no confirmed message."""

import pytest

from suite.checks import has


def test_a_confirmed_publish_to_a_missing_queue_fails(fire, name):
    fire.publish(name).error("unroutable", 312, outcome_unknown=False)
    [result] = fire.call("publish_many", messages=[{"exchange": "", "key": name, "body": b"x"}]).ok()[
        "results"
    ]
    has(result["error"], kind="unroutable")


def test_other_publishes_may_reach_no_queue(fire, name):
    fire.publish(name, mandatory=False).ok()
    fire.publish(name, exchange="amq.direct").ok()
    fire.call("publish", message={"exchange": "", "key": name, "body": b"x"}, confirm=False).ok()


def test_a_mandatory_publish_needs_a_confirm(fire, name):
    message = {"exchange": "", "key": name, "body": b"x", "mandatory": True}
    fire.call("publish", message=message, confirm=False).error("other")


def test_queues_exchanges_and_messages_are_durable(fire, broker, name):
    fire.declare(name)
    fire.call("declare_exchange", name=name, type="fanout").ok()
    fire.publish(name).ok()
    has(broker.api(f"queues/%2F/{name}"), durable=True)
    has(broker.api(f"exchanges/%2F/{name}"), durable=True)
    [message] = broker.api(
        f"queues/%2F/{name}/get", "POST", {"count": 1, "ackmode": "ack_requeue_false", "encoding": "auto"}
    )
    has(message["properties"], delivery_mode=2)


@pytest.mark.parametrize(("op", "fields"), [("declare_queue", {}), ("declare_exchange", {"type": "fanout"})])
def test_only_rusts_default_accepts_what_is_transient(fire, name, op, fields):
    fire.call(op, name=name, durable=False, **fields).ok()
    fire.call(op, name=name, durable=True, **fields).error("server", 406)
    fire.call(op, name=name, auto_delete=True, **fields).error("server", 406)
    if fire.driver.sdk == "rust":
        fire.call(op, name=name, **fields).ok()
