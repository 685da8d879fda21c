"""Named jobs: several workers of one client on one queue."""

from suite.checks import LONG_MS, has, until


def two_workers(jobs, broker, queue, first=None, second=None):
    """Returns the workers of the jobs `export` and `email`, once both have subscribed."""
    jobs.define("export", queue, attempts=1)
    jobs.define("email", queue, attempts=1)
    workers = jobs.start("export", **first or {}), jobs.start("email", **second or {})
    for worker in workers:
        worker.starting.ok()
    until(lambda: broker.exists("queues", queue), "a worker creates the queue")
    jobs.driver.logged(queue, "another queue")
    # Each worker has subscribed once it has run a job while the other's handler runs.
    for name in ("export", "email"):
        jobs.send(name)
    for worker, run in [(it, it.next()) for it in workers]:
        worker.finish(run)
    broker.wait_for(queue, depth=0, in_flight=0)
    return workers


def test_each_job_runs_in_the_worker_that_has_its_handler(jobs, broker, name):
    exports, emails = two_workers(jobs, broker, name)
    for job, worker in [("export", exports), ("email", emails)] * 2:
        for _ in range(3):
            jobs.send(job)
            has(worker.run(), name=job, attempt=1)
            assert not [
                it
                for it in broker.api(f"tanda/queues/{name}/messages")["messages"]
                if it["state"] == "delayed"
            ]
    assert len(jobs.driver.logged(name, "another queue")) == 1


def test_a_job_has_the_concurrency_of_its_worker_and_the_leases_have_their_sum(jobs, broker, name):
    exports, _ = two_workers(jobs, broker, name, second={"concurrency": 2})
    for _ in range(5):
        jobs.send("export")
    running = exports.next()
    broker.wait_for(name, depth=2, in_flight=3)
    for count in range(2, 6):
        assert len(exports.runs()) == count
        exports.finish(running)
        running = exports.next()
    exports.finish(running)
    broker.wait_for(name, depth=0, in_flight=0)
    broker.wait_for(f"{name}.dlq", depth=0)


def test_a_job_has_the_timeout_of_its_worker(jobs, broker, name):
    jobs.define("patient", name, attempts=1)
    jobs.define("hangs", name, attempts=1)
    patient = jobs.start("patient", concurrency=2, timeout_ms=LONG_MS)
    jobs.start("hangs", concurrency=2, timeout_ms=20)
    jobs.driver.logged(name, "another queue")
    for _ in range(2):
        jobs.send("patient")
    runs = [patient.next(), patient.next()]
    for _ in range(4):
        jobs.send("hangs")
    broker.wait_for(f"{name}.dlq", depth=4)
    broker.wait_for(name, depth=0, in_flight=2)
    for run in runs:
        patient.finish(run)
    broker.wait_for(name, depth=0, in_flight=0)
    broker.wait_for(f"{name}.dlq", depth=4)


def test_a_stopped_worker_costs_no_attempt_and_leaves_the_other_working(jobs, broker, name):
    exports, emails = two_workers(jobs, broker, name)
    for text in "12":
        jobs.send("export", text)
    exports.next()
    broker.wait_for(name, in_flight=2)
    exports.stop()
    jobs.send("email")
    emails.run()
    later = jobs.start("export")
    jobs.driver.logged(name, "another queue")

    def next_runs():
        # The remaining worker has postponed the jobs for which it had no handler.
        for it in broker.api(f"tanda/queues/{name}/messages")["messages"]:
            if it["state"] == "delayed":
                broker.request("POST", f"tanda/queues/{name}/messages/{it['id']}/release")
        return later.runs()[len(finished) :]

    finished = []
    for _ in range(2):
        finished.append(later.finish(until(next_runs, "the new worker gets a job")[0]))
    assert sorted((it["args"]["text"], it["attempt"]) for it in finished) == [("1", 1), ("2", 1)]
