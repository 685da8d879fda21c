"""The reports of tracked jobs: their durability, limits and erasure, and the protocol of watches."""

import json
import socket
import subprocess
from contextlib import contextmanager
from urllib.parse import quote

import pytest
import tanda

from broker import ADMIN_KEY, AUTHENTICATION, BINARY, ENVIRONMENT
from checks import until
from client import TIMEOUT_S


class Application(tanda.Jobs):
    def __init__(self, broker, queue, **options):
        super().__init__(f"http://127.0.0.1:{broker.ports['http']}", **options)

        @self.define("echo", queue=queue, attempts=1)
        def echo(job, text: str) -> str:
            assert not text.startswith("bad"), text
            return text

        @self.define("part", queue=f"{queue}-parts")
        def part(job, text: str) -> str:
            return text.upper()

        @self.define("join", queue=f"{queue}-final")
        def join(job) -> str:
            return "".join(job.batch.results(part))

        @self.define("split", queue=queue)
        def split(job, text: str) -> tanda.Continuation[str]:
            return job.continue_with(map(part.message, text), then=join.message())

        self.echo, self.part, self.join, self.split = echo, part, join, split

    def track(self, definition, text, tenant="acme"):
        return definition.options(tenant=tenant, track=True).send(text).handle

    def run_to_end(self, *handles):
        with self.start(concurrency=1):
            return [self.wait(it, TIMEOUT_S) for it in handles]

    def run_parts(self, handle):
        """Leaves the final job waiting."""
        with self.start(queues=[self.split.queue, self.part.queue]):
            until(lambda: has_only_its_final_job(self.inspect(handle)), "the parts have run")


def has_only_its_final_job(report):
    return report.state == "waiting" and report.parts and not report.parts.pending


@contextmanager
def watches(broker, key=None):
    with socket.create_connection(("127.0.0.1", broker.ports["http"]), TIMEOUT_S) as connection:
        login = f"Authorization: Bearer {key}\r\n" if key else ""
        head = f"Host: localhost\r\nConnection: upgrade\r\nUpgrade: tanda-reports\r\n{login}"
        connection.sendall(f"GET /api/tanda/reports HTTP/1.1\r\n{head}\r\n".encode())
        with connection.makefile("rb") as lines:
            assert b" 101 " in next(lines)
            while next(lines).strip():
                pass

            def send(**line):
                connection.sendall(json.dumps(line).encode() + b"\n")

            yield send, (json.loads(it) for it in lines if it.strip())


@pytest.mark.parametrize("shards", [1, 2])
@pytest.mark.parametrize("through", ["log", "snapshot", "backup"])
def test_results_errors_and_links_outlast_a_kill(start_broker, tmp_path, shards, through):
    broker = start_broker(f"--shards={shards}")
    with Application(broker, "q") as jobs:
        ended = [jobs.track(jobs.echo, it) for it in ("good", "bad news")]
        assert jobs.run_to_end(*ended) == ["completed", "failed"]
        handle = jobs.track(jobs.split, "abc")
        jobs.run_parts(handle)
    if through == "snapshot":
        broker.tanda("compact")
    elif through == "backup":
        broker.tanda("backup", "copy.tanda")
        broker.remove()
        restore = [BINARY, "restore", "copy.tanda", "--data-dir=data"]
        subprocess.run(restore, cwd=tmp_path, env=ENVIRONMENT, check=True)
    broker.restart()
    with Application(broker, "q") as jobs:
        assert jobs.result(ended[0], timeout=TIMEOUT_S) == "good"
        assert "bad news" in jobs.inspect(ended[1]).error
        with jobs.start():
            assert jobs.result(handle, timeout=TIMEOUT_S) == "ABC"


