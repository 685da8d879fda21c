"""Job batches over every protocol, and in the HTTP API, the CLI, status and backups."""

import json
import re
import shutil
from collections.abc import Callable
from urllib.parse import quote

import pytest
import requests
from pika.exceptions import AMQPError
from tanda import ServerError, fila

from broker import AUTHENTICATION, ENVIRONMENT, ROOT, Broker
from checks import having, until
from client import TIMEOUT_S, Json
from clients import Clients, listed
from test_celery_recipe import command, python, save_files, worker

Start = Callable[..., Broker]
BATCHED = {"batch-header": "upload"}
DOC = {"upload": "doc"}


def path(queue: str, action: str = "", batch: str = "doc", key: str = "") -> str:
    return f"queues/{queue}/batches/{quote(batch, safe='')}{action}?fairness_key={quote(key)}"


def create(clients: Clients, queue: str, settings: Json | None = None) -> str:
    """Returns a second queue, for final jobs."""
    clients.create(queue, BATCHED | (settings or {}))
    clients.create(f"{queue}-final", {})
    return f"{queue}-final"


def close(broker: Broker, queue: str, batch: str = "doc", key: str = "") -> Json:
    then = {"queue": f"{queue}-final", "payload": batch}
    return broker.api("POST", path(queue, "/close", batch, key), {"then": then})


def final_counts(clients: Clients, queue: str) -> list[int]:
    """Takes the only job of the queue."""
    headers = clients.get(queue, auto_ack=True)[1].headers
    assert clients.amqp.basic_get(queue)[0] is None
    return [int(headers[f"x-batch-{it}"]) for it in ("completed", "failed", "removed")]


def error(broker: Broker, method: str, url: str, body: object = None) -> tuple[int, str]:
    status, answer = broker.http(method, url, body)
    return status, answer["error"]["code"]


def restore_a_backup(broker: Broker) -> None:
    """Leaves the broker stopped."""
    broker.tanda("backup", "backup.tanda")
    broker.kill()
    shutil.rmtree(broker.directory / "data")
    broker.tanda("restore", "backup.tanda", "--data-dir=data")


def test_every_protocol_joins_a_batch(clients: Clients, name: str) -> None:
    broker = clients.broker
    final = create(clients, name, {"fairness-key": "tenant", "max-attempts": 1})
    headers = {"upload": "7", "tenant": "acme"}
    clients.send(name, "fila", headers)
    clients.publish(name, "amqp", headers=headers | {"upload": 7})
    clients.fire.publish("", name, b"firemq", headers=headers, persistent=True)
    clients.fire.until(lambda: not clients.fire.unsettled, "the confirm")
    clients.amaquet.call("queue.push", queue=name, messages=[{"payload": "x", "headers": headers}])
    body = {"routing_key": name, "payload": "http", "payload_encoding": "string"}
    body["properties"] = {"headers": headers}
    clients.http("POST", "exchanges/%2F/amq.default/publish", body)
    schedule = f"queues/{name}/schedules/s"
    broker.api("PUT", schedule, {"cron": "@yearly", "message": {"headers": headers}})
    broker.api("POST", f"{schedule}/run")
    clients.send(name, "in no batch", {"tenant": "acme"})
    assert close(broker, name, "7", "acme") == having(state="closed", pending=6, changed=True)

    clients.amqp.basic_ack(clients.get(name)[0].delivery_tag)
    clients.fire.get(name, no_ack=True)
    clients.amaquet.call("queue.ack", queue=name, ids=[clients.pop(name)["id"]])
    clients.fail(name)
    broker.api("POST", f"queues/{name}/purge")
    (job,) = until(
        lambda: broker.api("GET", f"queues/{final}/messages")["messages"], "it is stored"
    )
    assert job == having(fairness_key="acme", payload="7", headers=having(**{"x-batch": "7"}))
    assert final_counts(clients, final) == [3, 1, 2]
    assert close(broker, name, "7", "acme") == having(state="finished", total=6, changed=False)


