"""Named jobs: their format, queues, options and connection."""

import json
import re
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from suite.broker import API_KEY
from suite.checks import LONG_MS, has, until
from suite.http_peer import http_peer
from suite.jobs import url_of
from suite.proxy import Proxy

CREATED = {
    "max-attempts": 35,
    "retry-max-ms": 3_600_000,
    "retry-jitter": 20,
    "fairness": "time",
    "priority-header": "tanda-priority",
    "ttl-header": "tanda-ttl-ms",
    "batch-header": "tanda-batch",
    "cost-header": "tanda-cost",
    "type-header": "tanda-job",
    "max-in-flight-per-key": None,
    "debounce": None,
}


def settings(broker, queue):
    return {
        name: it["value"] for name, it in broker.api(f"tanda/queues/{queue}/settings")["settings"].items()
    }


def stored(broker, queue):
    return broker.api(f"tanda/queues/{queue}/messages")["messages"]


def test_a_send_creates_the_queue_and_stores_an_ordinary_message(jobs, broker, name):
    jobs.define("résumé", name)
    options = {"tenant": "acmé", "priority": 7, "ttl_ms": LONG_MS, "cost": 30, "delay_ms": LONG_MS}
    sent = jobs.send("résumé", args={"text": "é", "count": 2}, **options)
    has(settings(broker, name), **CREATED)
    [message] = stored(broker, name)
    has(message, id=sent["id"], fairness_key="acmé", priority=7, state="delayed")
    assert json.loads(message["payload"]) == {"text": "é", "count": 2}
    expected = {"tanda-job": "résumé", "content-type": "application/json", "tanda-cost": "30"}
    has(message["headers"], **expected, **{"tanda-ttl-ms": str(LONG_MS)})


def test_a_broker_without_the_route_of_the_settings_needs_an_upgrade(open_jobs, broker, name):
    with http_peer((404, {"error": {"code": "not_found", "message": "no endpoint"}})) as (url, _):
        jobs = open_jobs(url, addresses=[f"127.0.0.1:{broker.ports['fila']}"])
        jobs.define("a", name)
        assert "upgrade the broker" in jobs.try_send("a", priority=1).error()["message"]


@pytest.mark.also_fake
def test_an_idempotency_key_belongs_to_one_name_and_tenant(jobs, name):
    for job in ("a", "a:1", "é"):
        jobs.define(job, name)
    sends = [("a", "", "k"), ("a", "t", "k"), ("a:1", "t", "k"), ("a", "t:k", "k"), ("a", "t", "k:k")]
    for is_duplicate in (False, True):
        for job, tenant, key in sends:
            has(jobs.send(job, tenant=tenant or None, idempotency_key=key), duplicate=is_duplicate)
    message = jobs.call(
        "message", name="é", args={"text": "x"}, tenant="acmé", idempotency_key="k", priority=3
    )
    has(message.ok(), queue=name, fairness_key="acmé", idempotency_key="2:é:5:acmé:k")
    has(message.ok()["headers"], **{"tanda-job": "é", "tanda-priority": "3"})


@pytest.mark.also_fake
def test_an_empty_idempotency_key_drops_no_job(jobs, name):
    jobs.define("a", name)
    for _ in range(2):
        assert not (jobs.try_send("a", idempotency_key="").outcome().get("ok") or {}).get("duplicate")


def test_an_option_that_the_queue_would_ignore_fails(jobs, broker, name):
    classic = {"queue-type": "classic", "dead-letter-queue": True, "max-priority": 9}
    broker.api(f"tanda/queues/{name}/settings", "POST", classic | {"dedup-key": ["header:other"]})
    before = settings(broker, name)
    jobs.define("plain", name)
    jobs.define("single", name, unique=True)
    for setting, reply in {
        "priority-header": jobs.try_send("plain", priority=1),
        "ttl-header": jobs.try_send("plain", ttl_ms=LONG_MS),
        "cost-header": jobs.try_send("plain", cost=2),
        "dedup-key": jobs.try_send("plain", idempotency_key="k"),
        "ordering-key": jobs.try_send("single"),
        "batch-header": jobs.call("send_batch", name="plain", batch="b", items=[{"text": "x"}]),
    }.items():
        assert setting in reply.error()["message"]
    assert (stored(broker, name), settings(broker, name)) == ([], before)
    broker.api(f"tanda/queues/{name}/settings", "PATCH", {"priority-header": "rank"})
    jobs.send("plain", priority=4)
    has(stored(broker, name)[0], priority=4)


