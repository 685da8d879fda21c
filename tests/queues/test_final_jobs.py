"""Final jobs, cancelled batches and restores, on one shard and between groups."""

import json

import pytest
from pika.exceptions import AMQPError

from checks import having, until
from clients import Clients
from test_batches import DOC, Start, close, create, error, path

TENANT = "--tenant=acme"


def test_a_close_is_refused_if_its_final_job_would_be_lost(clients: Clients, name: str) -> None:
    broker = clients.broker
    final = create(clients, name)
    clients.update(final, {"ordering-key": "header:document"})
    clients.send(name, "job", DOC)
    url, then = path(name, "/close"), {"queue": final, "payload": "first"}
    assert error(broker, "POST", url, {"then": then}) == (400, "final_job_refused")
    then["headers"] = {"document": "7"}
    assert broker.api("POST", url, {"then": then})["changed"]
    other = {"then": then | {"payload": "second"}}
    assert error(broker, "POST", url, other) == (409, "final_job_conflict")
    clients.expect(name, "job")
    clients.expect(final, "first")
    clients.amqp.queue_delete(final)
    assert not broker.api("POST", url, {"then": then})["changed"]
    assert error(broker, "POST", url, other) == (409, "final_job_conflict")


@pytest.mark.parametrize("shards", [1, 2])
def test_the_rules_hold_after_a_crash(start_broker: Start, shards: int) -> None:
    broker = start_broker(f"--shards={shards}")
    # Successive queues are in different groups.
    queues = {"a": {}, "a-final": {"fairness-key": "tenant", "max-length": 1}, "c": {}, "dead": {}}
    queues["a"] = {"batch-header": "upload", "max-attempts": 1, "dead-letter-queue": "dead"}
    queues["a-final"]["overflow"] = "drop-head"
    with Clients(broker) as clients:
        for queue, settings in queues.items():
            clients.create(queue, settings)
        clients.send("a", "failed", {"upload": "stop"}, "acme")
        clients.fail("a")
        clients.wait_for_depth("dead", 1)
        clients.send("a", "page", DOC, "acme")
        close(broker, "a", key="acme")
    assert "blocked" in broker.tanda("batch", "cancel", "a", "stop", TENANT, "--block", "--yes")
    broker.restart()
    with Clients(broker) as clients:
        clients.send("a", "later", {"upload": "stop"}, "acme")
        stopped = broker.api("GET", path("a", batch="stop", key="acme"))
        assert stopped == having(state="cancelled", blocked=True, failed=1, removed=1)
        assert "left 1 job in dead: their batch" in broker.tanda("redrive", "dead")

        with pytest.raises(AMQPError, match="final job"):
            clients.amqp.connection.channel().queue_delete("a-final", if_empty=True)
        clients.amqp.queue_delete("c", if_empty=True)
        clients.send("a-final", "displaced")
        clients.expect("a", "page")
        until(
            lambda: broker.api("GET", path("a", key="acme"))["final_job"]["state"] == "stored",
            "the final job is stored",
        )
        assert clients.get("a-final", auto_ack=True)[1].headers["tenant"] == "acme"
        clients.expect("a-final.dlq", "displaced")
        clients.amqp.queue_delete("a-final", if_empty=True)


@pytest.mark.parametrize("shards", [1, 2])
def test_a_restore_skips_completed_jobs(start_broker: Start, shards: int) -> None:
    broker = start_broker(f"--shards={shards}")
    with Clients(broker) as clients:
        create(clients, "pay", {"dedup-key": "payload", "dedup-window": 3_600_000})
        for body in ("done", "again", "lost"):
            clients.send("pay", body, DOC)
        broker.tanda("backup", "backup.tanda")
        clients.amaquet.call("queue.ack", queue="pay", ids=[clients.pop("pay")["id"]])
        broker.tanda("queue", "purge", "pay", "--forget-key", "--yes")
        clients.send("pay", "again")
    broker.restart()
    restore = ("queue", "restore", "pay", "--from=backup.tanda", "--yes")
    assert "skipped 1 completed and 1 sent again" in broker.tanda(*restore, "--dry-run")
    warnings, counts = broker.tanda(*restore, "--json").split("{")
    assert json.loads("{" + counts) == having(restored=1, present=0, completed=1, sent_again=1)
    assert "cause no final job" in warnings
    assert "restored 2 jobs into pay (1 still present" in broker.tanda(*restore, "--all")
    with Clients(broker) as clients:
        clients.expect("pay", "again", "lost", "done", "again")