def test_wrong_input_changes_nothing(clients: Clients, name: str) -> None:
    broker = clients.broker
    assert error(broker, "GET", path(name)) == (404, "queue_not_found")
    final = create(clients, name)
    clients.send(name, "job", DOC)
    for fields, text in [
        ({"queue": None}, '"queue" is missing'),
        ({"queue": ""}, "0 bytes"),
        ({"queue": f"{name}.dlq"}, "dead letters"),
        ({"body": "x"}, 'unknown field "body"'),
        ({"payload": {}}, "must be a string"),
        ({"payload": "*", "payload_encoding": "base64"}, "not valid base64"),
        ({"payload": "x" * 70_000}, "65536"),
        ({"content_type": "x" * 256}, "255"),
        ({"headers": {"n": 1}}, "must be a string"),
        ({"headers": {"x-batch": "a"}}, "x-batch"),
        ({"headers": {"x-fairness-key": "a"}}, "no effect"),
    ]:
        body = {"then": {"queue": final} | fields}
        status, answer = broker.http("POST", path(name, "/close"), body)
        assert (status, text in answer["reason"]) == (400, True), answer
    empty = {"allow_empty": True}
    for url, body, expected in [
        (path(name, "/close"), {"then": final}, (400, "bad_request")),
        (path(name, "/close"), {"fairness_key": "a"}, (400, "bad_request")),
        (path(name, "/cancel"), {"fairness_key": "a"}, (400, "bad_request")),
        (path(name, "/cancel") + "&fairness-key=a", None, (400, "bad_query")),
        (path(name, "/cancel") + "&fairness_key=a", None, (400, "bad_query")),
        (path(name, "/close", "x" * 256), empty, (400, "bad_request")),
        (path(name, "/close"), {"then": {"queue": "none"}}, (404, "final_queue_not_found")),
        (path(name, "/close", "other"), None, (404, "batch_not_found")),
        (path(name, "/cancel", key="other"), None, (404, "batch_not_found")),
        (path(final, "/close"), empty, (409, "no_batch_header")),
    ]:
        assert error(broker, "POST", url, body) == expected, url
    for query in ("state=done", "limit=0", "cursor=x", "key=a"):
        assert error(broker, "GET", f"queues/{name}/batches?{query}") == (400, "bad_query")
    for settings in ({"batch-header": "x-batch"}, {"script-failure": "park"}):
        assert broker.http("PATCH", f"queues/{name}/settings", settings)[0] == 400
    for wrong in ("", "..", "x" * 256):
        with pytest.raises(ServerError, match="INVALID_FRAME"):
            clients.send(name, "job", {"upload": wrong})
    with pytest.raises(AMQPError):
        clients.publish(name, "job", headers={"upload": ""})
    assert broker.api("GET", f"queues/{name}/batches")["batches"] == [
        having(name="doc", state="open", total=1, pending=1, final_job=None)
    ]


def test_lists_have_pages_and_names_are_any_text(clients: Clients, name: str) -> None:
    broker = clients.broker
    create(clients, name, {"batch-header": "header:upload"})
    assert broker.api("GET", f"queues/{name}/batch-header") == {"batch_header": "upload"}
    batches = [(key, it) for key in ("", "a&b +") for it in ("\x1b[2J", "close", "ü/?%")]
    for key, batch in batches:
        clients.send(name, "job", {"upload": batch}, key)
        assert broker.api("GET", path(name, "", batch, key)) == having(name=batch, total=1)
    first = broker.api("GET", f"queues/{name}/batches?limit=4")
    last = broker.api("GET", f"queues/{name}/batches?cursor={first['next_cursor']}")
    assert last == having(total=6, next_cursor=None)
    found = first["batches"] + last["batches"]
    assert [(it["fairness_key"], it["name"]) for it in found] == batches
    broker.tanda("batch", "close", name, "ü/?%", "--tenant=a&b +")
    for flag, count in [("--state=closed", 1), ("--tenant=", 3)]:
        assert len(json.loads(broker.tanda("batch", "list", name, flag, "--json"))) == count
    for arguments in (["list", name], ["show", name, "\x1b[2J"], ["close", name, "\x1b[2J"]):
        assert "\\u{1b}[2J" in broker.tanda("batch", *arguments)


