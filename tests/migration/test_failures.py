"""What a slow, refusing or deleted queue costs in deliveries and duplicates."""

import json

import pika
import pytest

from migration import QUORUM, Migration, numbered
from mocks import Request, Response, http_api
from servers import RABBITMQ, until

BODIES = [b"%03d" % it * 100 for it in range(20)]


def delivery_counts(migration: Migration) -> list[int]:
    messages = migration.take(migration.source, "jobs")
    return [(it[2]["headers"] or {}).get("x-delivery-count", 0) for it in messages]


def test_only_the_bytes_that_fit_are_read(migration: Migration) -> None:
    source, target, vhost = migration.source, migration.target, migration.vhost
    migration.fill("jobs", BODIES, arguments=QUORUM)
    until(lambda: source.api("GET", f"queues/{vhost}")[0].get("messages") == 20, "it is listed")
    target.add_vhost(vhost)
    policy = {"pattern": "jobs", "definition": {"max-length-bytes": 2200}}
    target.api("PUT", f"policies/{vhost}/p", policy)
    assert "the queue is full" in migration.finish(code=1)
    assert delivery_counts(migration) == [1] + [0] * 12


def test_a_slow_target_gets_fewer_messages_and_no_duplicates(migration: Migration) -> None:
    target, vhost = migration.target, migration.vhost
    migration.fill("jobs", [])
    migration.finish()
    migration.fill("jobs", BODIES)
    sizes = []

    def store_one(request: Request) -> Response:
        bodies = [it for it in BODIES if it in request.body]
        if request.is_batch():
            sizes.append(len(bodies))
            request.body = request.body[: len(request.body) // len(bodies)]
        status, value = request.forward(target)
        if len(bodies) > 1:
            value["refusal"] = {"message": "full", "is_full": True}
        return status, value

    with http_api(store_one) as url, target.channel(vhost) as channel:
        channel.basic_consume("jobs", print)
        error = migration.run("--yes", "--finish", "--timeout=150ms", "--url", url).stderr
    assert "frees room too slowly" in error
    assert max(sizes[10:]) <= 4
    assert migration.bodies(target, "jobs") == BODIES


def test_a_refusal_that_no_check_finds_needs_retry(migration: Migration) -> None:
    target, vhost = migration.target, migration.vhost
    migration.fill("jobs", numbered(5), arguments=QUORUM)
    target.add_vhost(vhost)
    policy = {"pattern": "jobs", "definition": {"max-length-per-key": 1}}
    target.api("PUT", f"policies/{vhost}/p", policy)
    for flags in ([], [], ["--retry"], [], ["--retry"]):
        assert "pass --retry" in migration.finish(*flags, code=1)
    counts = delivery_counts(migration)
    if RABBITMQ:
        # A message that is requeued again goes behind the other requeued ones.
        assert len(counts) == 4 and 3 <= sum(counts) <= len(counts) + 2
    else:
        first, *others = counts
        assert first == 3 and len(others) == 3 and max(others) <= 1


def test_lost_responses_duplicate_at_most_one_window(migration: Migration) -> None:
    migration.fill("jobs", BODIES)
    native = set()

    def lose_response(request: Request) -> Response:
        native.add("x-tanda-native" in request.headers)
        response = request.forward(migration.target)
        return (504, {}) if request.is_batch() else response

    with http_api(lose_response) as url:
        for _ in range(2):
            assert "pass --retry" in migration.finish("--window=4", "--url", url, code=1)
    migration.finish("--retry")
    bodies = migration.bodies(migration.target, "jobs")
    assert list(dict.fromkeys(bodies)) == BODIES and len(bodies) <= len(BODIES) + 4
    assert native == {True}


@pytest.mark.parametrize("side", ["source", "target"])
def test_a_deleted_queue_is_reported(migration: Migration, side: str) -> None:
    migration.fill("jobs", [b"x"])

    def delete_queue(request: Request) -> Response:
        response = request.forward(migration.target)
        if request.is_batch() if side == "target" else "/import?" in request.path:
            getattr(migration, side).request("DELETE", f"queues/{migration.vhost}/jobs")
        return response

    with http_api(delete_queue) as url:
        output = migration.finish("--json", "--url", url, code=int(side == "target"))
    [row] = json.loads(output)["queues"]
    if side == "target":
        assert "deleted on Tanda after 1 message moved" in row["error"]
    else:
        assert (row["moved"], row["deleted_at_source"]) == (0, 1)


def test_the_delivery_count_of_the_source_is_not_stored(migration: Migration) -> None:
    migration.fill("jobs", [], arguments=QUORUM)
    headers = [None, {"own": 1}]
    with migration.source.channel(migration.vhost) as channel:
        channel.confirm_delivery()
        for it in headers:
            channel.basic_publish("", "jobs", b"x", pika.BasicProperties(headers=it))
            assert channel.basic_get("jobs")[0]
    migration.finish()
    assert [it[2]["headers"] for it in migration.take(migration.target, "jobs")] == headers
