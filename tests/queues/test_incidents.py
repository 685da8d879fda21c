"""Everyday incidents with the default thresholds, on a clock that runs faster than real time."""

import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest

from broker import ENVIRONMENT, ROOT
from checks import HOUR_MS, having, until
from client import TIMEOUT_S
from clients import Clients, listed

LIBFAKETIME = ROOT / "target/clients/bin/libfaketimeMT.so.1"
LISTED_WITHIN_MS = 120_000
STUCK = 5
CRASHING_WORKER = """
import os, sys, pika
address = pika.ConnectionParameters("127.0.0.1", int(sys.argv[1]))
channel = pika.BlockingConnection(address).channel()
channel.basic_consume("jobs", lambda *_: os._exit(0))
channel.start_consuming()
"""
# The codes that each queue may have, and words of its cause.
FAULTS = {
    "wrong": ({"no_consumer"}, "no consumer"),
    "hung": ({"consumer_not_acking"}, "has not acknowledged"),
    "outage": ({"retrying", "backoff"}, "HTTP 503"),
    "missing": ({"missing_handler"}, 'no handler for jobs of type "missing-pdf"'),
    "older": ({"missing_handler"}, 'do not know the argument "cents" of type "older-work"'),
    "poison": ({"worker_lost"}, 'of type "poison-work" has lost its worker'),
    "mixed": ({"failing_type"}, 'type "mixed-sms" have failed'),
}


@pytest.fixture
def stage(start_broker, monkeypatch):
    """Starts a broker and the roles of `incidents.py`, whose clocks run `speed` times as fast."""
    assert LIBFAKETIME.is_file(), "run `make clients` first"
    with ExitStack() as stack:

        def start(speed, roles, *options):
            faked = ENVIRONMENT | {
                "LD_PRELOAD": str(LIBFAKETIME),
                "FAKETIME": f"+0 x{speed}",
                "PYTHONPATH": str(ROOT / "sdk/python/src"),
            }
            monkeypatch.setattr("broker.ENVIRONMENT", faked)
            broker = start_broker("--shards=1")
            monkeypatch.undo()
            url = f"http://127.0.0.1:{broker.ports['http']}"
            for role in roles:
                command = [sys.executable, Path(__file__).with_name("incidents.py"), url, role]
                pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
                process = subprocess.Popen([*command, *options], env=faked, **pipes)
                stack.enter_context(process)
            assert process.stdout.readline() == b"started\n"
            return broker

        yield start


def samples(broker, duration_ms):
    """Yields the time and the items of each attention list, for this long on the broker's clock."""

    def later_than(at_ms):
        report = broker.api("GET", "attention")
        return (report["sampled_at_ms"] or 0) > at_ms and report

    start_ms = at_ms = until(lambda: later_than(0), "the queues are sampled")["sampled_at_ms"]
    while True:
        report = until(lambda at_ms=at_ms: later_than(at_ms), "the queues are sampled again")
        at_ms = report["sampled_at_ms"]
        if at_ms - start_ms > duration_ms:
            return
        yield at_ms - start_ms, {it["queue"]: it for it in report["items"]}


@pytest.mark.parametrize("options", [[], ["backoff"]], ids=["default retries", "backoff"])
def test_each_incident_is_listed_with_its_cause(stage, options):
    broker = stage(5, ["supervisor", "faulty"], *options)
    found = {}
    for at_ms, items in samples(broker, LISTED_WITHIN_MS):
        assert items.keys() <= FAULTS.keys(), items
        for queue, item in items.items():
            codes, words = FAULTS[queue]
            assert item["code"] in codes and words in item["cause"], item
            found.setdefault(queue, at_ms)
    print(found)
    assert found.keys() == items.keys() == FAULTS.keys(), found
    assert "HTTP 503" in items["mixed"]["subject"]["error"]
    assert items["poison"]["subject"]["message_id"] in items["poison"]["cause"]

    status = broker.tanda("status", status=STUCK)
    for queue in ("outage", "missing", "older", "poison", "mixed"):
        codes, words = FAULTS[queue]
        findings = broker.api("GET", f"queues/{queue}/explain")["findings"]
        (finding,) = [it for it in findings if it["code"] in codes]
        assert words in finding["cause"] and words in status
        assert not any(it in finding["advice"] for it in ("cancel", "purge", "ttl"))
        assert having(code="failing_tenant") not in findings
        assert having(severity="ok") not in findings
    for queue in ("outage", "poison"):
        (counts,) = broker.api("GET", f"queues/{queue}/times")["types"]
        assert counts["failed"] >= 3


def test_an_hour_with_occasional_failures_and_a_deployment_raises_nothing(stage):
    broker = stage(20, ["healthy"], "backoff")
    for at_ms, items in samples(broker, HOUR_MS):
        assert not items, at_ms
    types = broker.api("GET", "queues/app/times")["types"]
    failed, completed = (sum(it[count] for it in types) for count in ("failed", "completed"))
    assert len(types) == 2 and completed > 500
    assert failed >= completed // 100 - 1


def test_a_job_that_loses_its_amqp_workers_is_listed_until_it_succeeds(start_broker):
    broker = start_broker("--attention-threshold=1s")
    worker = [sys.executable, "-c", CRASHING_WORKER, str(broker.ports["amqp"])]
    with Clients(broker) as clients:
        clients.amqp.queue_declare("jobs", durable=True)
        clients.amqp.basic_publish("", "jobs", "poison")
        for _ in range(3):
            subprocess.run(worker, check=True, timeout=TIMEOUT_S)
        method, _, _ = next(clients.amqp.consume("jobs"))
        item = listed(broker, "worker_lost")
        assert "has lost its worker 3 times" in item["cause"]
        assert "warning [worker_lost]" in broker.tanda("queue", "explain", "jobs")
        clients.amqp.basic_ack(method.delivery_tag)
        until(lambda: not broker.api("GET", "attention")["items"], "the entry ends")