def test_removing_a_tenant_erases_its_values(start_broker, tmp_path):
    def is_on_disk(text):
        files = (it for it in (tmp_path / "data").rglob("*") if it.is_file())
        return any(text.encode() in it.read_bytes() for it in files)

    broker = start_broker()
    with Application(broker, "q") as jobs:
        own = [jobs.track(jobs.echo, it) for it in ("private result", "bad private error")]
        own.append(jobs.track(jobs.split, "private"))
        other = jobs.track(jobs.echo, "other result", tenant="globex")
        jobs.run_to_end(*own, other)
        broker.tanda("tenant", "remove", "acme", "--yes")
        assert [jobs.status(it) for it in own] == ["unknown"] * 3
        broker.tanda("compact")
        assert jobs.result(other, timeout=TIMEOUT_S) == "other result"
    assert is_on_disk("other result")
    assert not any(map(is_on_disk, ["private result", "private error", "PRIVATE"]))


@pytest.mark.parametrize("limit", [{"max-results": 4}, {"max-results-bytes": 4 * len('"0"')}])
def test_the_largest_tenant_loses_its_oldest_reports(broker, clients, name, limit):
    with Application(broker, name) as jobs:
        small = jobs.track(jobs.echo, "0", tenant="small")
        clients.update(name, limit | {"dedup-window": 1})
        jobs.run_to_end(small)
        large = [jobs.track(jobs.echo, str(it), tenant="large") for it in range(6)]
        jobs.run_to_end(large[-1])
        expected = ["completed", *["unknown"] * 3, *["completed"] * 3]
        until(lambda: list(map(jobs.status, [small, *large])) == expected, "three have gone")


def test_parts_outlast_the_retention_until_their_final_job_has_ended(broker, clients, name):
    with Application(broker, name) as jobs:
        ended = jobs.track(jobs.part, "x")
        handle = jobs.track(jobs.split, "abc")
        for queue in name, f"{name}-parts":
            clients.update(queue, {"result-retention": 1, "dedup-window": 1})
        jobs.run_parts(handle)
        assert jobs.wait(ended, TIMEOUT_S) in ("completed", "unknown")
        until(lambda: jobs.status(ended) == "unknown", "the retention has ended")
        parent = jobs.inspect(handle).id
        final = f"{len(name) + 6}:{name}-final:tanda:{parent}:final"
        first_part = f"{len(name) + 6}:{name}-parts:tanda:{parent}:0"
        assert jobs.result(first_part, timeout=TIMEOUT_S) == "A"
        with jobs.start():
            assert jobs.result(final, timeout=TIMEOUT_S) == "ABC"
        until(lambda: {*map(jobs.status, [handle, first_part])} == {"unknown"}, "both have gone")


def test_a_job_with_only_an_idempotency_key_has_a_state(broker, clients, name):
    clients.create(name, {"max-attempts": 1})
    with Application(broker, "unused") as jobs:
        for key in "acked", "failed", "cancelled":
            clients.publish(name, key, headers={"x-idempotency-key": key})
        acked, failed, cancelled = (
            f"{len(name)}:{name}:{it}" for it in ("acked", "failed", "cancelled")
        )
        assert jobs.status(acked) == "waiting"
        assert [jobs.cancel(cancelled), jobs.cancel(cancelled)] == [True, False]
        with watches(broker) as (send, events):
            send(id=1, handle=acked)
            assert next(events)["report"]["state"] == "waiting"
            assert clients.amqp.basic_get(name, auto_ack=True)[2] == b"acked"
            assert any(it["report"]["state"] == "completed" for it in events)
        clients.fail(name)
        states = [jobs.wait(it, TIMEOUT_S) for it in (acked, failed, cancelled, f"{acked}-other")]
        assert states == ["completed", "failed", "cancelled", "unknown"]