def test_a_unique_job_fails_until_the_ordering_of_its_queue_is_active(jobs, broker, name):
    broker.api(f"tanda/queues/{name}/settings", "POST", {})
    jobs.define("plain", name)
    jobs.define("scan", name, unique=True)
    jobs.send("plain", delay_ms=LONG_MS)
    message = jobs.try_send("scan").error()["message"]
    for text in ("header:tanda-unique", "missing-ordering-key", "unordered", "debounce", "new queue"):
        assert text in message
    unique = {"ordering-key": ["header:tanda-unique"], "missing-ordering-key": "unordered", "debounce": 0}
    broker.api(f"tanda/queues/{name}/settings", "PATCH", unique)
    assert "empty" in jobs.try_send("scan").error()["message"]
    broker.request("POST", f"tanda/queues/{name}/messages/{stored(broker, name)[0]['id']}/release")
    jobs.start("plain").run()
    until(lambda: jobs.try_send("scan").outcome().get("ok"), "the ordering is active")
    jobs.send("plain")


def test_a_send_has_its_own_headers(jobs, broker, name):
    jobs.define("a", name)
    jobs.send("a", headers={"region": "eu"})
    has(stored(broker, name)[0]["headers"], region="eu", **{"tanda-job": "a"})


def test_the_error_of_an_oversized_job_has_its_size(open_jobs, small_body_broker, name):
    jobs = open_jobs(url_of(small_body_broker))
    jobs.define("a", name)
    jobs.send("a")
    message = jobs.try_send("a", "x" * 300_000).error()["message"]
    assert re.search(r"300\D?\d{3} bytes", message), message


@pytest.mark.also_fake
def test_a_cancelled_job_can_be_sent_again_once_its_key_is_forgotten(jobs, name):
    jobs.define("a", name)
    for key, forget_key in [("kept", False), ("forgotten", True)]:
        handle = jobs.send("a", idempotency_key=key, track=True)["handle"]
        has(jobs.call("cancel", handle=handle, forget_key=forget_key).ok(), cancelled=True)
        has(jobs.send("a", idempotency_key=key), duplicate=not forget_key)


def test_of_unique_jobs_only_the_latest_runs_next(jobs, broker, name):
    jobs.define("plain", name)
    jobs.define("scan", name, unique=True)
    jobs.send("plain")
    worker = jobs.start("plain", "scan", concurrency=3)
    worker.run()
    jobs.send("scan", args={"text": "all", "count": 1}, tenant="a")
    running = worker.next()
    handles = [jobs.send("scan", args={"text": "all", "count": it}, tenant="a", track=True) for it in (2, 3)]
    for text, tenant in [("all", "b"), ("one", "a")]:
        jobs.send("scan", text, tenant=tenant)
        has(worker.run(), tenant=tenant)
    assert [jobs.state(it["handle"]) for it in handles] == ["cancelled", "waiting"]
    worker.finish(running)
    assert worker.run()["args"]["count"] == 3
    broker.wait_for(name, depth=0, in_flight=0)
    jobs.send("scan", "all", tenant="a")
    worker.run()


@pytest.mark.also_fake
def test_a_batch_runs_its_final_job(jobs, name):
    jobs.define("page", name)
    jobs.define("join", f"{name}-final")
    items, final = [{"text": "1"}, {"text": "2"}], {"name": "join", "args": {"text": "all"}}
    jobs.call("send_batch", name="page", batch="doc", tenant="a", items=items, final=final).ok()
    worker = jobs.start("page", "join")
    runs = [worker.run() for _ in range(3)]
    expected = [("page", "1", "a"), ("page", "2", "a"), ("join", "all", "a")]
    assert [(it["name"], it["args"]["text"], it["tenant"]) for it in runs] == expected


def test_a_schedule_stores_a_named_job(jobs, broker, name):
    jobs.define("report", f"{name}-new")
    jobs.call("schedule", name="report", schedule="s", cron="@yearly", args={"text": "y"}, tenant="a").ok()
    broker.api(f"tanda/queues/{name}-new/schedules/s/run", "POST", {})
    run = jobs.start("report").run()
    assert (run["args"]["text"], run["tenant"]) == ("y", "a")