def test_the_command_line(clients: Clients, name: str) -> None:
    final = create(clients, name)

    def batch(verb: str, *flags: str, status: int = 0) -> str:
        return clients.broker.tanda("batch", verb, name, "doc", *flags, status=status)

    batch("close", status=3)
    job = fila.Message(name, "job", headers=DOC, idempotency_key="k")
    clients.fila.producer.send(job)
    batch("close", "a payload without a queue", status=2)
    assert "1 pending job" in batch("close", "--then", final, "first")
    assert "changed nothing" in batch("close", "--then", final, "first")
    assert "already closed" in batch("close", "--then", "missing", status=1)
    clients.pop(name)
    assert "--yes" in batch("cancel", status=2)
    cancelled = json.loads(batch("cancel", "--yes", "--json"))
    assert cancelled == having(state="cancelled", pending=0, removed=1, changed=True)
    assert "already cancelled" in batch("cancel", "--yes")
    assert "already cancelled" in batch("close")

    # The cancellation has freed the idempotency key.
    clients.fila.producer.send(job)
    assert json.loads(batch("show", "--json")) == having(state="open", total=1, final_job=None)
    clients.expect(name, "job")
    batch("close", "--then", final, "second", "--header=a=b", "--content-type=text/plain")
    _, properties, body = clients.get(final, auto_ack=True)
    assert (body, properties.content_type, properties.delivery_mode) == (b"second", "text/plain", 2)
    assert properties.headers == having(a="b")
    until(lambda: "(stored)" in batch("show"), "the batch knows that its final job is stored")
    assert "already finished" in batch("cancel", "--yes", status=1)
    batch("close", "--tenant=other", "--allow-empty", "--then", final)
    assert final_counts(clients, final) == [0, 0, 0]


def test_a_failed_batch_is_listed_until_a_redrive_finishes_it(start_broker: Start) -> None:
    broker = start_broker("--shards=2", "--attention-threshold=200ms")
    with Clients(broker) as clients:
        final = create(clients, "q", {"max-attempts": 1})
        for batch, flags in ("doc", []), ("lenient", ["--always"]):
            clients.send("q", batch, {"upload": batch}, "acme")
            broker.tanda("batch", "close", "q", batch, "--tenant=acme", "--then", final, *flags)
            clients.fail("q")
        assert final_counts(clients, final) == [0, 1, 0]
        broker.tanda("queue", "remove", "q.dlq", "--header=upload=lenient", "--yes")
        until(lambda: "[batch_failed]" in broker.tanda("queue", "explain", "q"), "it is explained")
        assert "doc" in broker.tanda("batch", "list", "q", "--state=failed")
        assert 'Batch "doc" is failed' in broker.tanda("tenant", "show", "acme")
        until(lambda: "batch_failed" in json.dumps(broker.api("GET", "attention")), "it is listed")
    broker.kill()
    broker.restart()
    with Clients(broker) as clients:
        broker.tanda("redrive", "q")
        clients.expect("q", "doc")
        assert final_counts(clients, final) == [1, 0, 0]
    assert "[batch_failed]" not in broker.tanda("queue", "explain", "q")


def test_a_purged_batch_is_listed_until_it_is_cancelled(start_broker: Start) -> None:
    broker = start_broker("--attention-threshold=200ms")
    with Clients(broker) as clients:
        final = create(clients, "q")
        clients.send("q", "job", DOC, "acme")
        broker.tanda("batch", "close", "q", "doc", "--tenant=acme", "--then", final)
        broker.tanda("queue", "purge", "q", "--yes")
        advice = listed(broker, "batch_failed")["advice"]
        broker.tanda(*re.findall("`tanda (.*?)`", advice)[0].split(), "--yes")
        until(lambda: broker.api("GET", "attention")["status"] == "ok", "the batch is cancelled")
        clients.expect(final)