def test_a_watch_ends_with_its_queue_and_refuses_bad_input(broker, name):
    with Application(broker, name) as jobs, watches(broker) as (send, events):
        for handle in "", "jobs", "4:jobs:", "9:jobs:key", "1:ä:key", f"{2**70}:jobs:key":
            send(id=1, handle=handle)
            assert next(events)["status"] == 400
            assert broker.http("GET", f"reports/{quote(handle or ':', safe='')}")[0] == 400
        stopped, deleted = (jobs.track(jobs.echo, it) for it in "ab")
        for number, handle in enumerate([stopped, deleted]):
            send(id=number, handle=handle)
            assert next(events)["report"]["state"] == "waiting"
        send(id=0)
        send(id=2, handle="7:missing:key")
        assert next(events)["report"]["state"] == "unknown"
        broker.tanda("queue", "delete", name, "--yes")
        event = next(events)
        assert (event["id"], event["report"]["state"]) == (1, "unknown")
        send(id=3, handle="x" * 4096)
        with pytest.raises((StopIteration, ConnectionResetError)):
            next(events)


def test_a_watch_follows_the_grants_of_its_key(start_broker):
    broker = start_broker(AUTHENTICATION)
    key = broker.create_api_key("track:q")
    with Application(broker, "q", api_key=ADMIN_KEY) as jobs:
        handle = jobs.track(jobs.echo, "secret")
        jobs.run_to_end(handle)
    with watches(broker, key["key"]) as (send, events):

        def read(handle):
            send(id=1, handle=handle)
            return next(events)

        assert read(handle)["report"]["result"] == "secret"
        assert read("5:other:key")["status"] == 403
        broker.set_grants(key["key_id"], "produce:q")
        until(lambda: read(handle)["report"]["result"] is None, "the result is hidden")
        broker.api("DELETE", f"keys/{key['key_id']}")
        assert list(events) == []


def test_no_other_job_takes_the_keys_of_a_continuation(broker, clients, name):
    with Application(broker, name) as jobs:
        parent = jobs.split.options(tenant="acme", idempotency_key="k", track=True)
        sent = parent.send("abc")
        clients.update(name, {"dedup-window": 1})
        with jobs.start(queues=[name]):
            until(
                lambda: broker.api("GET", f"queues/{name}")["ledger"]["length"] == 0, "it is acked"
            )
        for queue, step in ("final", "final"), ("parts", "1"):
            headers = {"tanda-track": f"tanda:{sent.id}:{step}"}
            clients.send(f"{name}-{queue}", "forged", headers, key="globex")
        body = {"allow_empty": True, "then": {"queue": f"{name}-final", "headers": headers}}
        assert broker.http("POST", f"queues/{name}/batches/other/close", body)[0] == 400
        assert parent.send("again").duplicate
        report = jobs.inspect(sent.handle)
        assert (report.state, report.parts.pending) == ("running", 3)
        assert jobs.cancel(sent.handle, forget_key=True)
        clients.wait_for_depth(f"{name}-parts", 1)
        assert not parent.send("again").duplicate


def test_a_report_reaches_no_other_job_with_its_key(broker, clients, name):
    clients.create(name, {"max-attempts": 1})
    clients.send(name, "{}", {"tanda-track": "k", "tanda-on-dead-letter": "notify"})
    clients.publish(name, "untracked", headers={"x-idempotency-key": "k"})
    clients.send(name, "later", {"tanda-track": "k"})
    cancel = f"reports/{len(name)}:{name}:k/cancel?forget_key=true"
    assert broker.api("POST", cancel) == {"cancelled": True}
    clients.fail(name)
    clients.wait_for_depth(name, 2)
    bodies = [clients.amqp.basic_get(name, auto_ack=True)[2] for _ in range(2)]
    assert bodies[0] == b"untracked"
    assert json.loads(bodies[1])["error"] == "boom"


def test_a_final_job_in_a_queue_that_is_not_durable_has_its_report(broker, clients, name):
    clients.amqp.queue_declare(f"{name}-final", durable=False, arguments={"x-expect-drops": True})
    with Application(broker, name) as jobs:
        handle = jobs.track(jobs.split, "abc")
        jobs.run_parts(handle)
        assert jobs.cancel(handle)
