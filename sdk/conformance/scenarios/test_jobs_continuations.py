"""Named jobs: a parent continues with parts and a final job, under one handle."""

from urllib.parse import urlencode

import pytest

from suite.checks import has, until
from suite.jobs import url_of

NAMES = "split", "page", "join"


def job(name, text="x", **options):
    return {"name": name, "args": {"text": text}, **options}


def pages(texts, then="join"):
    return {"parts": [job("page", it) for it in texts], "then": job(then)}


def define(jobs, name, **options):
    jobs.define("split", name, returns=True, **options)
    jobs.define("page", f"{name}-pages", returns=True)
    jobs.define("join", name, returns=True)


def wait_for_parts(jobs, handle, **counts):
    def matches():
        parts = jobs.inspect(handle).get("parts") or {}
        return all((parts.get(name) or 0) == count for name, count in counts.items())

    until(matches, f"the parts are {counts}")


@pytest.fixture
def jobs(jobs, name):
    define(jobs, name, attempts=3, backoff={"initial_ms": 1, "max_ms": 1})
    return jobs


@pytest.mark.also_fake
def test_a_handle_follows_the_parts_and_the_final_job(jobs, broker):
    handle = jobs.track("split", tenant="acmé")
    watch = jobs.watch(handle)
    worker = jobs.start(*NAMES)
    worker.run(continuation=pages("abc"))
    for done, text in enumerate("abc"):
        run = worker.next()
        assert (run["name"], run["args"]["text"], run["tenant"]) == ("page", text, "acmé")
        wait_for_parts(jobs, handle, total=3, pending=3 - done, completed=done)
        assert jobs.state(handle) == "running"
        worker.finish(run, result={"page": text})
    final = worker.next()
    has(final, name="join", tenant="acmé")
    has(final["batch"], completed=3, failed=0, removed=0)
    assert worker.part_results(final, "page").ok()["results"] == [{"page": it} for it in "abc"]
    worker.progress(final, stage="joining").ok()
    watch.wait_for(state="running", progress={"stage": "joining"})
    worker.finish(final, result="abc")
    has(watch.end(), state="completed", result="abc")
    has(jobs.result(handle).ok(), result="abc")
    worker.assert_done(broker)


def test_large_results_keep_the_order_of_the_parts(jobs, broker, name):
    texts = "abcdefghijklmnopqrst"
    jobs.send("split")
    worker = jobs.start(*NAMES, concurrency=len(texts))
    worker.run(continuation=pages(texts))
    for run in reversed([worker.next() for _ in texts]):
        worker.finish(run, result=run["args"]["text"] * 60_000)
    results = worker.part_results(worker.next(), "page").ok()["results"]
    assert [(it[0], len(it)) for it in results] == [(it, 60_000) for it in texts]

    messages = f"tanda/queues/{name}/messages"
    [final] = [it for it in broker.api(messages)["messages"] if "x-batch" in it["headers"]]
    query = {
        "attempt": 1,
        "redrives": 0,
        "from": 0,
        "batch": final["headers"]["x-batch"],
        "batch_queue": f"{name}-pages",
    }
    first_page = broker.api(f"{messages}/{final['id']}/part-results?{urlencode(query)}")
    assert first_page["next"], "this scenario needs results that fill more than one page"


@pytest.mark.also_fake
def test_a_part_without_a_result_is_an_error_with_its_index(jobs):
    jobs.send("split")
    worker = jobs.start(*NAMES)
    worker.run(continuation=pages("abcd"))
    for result in ["a", "b", "c", "d" * 70_000]:
        worker.run(result=result)
    message = worker.part_results(worker.next(), "page").error()["message"]
    assert " 3" in message
    assert "bytes" in message


