"""Dead letters grouped by error, and jobs on one group or one message."""

import json

import pika
import pytest

from checks import having, until
from client import Json
from clients import Clients

PATTERNS = {
    "order * not found": ["order 17 not found", "order 123456 not found"],
    "order * not found in Zürich": ["order 17 not found in Zürich"],
    "account * is closed": ["account a1 is closed", "account a11 is closed"],
    "HTTP 503 after *": ["HTTP 503 after 30s", "HTTP 503 after 5ms"],
    "HTTP 404 after *": ["HTTP 404 after 30s"],
    "API answered 503": ["API answered 503"],
    "got (429) from *.*.*.*:*": ["got (429) from 10.0.0.1:443", "got (429) from 10.0.0.2:500"],
    "no reply in * ms for #*": ["no reply in 500 ms for #404", "no reply in 90 ms for #7"],
    "S3Error: *": ["S3Error: abcdefab-abcd-7000-8000-00000000000a", "S3Error: f3a9c1"],
    "* 5\0*": ["* 5\x009"],
    "": [""],
}


def fail_with(clients: Clients, queue: str, errors: list[str]) -> str:
    """Returns the name of the dead-letter queue."""
    clients.create(queue, {"max-attempts": 1})
    for error in errors:
        clients.send(queue, error, {"size": str(len(error))})
        clients.fail(queue, error)
    clients.wait_for_depth(f"{queue}.dlq", len(errors))
    return f"{queue}.dlq"


def counts(clients: Clients, queue: str) -> dict[str, int]:
    groups = clients.broker.api("GET", f"queues/{queue}/dead-letters")["groups"]
    return {it["error"]: it["count"] for it in groups}


def run_job(clients: Clients, path: str, selection: Json) -> None:
    job = clients.broker.api("POST", path, {"filter": selection})["id"]
    until(lambda: clients.broker.api("GET", f"{path}/{job}")["state"] == "done", "the job is done")


@pytest.mark.parametrize("kind", ["redrives", "removals"])
def test_a_job_takes_exactly_one_group(clients: Clients, name: str, kind: str) -> None:
    queue = fail_with(clients, name, [error for it in PATTERNS.values() for error in it])
    left = {pattern: len(errors) for pattern, errors in PATTERNS.items()}
    run_job(clients, f"queues/{queue}/{kind}", {"reason": "expired", "error": "S3Error: *"})
    for pattern, errors in PATTERNS.items():
        assert counts(clients, queue) == left
        run_job(clients, f"queues/{queue}/{kind}", {"reason": "max_attempts", "error": pattern})
        clients.expect(name, *(errors if kind == "redrives" else []))
        del left[pattern]
    assert counts(clients, queue) == {}


@pytest.mark.parametrize("kind", ["redrives", "removals"])
def test_a_job_takes_one_message_and_no_unset_value(clients: Clients, name: str, kind: str) -> None:
    queue = fail_with(clients, name, ["a", "b 1", "c"])
    path = f"queues/{queue}/{kind}"
    (message,) = clients.broker.api("GET", f"queues/{queue}/messages?error=b+2")["messages"]
    part = clients.broker.api("GET", f"queues/{queue}/dead-letters?header=size:3")
    assert part["groups"] == [having(example_id=message["id"], example_error="b 1")]
    run_job(clients, path, {"id": message["id"]})
    assert clients.broker.http("POST", path, {"filter": {"id": message["id"]}})[0] == 404
    unset = [{field: value} for field in ("id", "error") for value in ("", None)]
    for selection in [*unset, {"reason": "", "error": "a"}, {"reason": "\0a"}]:
        assert clients.broker.http("POST", path, {"filter": selection})[0] == 400, selection
    assert counts(clients, queue) == {"a": 1, "c": 1}


def test_a_request_is_bounded_and_the_command_adds_up_the_parts(
    clients: Clients, name: str
) -> None:
    clients.amqp.queue_declare(name)
    channel = clients.amqp.connection.channel()
    for number in range(2200):
        death = {"queue": "source", "reason": f"r{number}" if number % 2 else "common", "count": 1}
        channel.basic_publish("", name, "x", pika.BasicProperties(headers={"x-death": [death]}))
    clients.wait_for_depth(name, 2200)
    part = clients.broker.api("GET", f"queues/{name}/dead-letters")
    assert len(part["groups"]) == 100
    assert part["next_cursor"]
    whole = json.loads(clients.broker.tanda("queue", "dead-letters", name, "--json"))
    assert whole == having(examined=2200, ungrouped=1001, next_cursor=None)
    assert whole["groups"][0] == having(reason="common", count=1100, queues=["source"])
