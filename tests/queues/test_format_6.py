"""Data of format version 6, and the keys of release 0.1.2. The fixtures' README describes them."""

import pytest

from broker import unpack
from clients import Clients

pytestmark = pytest.mark.parametrize("source", ["data", "backup"])


def ledger(clients, queue):
    return clients.broker.api("GET", f"queues/{queue}")["ledger"]


@pytest.mark.parametrize(("fixture", "shards"), [("format-6", 1), ("format-6-groups", 2)])
def test_format_6_opens(start_broker, tmp_path, source, fixture, shards):
    unpack(fixture, source, tmp_path)
    broker = start_broker(f"--shards={shards}", "--clock-trust-after-reboot=false")
    broker.restart()
    with Clients(broker) as clients:
        for suffix in ["early", "late"]:
            clients.expect(f"full-{suffix}", "filler")
            clients.expect(f"full-{suffix}", "done")
            clients.expect(f"open-{suffix}", "done")
            clients.expect(f"parked-{suffix}")
            clients.expect(f"jobs-{suffix}", "redriven")
            assert broker.api("GET", f"queues/ttl-{suffix}")["counts"]["delayed"] == 1

            keys = f"keys-{suffix}"
            for account in "12":
                clients.send(keys, "b", {"account": account})
            counts = ledger(clients, keys)
            assert (counts["arrived"], counts["duplicates"]) == (3, 2)
            assert counts["departed"]["dead_lettered_rejected"] == 1
            clients.expect(f"{keys}.dlq", "a")


def test_the_key_payload_of_0_1_2_still_names_a_header(start_broker, tmp_path, source):
    unpack("keys-0.1.2", source, tmp_path)
    with Clients(start_broker()) as clients:
        clients.amqp.queue_declare("declared", durable=True, arguments={"x-dedup-key": "payload"})
        for queue in ["declared", "by-policy"]:
            assert ledger(clients, queue)["arrived"] == 1
            for headers in [{"payload": "a"}, {}, {}]:
                clients.publish(queue, "same", headers=headers)
            clients.expect(queue, "stored", "same", "same")
