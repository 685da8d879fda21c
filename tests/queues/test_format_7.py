"""Data of format version 7 and of release 0.1.3. The fixtures' README describes them."""

from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path

import pytest
from pika.exceptions import ChannelClosedByBroker

from broker import Broker, unpack
from checks import until
from clients import Clients


@pytest.mark.parametrize("source", ["data", "backup"])
@pytest.mark.parametrize("fixture", ["format-7", "meanings-0.1.3"])
def test_stored_objects_keep_their_meaning(start_broker, tmp_path, source, fixture):
    unpack(fixture, source, tmp_path)
    broker = start_broker("--clock-trust-after-reboot=false")
    broker.restart()
    is_new = fixture == "format-7"
    with Clients(broker) as clients:
        for suffix in ["early", "late"]:
            check_keys(clients, f"keys-{suffix}", is_new)
            check_schedules(broker, f"schedules-{suffix}", is_new)
            check_postponement(clients, f"postponed-{suffix}", is_new)


@pytest.mark.parametrize("source", ["data", "backup"])
def test_throttles_of_data_groups_keep_their_deliveries(start_broker, tmp_path, source):
    unpack("throttles-7", source, tmp_path)
    broker = start_broker("--clock-trust-after-reboot=false", "--shards=2")
    with Clients(broker) as clients:
        for name in ["owned", "shared"]:
            clients.get(name, auto_ack=True)
            (bucket,) = broker.api("GET", f"throttles/{name}")["buckets"]
            assert bucket["counted"] == [3]


@pytest.mark.parametrize("source", ["data", "backup"])
def test_keys_stay_expired_and_implicit_exchanges_are_evicted(
    start_broker: Callable[..., Broker], tmp_path: Path, source: str
) -> None:
    unpack("expiry-7", source, tmp_path)
    broker = start_broker("--clock-trust-after-reboot=false", "--limits-exchanges-max=7")
    with Clients(broker) as clients:
        for key in ["expired", "live"]:
            clients.publish("jobs", key, headers={"x-idempotency-key": key})
        assert broker.api("GET", "queues/jobs")["counts"]["depth"] == 1
        assert clients.amqp.basic_get("jobs")[2] == b"expired"
        clients.amqp.exchange_declare("implicit", passive=True)
        clients.amqp.exchange_declare("new")
        clients.amqp.exchange_declare("declared", passive=True)
        with pytest.raises(ChannelClosedByBroker, match="NOT_FOUND"):
            clients.amqp.exchange_declare("implicit", passive=True)


@pytest.mark.parametrize("source", ["data", "backup"])
def test_keys_keep_their_outcomes(
    start_broker: Callable[..., Broker], tmp_path: Path, source: str
) -> None:
    unpack("outcomes-7", source, tmp_path)
    broker = start_broker("--clock-trust-after-reboot=false")
    kinds = ["completed", "purged", "dead_lettered"]
    for key in ["unknown", *(f"{kind}-{it}" for kind in kinds for it in ["early", "late"])]:
        shown = broker.api("GET", f"queues/jobs/messages/{key}?by=idempotency_key&outcome=true")
        assert shown["outcome"]["kind"] == key.split("-")[0]


@pytest.mark.parametrize("source", ["data", "backup"])
def test_batches_costs_and_overrides_continue(start_broker, tmp_path, source):
    unpack("format-7-batches", source, tmp_path)
    broker = start_broker("--clock-trust-after-reboot=false")
    fields = ["state", "pending", "completed", "failed"]
    with Clients(broker) as clients:
        for suffix in ["early", "late"]:
            queue, final = f"pages-{suffix}", f"final-{suffix}"
            batches = broker.api("GET", f"queues/{queue}/batches")["batches"]
            assert {it["name"]: [it[field] for field in fields] for it in batches} == {
                "cancelled": ["cancelled", 0, 0, 0],
                "closed": ["closed", 1, 0, 1],
                "open": ["open", 0, 1, 0],
                "waiting": ["finished", 0, 1, 0],
            }
            (bucket,) = broker.api("GET", f"throttles/{queue}")["buckets"]
            (limit,) = bucket["effective_limits"]
            assert (limit["counted"], limit["max_deliveries"]) == (2100, 9000)
            clients.update(final, {"max-length": None})
            clients.expect(final, "waiting")
            broker.tanda("redrive", queue)
            clients.expect(queue, "closed", "closed")
            clients.expect(final, "closed")
            shown = broker.api("GET", f"queues/{queue}/batches/closed?fairness_key=acme")
            assert [shown[it] for it in fields] == ["finished", 0, 2, 0]


def check_keys(clients, queue, is_new):
    for tenant in "ab":
        clients.publish(queue, tenant, headers={"tenant": tenant, "x-idempotency-key": "k"})
    assert clients.broker.api("GET", f"queues/{queue}")["counts"]["depth"] == (2 if is_new else 3)


def check_schedules(broker, queue, is_new):
    mondays = broker.api("GET", f"queues/{queue}/schedules/mondays")
    days = {datetime.fromtimestamp(it / 1000, UTC).weekday() for it in mondays["next_times"]}
    assert (days == {0}) == is_new
    assert ("warnings" in mondays) != is_new
    if is_new:
        twice = broker.api("GET", f"queues/{queue}/schedules/twice")
        assert twice["missed"]["cause"] == "duplicate"


def check_postponement(clients, queue, is_new):
    def dead_letters():
        return clients.broker.api("GET", f"queues/{queue}.dlq/messages")["messages"]

    clients.update(queue, {"message-ttl": 1})
    (letter,) = until(dead_letters, "the job has expired")
    assert letter["state"] == ("ready" if is_new else "delayed")
