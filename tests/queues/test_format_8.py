"""Data of format version 8. The fixtures' README describes it."""

import pytest

from broker import unpack
from clients import Clients


@pytest.mark.parametrize("source", ["data", "backup"])
def test_throttles_and_overrides_keep_their_units(start_broker, tmp_path, source):
    unpack("throttles-8", source, tmp_path)
    broker = start_broker("--clock-trust-after-reboot=false")
    overrides = broker.api("GET", "throttle-limits")["overrides"]
    assert [(it["throttle"], it["counts"]) for it in overrides] == [
        ("early", "cost"),
        ("late", "cost"),
    ]
    with Clients(broker) as clients:
        for name in ["early", "late"]:
            for queue in [f"{name}-deliveries", f"{name}-cost"]:
                clients.get(queue, auto_ack=True)
                assert clients.amqp.basic_get(queue)[0] is None
                clients.wait_for_depth(queue, 1)


@pytest.mark.parametrize("source", ["data", "backup"])
def test_queues_keep_their_type_header(start_broker, tmp_path, source):
    unpack("types-8", source, tmp_path)
    broker = start_broker()
    for queue in ["early", "late"]:
        (message,) = broker.api("GET", f"queues/{queue}/messages")["messages"]
        assert message["job_type"] == "mail"