def test_a_schedule_takes_a_spread_and_the_options_of_a_send(jobs, broker, name):
    jobs.define("report", name)
    options = {"spread_ms": 60_000, "priority": 7, "ttl_ms": LONG_MS, "cost": 30}
    jobs.call("schedule", name="report", schedule="s", cron="@yearly", args={"text": "y"}, **options).ok()
    has(broker.api(f"tanda/queues/{name}/schedules/s"), spread_ms=60_000)
    broker.api(f"tanda/queues/{name}/schedules/s/run", "POST", {})
    [message] = stored(broker, name)
    has(message, priority=7)
    has(message["headers"], **{"tanda-cost": "30", "tanda-ttl-ms": str(LONG_MS)})


@pytest.mark.also_fake
def test_a_handle_reports_the_state_of_its_job(jobs, broker, name, is_fake):
    jobs.define("a", name, former_names=["old"])
    jobs.define("b", name)
    done, failed, forced, cancelled = (jobs.send("a", it, tenant="t", track=True)["handle"] for it in "1234")
    jobs.send("b", delay_ms=LONG_MS)
    assert jobs.state(done) == "waiting"
    assert jobs.state(f"{len(name)}:{name}:1:a:1:t:never sent") == "unknown"
    jobs.call("status", handle="nonsense").error()
    has(jobs.call("cancel", handle=cancelled).ok(), cancelled=True)
    has(jobs.call("cancel", handle=cancelled).ok(), cancelled=False)

    def listed(state):
        return [
            (it["args"]["text"], it["tenant"]) for it in jobs.call("list", name="a", state=state).ok()["jobs"]
        ]

    assert listed("waiting") == [("1", "t"), ("2", "t"), ("3", "t")]
    worker = jobs.start("a")
    run = worker.next()
    assert jobs.state(done) == "running"
    worker.finish(run)
    worker.run(error="no", permanent=True)
    worker.next()
    has(jobs.call("cancel", handle=forced, force=True).ok(), cancelled=True)
    for handle, state in [
        (done, "completed"),
        (failed, "failed"),
        (forced, "cancelled"),
        (cancelled, "cancelled"),
    ]:
        jobs.wait_for(handle, state)
    if not is_fake:
        broker.wait_for(f"{name}.dlq", depth=1)
    assert listed("failed") == [("2", "t")]


def test_a_queue_that_deduplicates_by_tenant_tracks_too(jobs, broker, name):
    broker.api(f"tanda/queues/{name}/settings", "POST", {"dedup-key": ["idempotency-key", "fairness-key"]})
    jobs.define("a", name)
    assert jobs.state(jobs.send("a", tenant="t:é", track=True)["handle"]) == "waiting"


def test_one_language_sends_and_another_runs(jobs, open_jobs, other_language, broker, name):
    other = open_jobs(url_of(broker), sdk=other_language)
    for it in (jobs, other):
        it.define("é", name, unique=True)
    options = {
        "args": {"text": 'a"\n', "count": 2**40},
        "tenant": "acmé",
        "idempotency_key": "k",
        "track": True,
    }
    handle = jobs.send("é", **options)["handle"]
    has(other.send("é", **options), duplicate=True, handle=handle)
    has(other.start("é").run(), args=options["args"], tenant="acmé")
    other.wait_for(handle, "completed")


def test_producers_and_workers_need_only_their_own_grant(open_jobs, broker, name):
    def with_grant(kind):
        body = {"name": f"{name}-{kind}", "grants": [{"kind": kind, "pattern": name}]}
        jobs = open_jobs(url_of(broker), api_key=broker.api("tanda/keys", "POST", body)["key"])
        jobs.define("a", name)
        return jobs

    producer, consumer = with_grant("produce"), with_grant("consume")
    assert "admin" in producer.try_send("a").error()["message"]
    assert "admin" in consumer.start("a").failure()
    broker.api(f"tanda/queues/{name}/settings", "POST", {"max-attempts": 1, "priority-header": "p"})
    producer.send("a", priority=1, idempotency_key="k")
    has(consumer.start("a").run(), is_last=True)
    assert "dead-letter" in consumer.call("list", name="a", state="failed").error()["message"]
    broker.wait_for(name, depth=0, in_flight=0)


