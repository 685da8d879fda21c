"""Data of format version 6, and the keys of release 0.1.2. The fixtures' README describes them."""

import re

import pytest

import stored_records
from broker import FIXTURES, ROOT, unpack
from checks import having, until
from clients import Clients

both_sources = pytest.mark.parametrize("source", ["data", "backup"])


def ledger(clients, queue):
    return clients.broker.api("GET", f"queues/{queue}")["ledger"]


@both_sources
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


@both_sources
def test_the_jobs_of_format_6_open(start_broker, tmp_path, source):
    unpack("format-6-jobs", source, tmp_path)
    broker = start_broker("--clock-trust-after-reboot=false")
    broker.restart()
    with Clients(broker) as clients:
        for suffix in ["early", "late"]:
            check_schedules(clients, suffix)
            settings = clients.settings(f"debounce-{suffix}", "queue")
            assert settings == having(debounce=0, overflow="drop-largest")
            assert ledger(clients, f"debounce-{suffix}")["departed"]["replaced"] == 1
            clients.expect(f"debounce-{suffix}", "1", "3")

            (postponed,) = broker.api("GET", f"queues/postponed-{suffix}/messages")["messages"]
            assert postponed == having(state="delayed", attempts=0)

            for key in ["kept", "forgotten"]:
                clients.publish(f"forgotten-{suffix}", key, headers={"x-idempotency-key": key})
            clients.expect(f"forgotten-{suffix}", "forgotten")
        assert broker.api("GET", "queues/delayed")["counts"]["delayed"] == 34_000
        assert ledger(clients, "paged")["departed"]["purged"] == 10_000


def check_schedules(clients, suffix):
    api = clients.broker.api
    (daily,) = api("GET", f"queues/schedules-{suffix}/schedules")["schedules"]
    assert daily == having(name="daily", cron="0 9 * * mon-fri", time_zone="Europe/Berlin")
    assert daily == having(spread_ms=60_000, catch_up_ms=1000, id_header="id", paused=False)
    assert daily["message"] == having(payload="report", fairness_key="acme", weight=3, priority=2)
    assert daily["message"] == having(headers={"task": "report"}, ttl_ms=3_600_000)

    ticks = f"ticks-{suffix}"
    tick = api("GET", f"queues/{ticks}/schedules/tick")
    assert tick["paused"]
    assert clients.get(ticks, auto_ack=True)[1].headers["x-scheduled-at"] == tick["last_time"]
    if suffix == "late":
        api("POST", f"queues/{ticks}/schedules/tick/resume")
        until(lambda: ledger(clients, ticks)["arrived"] == 2, "the schedule continues")


def test_the_fixtures_have_every_kind_of_record():
    page = (ROOT / "docs/development/formats/records.md").read_text()
    table = page[page.index("## Kinds") : page.index("**Positions**")]
    documented = {int(kind): name for kind, name in re.findall(r"(?m)^\| (\d+) \| (\w+)", table)}
    # Version 6 adds no kind to the records of a corrected clock or of a deleted queue.
    names = ["7", "7-batches", "6", "6-groups", "6-jobs", "5-clock", "5-orphans"]
    names = [*(f"format-{it}" for it in names), "reports-10"]
    found = set().union(*(stored_records.kinds(FIXTURES / f"{it}.tar.gz") for it in names))
    assert "ScheduleFired" in documented.values()
    assert [name for kind, name in documented.items() if kind not in found] == []


@both_sources
def test_the_key_payload_of_0_1_2_still_names_a_header(start_broker, tmp_path, source):
    unpack("keys-0.1.2", source, tmp_path)
    with Clients(start_broker()) as clients:
        clients.amqp.queue_declare("declared", durable=True, arguments={"x-dedup-key": "payload"})
        for queue in ["declared", "by-policy"]:
            assert ledger(clients, queue)["arrived"] == 1
            for headers in [{"payload": "a"}, {}, {}]:
                clients.publish(queue, "same", headers=headers)
            clients.expect(queue, "stored", "same", "same")
