"""Stored queues keep their behaviour. The README of the fixtures describes the data."""

import pytest
from tanda import fila

from broker import unpack
from clients import Clients

# Release 0.1.1 stored these arguments without reading them.
IGNORED = {
    "x-max-attempts": 1,
    "x-visibility-timeout": 1,
    "x-dead-letter-queue": "nowhere",
    "x-dead-letter-on": "failure",
    "x-ttl-header": "ttl",
    "x-priority-header": "priority",
    "x-ordering": "queue",
    "x-missing-ordering-key": "reject",
    "x-dedup-key": ["header:tenant"],
    "x-retry-backoff": "fixed",
    "x-retry-initial-ms": 3_600_000,
    "x-throttles": [{"name": "slow", "max_deliveries": 1, "window_ms": 3_600_000}],
    "x-on-enqueue": "function on_enqueue(msg) error('ran') end",
    "x-on-failure": "function on_failure(msg) return { action = 'dlq' } end",
}
DECLARED = {
    "classic": IGNORED | {"x-max-priority": 9},
    "quorum": IGNORED | {"x-queue-type": "quorum"},
    "invalid": dict.fromkeys(IGNORED, -7),
}
SUFFIXES = ["early", "late"]


@pytest.fixture(params=["data", "backup"])
def open_fixture(request, start_broker, tmp_path):
    def connect(archive, *flags):
        unpack(archive, request.param, tmp_path)
        broker = start_broker(*flags)
        # The second start reads what the first one added.
        broker.restart()
        return Clients(broker)

    return connect


def test_the_queues_of_0_1_1_keep_their_settings(open_fixture):
    with open_fixture("queues-0.1.1") as clients:
        clients.expect("parked", *(f"{kind}-{it}" for it in SUFFIXES for kind in DECLARED))
        for suffix in SUFFIXES:
            check_created(clients, f"fila-{suffix}")
            for kind, arguments in DECLARED.items():
                clients.amqp.queue_declare(f"{kind}-{suffix}", durable=True, arguments=arguments)
                check_declared(clients, f"{kind}-{suffix}")


def overflow(clients, queue):
    """The operator's limit of three drops the stored message. Only `tenant` has a meaning."""
    clients.wait_for_depth(queue, 1)
    for body in "159":
        clients.send(queue, body, {"tenant": "a", "ttl": "0", "priority": body})


def check_created(clients, queue):
    """The policies would expire the queue and its messages, if all their keys applied."""
    overflow(clients, queue)
    for attempt in [1, 2]:
        message = clients.fail(queue)
        assert (message["attempts"], message["fairness_key"]) == (attempt, "a")
    clients.expect(queue, "5", "9")
    clients.publish(queue, "discarded", expiration="0")
    clients.expect(queue)
    clients.wait_for_depth(f"{queue}.dlq", 7)
    dead = sorted(clients.get(f"{queue}.dlq", auto_ack=True)[2].decode() for _ in range(7))
    assert dead == ["1", *["dead"] * 4, "discarded", "stored"]
    clients.expect("parked")


def check_declared(clients, queue):
    overflow(clients, queue)
    clients.expect("parked", "stored")
    assert [clients.fail(queue)["attempts"] for _ in range(3)] == [1, 2, 3]
    clients.expect("parked", "1")
    assert [clients.get(queue)[2] for _ in range(2)] == [b"5", b"9"]


def test_the_dead_letters_of_0_1_1_show_their_cause(open_fixture):
    with open_fixture("queues-0.1.1") as clients:
        for queue, expected in [
            ("fila-early.dlq", ["max_attempts", "fila-early", "boom"]),
            ("parked", ["delivery_limit", "classic-early", "boom"]),
        ]:
            headers = clients.get(queue)[1].headers
            found = [headers[f"x-dead-letter-{it}"] for it in ["reason", "source", "error"]]
            assert (found, len(headers["x-death"])) == (expected, 1)


def test_the_settings_controls_and_bound_keys_of_format_5_open(open_fixture, tmp_path):
    # The TTLs last less than a day, so the broker must continue from its stored clock.
    with open_fixture("format-5", "--clock-trust-after-reboot=false") as clients:
        for suffix in SUFFIXES:
            queue = f"settings-{suffix}"
            assert clients.settings(queue, "policy") == {"max-length-bytes": 5000}
            own = {"max-length": 2, "message-ttl": 12 * 3_600_000}
            assert clients.settings(f"{queue}.dlq", "queue").items() >= own.items()
            assert clients.pop(queue)["fairness_key"] == "high"
            headers = clients.get(f"{queue}.dlq", auto_ack=True)[1].headers
            assert headers["x-dead-letter-error"] == "boom"
            clients.publish(suffix, "bound", "amq.direct")
            clients.expect(f"{queue}.dlq", "bound")

            queue = f"updated-{suffix}"
            clients.amqp.queue_declare(queue, durable=True, arguments={"x-max-attempts": 9})
            assert clients.settings(queue)["max-attempts"] == 1
            assert clients.pop(f"parked-{suffix}")["headers"]["x-dead-letter-source"] == queue

            check_controlled(clients, f"controlled-{suffix}")

            address = f"127.0.0.1:{clients.broker.ports['fila']}"
            with fila.Client(address, api_key=(tmp_path / f"{suffix}.key").read_text()) as tenant:
                assert tenant.admin.list_config() == {"tier": suffix}
        assert clients.fila.admin.list_config() == {}


def check_controlled(clients, queue):
    controls = clients.broker.api("GET", f"queues/{queue}/controls")
    assert controls["pause"]["ends_at_ms"] is not None
    limited, paused = controls["fairness_keys"]
    assert (limited["key"], limited["limit"], limited["weight"]) == ("limited", 3, 2)
    assert (paused["key"], paused["pause"]["ends_at_ms"]) == ("paused", None)
    assert clients.amqp.basic_get(queue)[0] is None
    for target, body in [({}, b"released"), ({"fairness_key": "paused"}, b"held")]:
        clients.http("PUT", f"queues/%2F/{queue}/resume", target)
        assert clients.get(queue, auto_ack=True)[2] == body
        assert clients.amqp.basic_get(queue)[0] is None
    assert clients.broker.api("GET", f"queues/{queue}/explain")["counts"]["delayed"] == 1


def test_the_orphans_of_format_5_open(start_broker, tmp_path):
    unpack("format-5-orphans", "data", tmp_path)
    with Clients(start_broker("--shards=2")) as clients:
        _, properties, body = clients.get("target", auto_ack=True)
        (death,) = properties.headers["x-death"]
        assert (body, death["queue"], death["reason"]) == (b"waiting", "waiting", "rejected")
        clients.expect("target")


def test_a_partial_copy_of_format_5_opens(start_broker, tmp_path):
    unpack("format-5-copy", "data", tmp_path)
    with Clients(start_broker("--shards=2")) as clients:
        clients.expect("moving", *(f"{it:02000}" for it in range(900)))