@pytest.mark.parametrize("shards", [1, 2])
def test_a_cancellation_removes_only_its_own_stored_final_job(
    start_broker: Start, shards: int
) -> None:
    broker = start_broker(f"--shards={shards}")
    with Clients(broker) as clients:
        final = create(clients, "q")
        clients.create("other", BATCHED)
        for queue, batch, key in [
            ("q", "doc", "acme"),
            ("q", "doc", "globex"),
            ("q", "next", "acme"),
            ("other", "doc", "acme"),
        ]:
            then = {"queue": final, "payload": f"{queue} {batch} {key}"}
            broker.api(
                "POST", path(queue, "/close", batch, key), {"then": then, "allow_empty": True}
            )
            shown = path(queue, "", batch, key)
            until(
                lambda at=shown: broker.api("GET", at)["final_job"]["state"] == "stored", "stored"
            )
        for changed in True, False:
            cancelled = broker.api("POST", path("q", "/cancel", key="acme"))
            assert cancelled == having(state="cancelled", changed=changed)
            assert cancelled["final_job"] == having(state="dropped")
        left = sorted(clients.get(final, auto_ack=True)[2] for _ in range(3))
        assert left == [b"other doc acme", b"q doc globex", b"q next acme"]
        clients.expect(final)
        assert error(broker, "POST", path("q", "/cancel", key="globex")) == (409, "batch_finished")
        assert "blocked" in broker.tanda("batch", "cancel", "q", "unsent", "--block", "--yes")


def test_a_close_checks_more_duplicates_than_a_body_has_values(clients: Clients, name: str) -> None:
    create(clients, name)
    jobs = [fila.Message(name, "", headers=DOC, idempotency_key=str(it)) for it in range(17_000)]
    duplicates = {
        str(it.id): str(key) for key, it in enumerate(clients.fila.producer.send_batch(jobs))
    }
    outside = clients.fila.producer.send(fila.Message(name, "", idempotency_key="outside"))
    for wrong, answer in [
        (duplicates | {str(outside.id): "outside"}, (409, "batch_duplicate")),
        ({"7": "k"}, (400, "bad_request")),
        ([], (400, "bad_request")),
    ]:
        assert error(clients.broker, "POST", path(name, "/close"), {"duplicates": wrong}) == answer
    closed = clients.broker.api("POST", path(name, "/close"), {"duplicates": duplicates})
    assert closed == having(state="closed", changed=True)


def test_a_retry_through_dead_letters_gets_a_warning(clients: Clients, name: str) -> None:
    def warns(line: str) -> bool:
        output = clients.broker.tanda(*line.replace("Q", name).split())
        return f'warning: queue "{name}" can finish a batch early' in output

    assert not warns("queue create Q --batch-header=upload --dead-letter-queue=Q-delay")
    assert warns("queue create Q-delay --message-ttl=1s --dead-letter-queue=Q")
    assert not warns("queue create Q-outside --dead-letter-queue=Q")
    assert warns("queue update Q --max-attempts=2")
    assert warns("batch close Q doc --allow-empty")
    assert not warns("queue update Q-delay --dead-letter-queue=Q-missing")


@pytest.mark.parametrize("shards", [1, 2])
def test_batches_survive_a_crash_and_a_restore(start_broker: Start, shards: int) -> None:
    broker = start_broker(f"--shards={shards}")
    with Clients(broker) as clients:
        final = create(clients, "q", {"max-attempts": 1})
        clients.update(final, {"max-length": 1, "overflow": "reject-publish"})
        clients.send(final, "filler")
        for batch in ("waiting", "closed", "closed", "open", "cancelled"):
            clients.send("q", "job", {"upload": batch})
        clients.get("q", auto_ack=True)
        clients.fail("q")
    for batch in ("waiting", "closed", "cancelled"):
        close(broker, "q", batch)
    broker.tanda("batch", "cancel", "q", "cancelled", "--yes")
    expected = [
        having(name="cancelled", state="cancelled", total=1, removed=1),
        having(name="closed", state="closed", total=2, pending=1, failed=1),
        having(name="open", state="open", total=1, pending=1),
        having(name="waiting", state="finished", completed=1, final_job=having(state="waiting")),
    ]
    until(lambda: broker.api("GET", "queues/q/batches")["batches"] == expected, "they are settled")
    for stop in (Broker.kill, restore_a_backup):
        stop(broker)
        broker.restart()
        assert broker.api("GET", "queues/q/batches")["batches"] == expected, stop
    with Clients(broker) as clients:
        assert clients.get(final, auto_ack=True)[2] == b"filler"
        assert final_counts(clients, final) == [1, 0, 0]
        broker.tanda("redrive", "q")
        assert broker.api("GET", path("q", batch="closed")) == having(pending=2, failed=0)
        clients.expect("q", "job", "job", "job")
        assert final_counts(clients, final) == [2, 0, 0]


