"""Named jobs in a worker: attempts, arguments, tenants, deployments and middleware."""

import json

import pytest

from suite.checks import LONG_MS, has, now_ms, until
from suite.jobs import url_of

AT_ONCE = {"initial_ms": 1, "max_ms": 1}


def publish(fila, queue, job, payload):
    """Sends a job as a client without the layer does."""
    fila.send(queue=queue, payload=payload, headers={"tanda-job": job} if job else None).ok()


def messages(broker, queue):
    return broker.api(f"tanda/queues/{queue}/messages")["messages"]


def delayed(broker, queue, count):
    def find():
        found = [it for it in messages(broker, queue) if it["state"] == "delayed"]
        return len(found) == count and found

    return until(find, f"{count} jobs are delayed")


def test_a_definition_has_its_own_attempts_and_backoff(jobs, broker, name):
    jobs.define("twice", name, attempts=2, backoff=AT_ONCE)
    jobs.define("slow", name, attempts=2, backoff={"initial_ms": LONG_MS, "max_ms": 2 * LONG_MS})
    jobs.send("twice")
    worker = jobs.start("twice", "slow")
    has(worker.run(error="first"), attempt=1, is_last=False)
    has(worker.run(error="second"), attempt=2, is_last=True)
    broker.wait_for(f"{name}.dlq", depth=1)
    assert "second" in messages(broker, f"{name}.dlq")[0]["dead_letter"]["error"]

    began = now_ms()
    for _ in range(3):
        jobs.send("slow")
        worker.run(error="no")
    due = [it["due_at_ms"] for it in delayed(broker, name, 3)]
    assert all(began + LONG_MS // 2 <= it <= now_ms() + LONG_MS for it in due)
    assert max(due) - min(due) > 100, "the delays have no jitter"


def test_a_timeout_follows_the_definitions_attempts_and_backoff(jobs, broker, name):
    broker.api(f"tanda/queues/{name}/settings", "POST", {"retry-initial-ms": LONG_MS})
    jobs.define("hangs", name, attempts=2, backoff=AT_ONCE)
    jobs.send("hangs")
    jobs.start("hangs", concurrency=2, timeout_ms=20)
    broker.wait_for(f"{name}.dlq", depth=1)
    has(messages(broker, f"{name}.dlq")[0]["dead_letter"], reason="rejected")


@pytest.mark.parametrize(
    ("hangs_ms", "patient_ms", "worker_ms"), [(20, None, None), (20, None, LONG_MS), (None, LONG_MS, 20)]
)
def test_a_definitions_timeout_overrides_the_workers(jobs, broker, name, hangs_ms, patient_ms, worker_ms):
    jobs.define("hangs", name, attempts=1, timeout_ms=hangs_ms)
    jobs.define("patient", name, attempts=1, timeout_ms=patient_ms)
    jobs.send("patient")
    worker = jobs.start("hangs", "patient", concurrency=2, timeout_ms=worker_ms)
    run = worker.next()
    jobs.send("hangs")
    broker.wait_for(f"{name}.dlq", depth=1)
    has(messages(broker, f"{name}.dlq")[0]["headers"], **{"tanda-job": "hangs"})
    worker.finish(run)
    broker.wait_for(name, depth=0, in_flight=0)
    broker.wait_for(f"{name}.dlq", depth=1)


def test_the_queues_attempts_stay_the_ceiling(jobs, broker, name):
    broker.api(f"tanda/queues/{name}/settings", "POST", {"max-attempts": 1})
    jobs.define("eager", name, attempts=5)
    jobs.send("eager")
    has(jobs.start("eager").run(error="no"), attempt=1, is_last=True)
    broker.wait_for(f"{name}.dlq", depth=1)


def test_a_delivery_above_the_attempts_is_rejected_without_running(jobs, fila, broker, name):
    jobs.define("once", name, attempts=1)
    jobs.send("once")
    subscription = fila.subscribe(name)
    delivery = subscription.next()
    subscription.cancel()
    # A crash uses an attempt in the same way.
    fila.driver.call("fila.nack", delivery=delivery["delivery"], error="crash", retry_after_ms=1).ok()
    worker = jobs.start("once")
    broker.wait_for(f"{name}.dlq", depth=1)
    assert worker.runs() == []


def test_former_names_and_arguments_run_and_wrong_arguments_fail_for_good(jobs, fila, broker, name):
    jobs.define("new", name, former_names=["old"], former_arguments=["gone"])
    worker = jobs.start("new")
    until(lambda: broker.exists("queues", name), "the worker creates the queue")
    wrong = [b"{", b"[]", b"\xff", b'{"text": 5}', b'{"count": 1}', b'{"text": "x", "count": "1"}']
    for payload in wrong:
        publish(fila, name, "new", payload)
    publish(fila, name, "old", b'{"text": "x", "gone": [1]}')
    run = worker.run()
    has(run, name="new")
    has(run["args"], text="x", count=0)
    broker.wait_for(f"{name}.dlq", depth=len(wrong))
    assert len(worker.runs()) == 1


@pytest.mark.also_fake
def test_a_child_job_inherits_the_tenant(jobs, name):
    jobs.define("parent", name)
    jobs.define("child", name)
    worker = jobs.start("parent", "child", concurrency=2)
    for tenant, named, expected in [("a", None, "a"), ("a", "b", "b"), (None, None, ""), ("a", "", "")]:
        jobs.send("parent", tenant=tenant)
        child = {"name": "child", "args": {"text": "x"}} | ({} if named is None else {"tenant": named})
        has(worker.run(child=child), name="parent")
        has(worker.run(), name="child", tenant=expected)


def test_a_deployment_leaves_an_unknown_name_to_the_newer_worker(jobs, open_jobs, fila, broker, name):
    newer = open_jobs(url_of(broker))
    jobs.define("known", name)
    newer.define("added", name, attempts=1)
    began = now_ms()
    sent = newer.send("added")
    publish(fila, name, None, b"{}")
    jobs.send("known")
    older = jobs.start("known")
    has(older.run(), name="known")
    assert all(began + 8_000 <= it["due_at_ms"] <= now_ms() + 12_000 for it in delayed(broker, name, 2))
    jobs.driver.logged("added")
    older.stop()
    broker.request("POST", f"tanda/queues/{name}/messages/{sent['id']}/release")
    has(newer.start("added").run(), name="added", attempt=1)


@pytest.mark.parametrize("payload", [b'{"text": "x", "gone": 1, "cents": 5, "more": 1}', b'{"cents": 5}'])
def test_a_deployment_leaves_an_unknown_argument_to_the_newer_worker(
    jobs, open_jobs, fila, broker, name, payload
):
    jobs.define("refund", name, attempts=1, former_arguments=["gone"])
    older = jobs.start("refund")
    until(lambda: broker.exists("queues", name), "the worker creates the queue")
    began = now_ms()
    publish(fila, name, "refund", payload)
    [waiting] = delayed(broker, name, 1)
    assert began + 8_000 <= waiting["due_at_ms"] <= now_ms() + 12_000
    job = f"tanda/queues/{name}/messages/{waiting['id']}"
    reason = 'the worker does not know the argument "cents" of the job "refund"'
    assert json.dumps(reason) in json.dumps(broker.api(job))
    assert not older.runs()
    older.stop()
    if b"text" in payload:
        newer = open_jobs(url_of(broker))
        newer.define("refund", name, attempts=1, former_arguments=["gone", "cents", "more"])
        broker.request("POST", f"{job}/release")
        has(newer.start("refund").run(), name="refund", attempt=1)


def test_middleware_wraps_each_send_and_run_in_order(open_jobs, broker, name):
    jobs = open_jobs(url_of(broker), middleware=True)
    jobs.define("a", name)
    jobs.send("a")
    jobs.send("a")
    assert [it["headers"]["seen"] for it in messages(broker, name)] == ["ab", "ab"]
    worker = jobs.start("a")
    assert [worker.run()["middleware"] for _ in range(2)] == ["ab", "ab"]


def test_a_failure_is_logged_with_the_name_of_its_job(jobs, name):
    jobs.define("send-invoice", name)
    jobs.send("send-invoice")
    jobs.start("send-invoice").run(error="no such mailbox")
    jobs.driver.logged("send-invoice")


def test_a_worker_declares_throttles(jobs, broker, name):
    jobs.define("a", name)
    for _ in range(3):
        jobs.send("a")
    throttle = {"name": name, "limits": [{"max_deliveries": 2, "window_ms": LONG_MS}]}
    worker = jobs.start("a", concurrency=3, throttles=[throttle])
    worker.run()
    worker.run()
    broker.wait_for(name, depth=1, in_flight=0)
    assert len(worker.runs()) == 2