@pytest.mark.also_fake
def test_a_final_job_needs_no_parts_and_may_continue_in_turn(jobs):
    handle = jobs.track("split")
    worker = jobs.start(*NAMES)
    worker.run(continuation=pages(""))
    for given, texts in [("", "ab"), ("ab", "c")]:
        final = worker.next()
        assert (worker.part_results(final, "page").ok().get("results") or []) == list(given)
        worker.finish(final, continuation=pages(texts))
        for text in texts:
            has(worker.run(result=text), name="page")
    final = worker.next()
    assert worker.part_results(final, "page").ok()["results"] == ["c"]
    assert jobs.state(handle) == "running"
    worker.finish(final, result="last")
    has(jobs.result(handle).ok(), result="last")


@pytest.mark.also_fake
def test_a_failed_part_fails_the_report_until_its_redrive(jobs, fila, broker, name, is_fake):
    handle = jobs.track("split")
    worker = jobs.start(*NAMES)
    worker.run(continuation=pages("ab"))
    worker.run(error="page a is unreadable", permanent=True)
    other = worker.next()
    assert "page a is unreadable" in jobs.result(handle).error("job_failed")["message"]
    worker.finish(other, result="b")
    worker.assert_done(broker)
    wait_for_parts(jobs, handle, total=2, pending=0, completed=1, failed=1)
    assert jobs.state(handle) == "failed"
    if is_fake:
        return
    fila.admin("redrive", name=f"{name}-pages.dlq", count=0, reclassify="none").ok()
    repeated = worker.next()
    has(jobs.inspect(handle), state="running", error=None)
    worker.finish(repeated, result="a")
    final = worker.next()
    assert worker.part_results(final, "page").ok()["results"] == ["a", "b"]
    worker.finish(final, result="ab")
    has(jobs.result(handle).ok(), result="ab")


@pytest.mark.also_fake
def test_a_failed_final_job_fails_the_report(jobs):
    handle = jobs.track("split")
    worker = jobs.start(*NAMES)
    worker.run(continuation=pages(""))
    has(worker.run(error="nothing to join", permanent=True), name="join")
    assert "nothing to join" in jobs.result(handle).error("job_failed")["message"]


@pytest.mark.also_fake
@pytest.mark.parametrize("ended", range(4), ids=["parent", "first-part", "last-part", "final-job"])
def test_a_cancellation_ends_the_work_at_any_moment(jobs, broker, ended):
    worker = jobs.start(*NAMES, ignore_cancel=True)
    handle = jobs.track("split")
    outcomes = [{"continuation": pages("ab")}, {"result": "a"}, {"result": "b"}, {"result": "ab"}]
    for outcome in outcomes[:ended]:
        worker.run(**outcome)
    running = worker.next()
    has(running, name=["split", "page", "page", "join"][ended])
    assert [jobs.cancel(handle, force=True) for _ in range(2)] == [True, False]
    jobs.result(handle).error("job_cancelled")
    worker.finish(running, **outcomes[ended])
    worker.assert_done(broker)
    has(jobs.inspect(handle), state="cancelled", result=None)


@pytest.mark.also_fake
def test_running_parts_are_cancelled_without_force(jobs, broker, name, is_fake):
    handle = jobs.track("split")
    worker = jobs.start(*NAMES)
    worker.run(continuation=pages("ab"))
    running = worker.next()
    if not is_fake:
        broker.wait_for(name, in_flight=0)
    assert jobs.cancel(handle)
    worker.finish(running, result="a")
    worker.assert_done(broker)
    assert jobs.state(handle) == "cancelled"


@pytest.mark.also_fake
def test_an_invalid_continuation_fails_its_parent_and_sends_nothing(jobs, broker, name):
    jobs.define("once", name, returns=True, attempts=1)
    worker = jobs.start("once", *NAMES)
    for word, parts, then in [
        ("tenant", [job("page"), job("page", tenant="other")], job("join")),
        ("tenant", [job("page")], job("join", tenant="other")),
        ("queue", [job("page"), job("join")], job("join")),
        ("key", [job("page", idempotency_key="k")], job("join")),
        ("track", [job("page")], job("join", track=True)),
    ]:
        handle = jobs.track("once", tenant="acme")
        has(worker.run(continuation={"parts": parts, "then": then}), name="once")
        assert word in jobs.result(handle).error("job_failed")["message"].lower()
    worker.assert_done(broker)