def test_a_transient_job_fails_at_a_restart(start_broker: Start) -> None:
    broker = start_broker()
    with Clients(broker) as clients:
        final = create(clients, "q", {"queue-type": "classic"})
        clients.fire.publish("", "q", b"job", headers=DOC, persistent=False)
        clients.fire.until(lambda: not clients.fire.unsettled, "the confirm")
    close(broker, "q")
    broker.restart()
    with Clients(broker) as clients:
        assert final_counts(clients, final) == [0, 1, 0]


def test_a_waiting_final_job_is_listed_until_it_is_stored(start_broker: Start) -> None:
    broker = start_broker("--shards=2", "--attention-threshold=200ms")
    with Clients(broker) as clients:
        final = create(clients, "q")
        for batch in ("doc", "unwanted"):
            clients.send("q", "job", {"upload": batch}, "acme")
            close(broker, "q", batch, "acme")
        clients.amqp.queue_delete(final)
        clients.expect("q", "job", "job")
        item = listed(broker, "final_job_waiting")
        assert item == having(state="stuck", subject={"fairness_key": "acme", "batch": "doc"})
        assert '"q-final" does not exist' in broker.tanda("status", status=5)
        assert "[final_job_waiting]" in broker.tanda("queue", "explain", "q")
        assert "2 final jobs" in broker.tanda("tenant", "show", "acme")
        assert "dropped" in broker.tanda("batch", "cancel", "q", "unwanted", "--tenant=acme", "-y")
        clients.create(final, {})
        clients.expect(final, "doc")
        until(lambda: broker.api("GET", "attention")["status"] == "ok", "the wait has ended")
        clients.expect(final)


def test_an_idle_batch_is_listed_after_an_hour(
    start_broker: Start, monkeypatch: pytest.MonkeyPatch
) -> None:
    broker = start_broker("--attention-threshold=200ms")
    with Clients(broker) as clients:
        create(clients, "q")
        clients.send("q", "job", DOC, "acme")
        clients.expect("q", "job")
    assert "[batch_idle]" not in broker.tanda("queue", "explain", "q")
    # A broker takes the age of a backup from the system clock.
    restore_a_backup(broker)
    library = str(ROOT / "target/clients/bin/libfaketimeMT.so.1")
    later = {"LD_PRELOAD": library, "FAKETIME": "+2h", "FAKETIME_DONT_FAKE_MONOTONIC": "1"}
    monkeypatch.setattr("broker.ENVIRONMENT", ENVIRONMENT | later)
    broker.restart()
    advice = listed(broker, "batch_idle")["advice"]
    assert "[batch_idle]" in broker.tanda("queue", "explain", "q")
    broker.tanda(*re.findall("`tanda (.*?)`", advice)[0].split())
    until(lambda: broker.api("GET", "attention")["status"] == "ok", "the batch has finished")