def test_jobs_are_defined_while_the_broker_is_down(open_jobs, broker, name):
    """The first host of the URL stays down, and the second starts late."""
    down, late = (Proxy(lambda: broker.ports["http"]) for _ in range(2))
    try:
        down.take_down()
        late.take_down()
        jobs = open_jobs(url_of(down.port, late.port).replace("//", f"//:{API_KEY}@"), api_key=None)
        jobs.define("a", name)
        assert down.accepted == late.accepted == 0
        worker = jobs.start("a")
        until(lambda: jobs.driver.log, "the worker logs that it waits")
        late.is_up = True
        until(lambda: broker.exists("queues", name), "the worker creates the queue")
        jobs.send("a")
        worker.run()
        assert API_KEY not in "".join(jobs.driver.log)
        jobs.call("close").ok()
    finally:
        late.close()
        down.close()


def test_a_worker_outlasts_a_proxy_that_has_no_backend(open_jobs, broker, name):
    class NotFound(BaseHTTPRequestHandler):
        def do_GET(self):
            refused.append(self.path)
            self.send_error(404)

    refused, is_up = [], False
    with ThreadingHTTPServer(("127.0.0.1", 0), NotFound) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        proxy = Proxy(lambda: broker.ports["http"] if is_up else server.server_port)
        try:
            jobs, sender = open_jobs(url_of(proxy.port)), open_jobs(url_of(broker))
            for it in (jobs, sender):
                it.define("a", name)
            worker = jobs.start("a")
            # First at the worker's start, and then when it reconnects.
            for _ in range(2):
                until(lambda: refused, "the proxy refuses the worker")
                is_up = True
                sender.send("a")
                worker.run()
                broker.wait_for(name, depth=0, in_flight=0)
                refused.clear()
                is_up = False
                proxy.cut()
            jobs.call("close").ok()
        finally:
            proxy.close()
            server.shutdown()


def test_without_upgrades_the_error_asks_for_an_address(open_jobs, broker_without_upgrades, name):
    broker = broker_without_upgrades
    plain = open_jobs(url_of(broker), api_key=None)
    direct = open_jobs(url_of(broker), api_key=None, addresses=[f"127.0.0.1:{broker.ports['fila']}"])
    for it in (plain, direct):
        it.define("a", name)
    assert "address" in plain.try_send("a").error()["message"]
    direct.send("a")


def test_the_upgrade_works_over_tls_and_refuses_a_wrong_key(open_jobs, broker, certificates, name):
    url, tls = f"https://127.0.0.1:{broker.ports['http-tls']}", {"ca": certificates.ca}
    right, wrong = open_jobs(url, tls=tls), open_jobs(url, tls=tls, api_key="a-wrong-key")
    for it in (right, wrong):
        it.define("a", name)
    right.send("a")
    assert "a-wrong-key" not in wrong.try_send("a").error()["message"]
    right.start("a").run()


@pytest.mark.smoke
def test_jobs_continue_after_a_failover(open_jobs, cluster, name):
    first, second, _ = cluster.nodes
    jobs = open_jobs(url_of(*cluster.nodes))
    jobs.define("a", name, returns=True)
    worker = jobs.start("a")
    before = jobs.track("a", "before")
    worker.run(result="kept")
    cluster.place(name, first)
    second.wait_for(name, depth=0, in_flight=0)
    delayed = jobs.send("a", "delayed", delay_ms=LONG_MS, track=True)
    watch = jobs.watch(delayed["handle"])
    watch.wait_for(state="waiting")
    first.kill()
    sent = until(
        lambda: jobs.try_send("a", "after", idempotency_key="k", track=True).outcome().get("ok"), "a send"
    )
    has(worker.run()["args"], text="after")
    until(
        lambda: jobs.call("status", handle=sent["handle"]).outcome().get("ok") == {"state": "completed"},
        "done",
    )
    has(jobs.result(before).ok(), result="kept")
    second.api(f"tanda/queues/{name}/messages/{delayed['id']}/release", "POST")
    worker.run(result="watched")
    has(watch.end(), state="completed", result="watched")