def test_a_continuation_creates_its_queues_and_uses_the_middleware(open_jobs, broker, name):
    jobs = open_jobs(url_of(broker), middleware=True)
    for it in NAMES:
        jobs.define(it, f"{name}-{it}", returns=True)
    jobs.send("split")
    jobs.start("split").run(continuation=pages("a"))
    for it in "page", "join":
        broker.wait_for(f"{name}-{it}", depth=1)
        [message] = broker.api(f"tanda/queues/{name}-{it}/messages")["messages"]
        has(message["headers"], seen="ab")
        jobs.start(it).run()


def test_the_parts_may_run_in_another_language(jobs, open_jobs, other_language, broker, name):
    other = open_jobs(url_of(broker), sdk=other_language)
    define(other, name)
    jobs.send("split")
    worker = jobs.start("split", "join")
    worker.run(continuation=pages("é"))
    other.start("page").run(result={"é": [2**40, 0.5]})
    assert worker.part_results(worker.next(), "page").ok()["results"] == [{"é": [2**40, 0.5]}]


class CrashedWorker:
    """Takes some steps of a continuation with two parts, as a worker does before it is killed."""

    def __init__(self, fila, broker, name):
        self.fila, self.broker, self.name = fila, broker, name
        broker.api(f"tanda/queues/{name}-pages/settings", "POST", {"batch-header": "tanda-batch"})
        subscription = fila.subscribe(name)
        self.delivery = subscription.next()
        subscription.cancel()
        self.batch = self.post("continuation")["batch"]

    def post(self, route):
        then = {"queue": self.name, "payload": '{"text":"x"}', "headers": {"tanda-job": "join"}}
        body = {"queue": f"{self.name}-pages", "parts": 2, "then": then | {"only_if_completed": True}}
        path = f"tanda/queues/{self.name}/messages/{self.delivery['id']}/{route}?attempt=1&redrives=0"
        return self.broker.api(path, "POST", body)

    def send_parts(self, texts):
        for index, text in enumerate(texts):
            key = f"{self.batch}:{index}"
            headers = {"tanda-job": "page", "tanda-batch": self.batch, "tanda-track": key}
            payload = f'{{"text":"{text}"}}'.encode()
            self.fila.send(f"{self.name}-pages", payload, headers=headers, idempotency_key=key).ok()

    def end(self):
        self.fila.settle("nack", self.delivery, error="killed", retry_after_ms=1).ok()


@pytest.mark.parametrize("is_closed", [False, True], ids=["open", "closed"])
def test_a_killed_parent_runs_again_only_if_its_batch_is_open(jobs, fila, broker, name, is_closed):
    handle = jobs.track("split")
    crashed = CrashedWorker(fila, broker, name)
    crashed.send_parts("ab" if is_closed else "a")
    parts = jobs.start("page")
    parts.run(result="a")
    if is_closed:
        crashed.post("continuation/close")
    crashed.end()
    worker = jobs.start("split", "join")
    if not is_closed:
        has(worker.run(continuation=pages("ab")), name="split", attempt=2)
    has(parts.run(result="b")["args"], text="b")
    final = worker.next()
    assert worker.part_results(final, "page").ok()["results"] == ["a", "b"]
    worker.finish(final, result="ab")
    has(jobs.result(handle).ok(), result="ab")
    for it in worker, parts:
        it.assert_done(broker)


def test_a_parent_that_repeats_with_other_parts_fails_without_a_retry(jobs, fila, broker, name):
    handle = jobs.track("split")
    CrashedWorker(fila, broker, name).end()
    worker = jobs.start(*NAMES)
    worker.run(continuation=pages("abc"))
    jobs.result(handle).error("job_failed")
    broker.wait_for(f"{name}.dlq", depth=1)
    worker.assert_done(broker)