def test_removing_a_tenant_stores_no_final_job(start_broker: Start) -> None:
    broker = start_broker("--shards=2")
    with Clients(broker) as clients:
        for queue in "ab":
            create(clients, queue)
        # The next batch of this name hides a waiting final job.
        clients.update("b-final", {"max-length": 1, "overflow": "reject-publish"})
        clients.send("b-final", "filler", key="acme")
        clients.send("b", "job", DOC, "acme")
        close(broker, "b", key="acme")
        clients.expect("b", "job")
        until(lambda: broker.api("GET", path("b", key="acme"))["final_job"]["error"], "it waits")
        for queue, key in [("a", "acme"), ("b", "acme"), ("b", "globex")]:
            clients.send(queue, "job", DOC, key)
            clients.send(queue, "in no batch", {}, key)
            close(broker, queue, key=key)
        assert 'Batch "doc" is closed, with 1 of 1 job' in broker.tanda("tenant", "show", "acme")
        expected = {"a": having(batches=1, messages=2), "b": having(batches=2, messages=2)}
        expected["b-final"] = having(batches=0, messages=1)
        for flag in ("--dry-run", "--yes"):
            report = json.loads(broker.tanda("tenant", "remove", "acme", flag, "--json"))
            assert report["queues"] == expected, flag
        assert broker.api("GET", "tenants/acme")["queues"] == []
        remaining = [having(fairness_key="globex", state="closed", pending=1)]
        assert broker.api("GET", "queues/b/batches")["batches"] == remaining
        broker.api("POST", "queues/b/purge")
        assert final_counts(clients, "b-final") == [0, 0, 1]


def test_permissions_and_the_audit_log(start_broker: Start) -> None:
    broker = start_broker(AUTHENTICATION)
    for queue in ("q", "final"):
        broker.api("POST", f"queues/{queue}/settings", BATCHED)
    base = f"http://127.0.0.1:{broker.ports['http']}"
    broker.tanda("send", "q", "--header=upload=doc", "job", f"--url={base}")
    calls = {
        "header": ("GET", "queues/q/batch-header", None),
        "show": ("GET", path("q"), None),
        "list": ("GET", "queues/q/batches", None),
        "close": ("POST", path("q", "/close"), None),
        "then": ("POST", path("q", "/close"), {"then": {"queue": "final"}}),
        "cancel": ("POST", path("q", "/cancel"), None),
    }

    def is_allowed(login: tuple[str, str], method: str, url: str, body: object) -> bool:
        url = f"{base}/api/tanda/{url}"
        response = requests.request(method, url, json=body, auth=login, timeout=TIMEOUT_S)
        assert response.status_code in (200, 403), response.text
        return response.ok

    def allowed(*login: str) -> str:
        return " ".join(name for name, call in calls.items() if is_allowed(login, *call))

    for grants, expected in [
        (["produce:q"], "header show close"),
        (["produce:q", "produce:final"], "header show close then"),
        (["produce:final", "consume:final"], ""),
        (["consume:q"], "header show list cancel"),
        (["admin:q"], "header show list"),
    ]:
        assert allowed("", broker.create_api_key(*grants)["key"]) == expected, grants
    for user, tag, permissions, expected in [
        ("publisher", "management", ["^$", "^amq\\.default$", "^$"], "header show close then"),
        ("worker", "management", ["^$", "^$", "^q$"], "header show list cancel"),
        ("monitor", "monitoring", ["^$"] * 3, "header show list"),
    ]:
        broker.tanda("user", "create", user, f"--tag={tag}", "--password=pw")
        broker.tanda("permission", "set", user, *permissions)
        assert allowed(user, "pw") == expected, user
    log = (broker.directory / "log").read_text()
    assert re.search('CancelBatch .*user="worker" object="q, batch doc.*outcome="done"', log)


def test_the_celery_recipe(start_broker: Start) -> None:
    broker = start_broker()
    page = (ROOT / "docs/guides/recipes/celery-batches.md").read_text()
    save_files(broker, page)
    broker.tanda(*command("tanda policy .*", page)[1:])
    python(broker, *command("python .*", page)[1:])
    broker.tanda(*command("tanda batch close .*", page)[1:])
    with worker(broker, "--concurrency=1", page=page) as log:
        until(lambda: "doc-8 has 3 pages" in log.read_text(), "the final task has run")
