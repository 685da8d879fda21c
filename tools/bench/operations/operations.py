"""Operations on schedules, tenants, many jobs and many queues. Each checks its result."""

import json
from collections.abc import Callable

from suite.checks import LONG_MS, Json, has, until
from trial import Trial

ARGS = {"text": "x"}
# The queue that a fixture fills.
SHARED = "template"


def add_queues(trial: Trial, numbers: range) -> None:
    trial.deployment.add_queues(map(str, numbers))


def add_tenants(trial: Trial, numbers: range) -> None:
    items = [{"name": "job", "args": ARGS, "tenant": str(it)} for it in numbers]
    trial.deployment.helper.call("send_many", items=items).ok()


def add_backlog(trial: Trial, numbers: range) -> None:
    trial.cli("send", "--quiet", "--tenant=other", SHARED, lines=len(numbers))


def set_schedules(trial: Trial, count: int | None = None, is_new: bool = True) -> None:
    def put() -> Json:
        if jobs:
            entries = [{"schedule": it, "name": "job", "args": ARGS} | times for it in names]
            return jobs.call("set_schedules", application=trial.queue, schedules=entries).ok()
        entry = {"queue": trial.queue, "message": {"payload": "x"}} | times
        body = {"schedules": [entry | {"name": it} for it in names]}
        return dict(trial.http(f"tanda/applications/{trial.queue}/schedules", "PUT", body))

    jobs = None if trial.interface == "http" else trial.jobs()
    names, times = [str(it) for it in range(count or trial.size)], {"every_ms": LONG_MS}
    if not is_new:
        put()
    with trial.timed():
        has(put(), deleted=[])
    has(trial.api(f"tanda/queues/{trial.queue}"), schedules=len(names))


def show_queue(trial: Trial) -> None:
    if trial.interface == "cli":
        with trial.timed():
            assert "TENANT" in trial.cli("queue", "show", SHARED), "the output has no tenants"
        return
    if trial.interface == "http":
        with trial.timed():
            stats = trial.http(f"tanda/vhosts/%2F/queues/{SHARED}/stats?top=20")["counts"]
    else:
        it, driver = trial.deployment, trial.driver()
        addresses = [f"127.0.0.1:{it.ports['fila']}"]
        driver.call(
            "fila.connect", client="c", addresses=addresses, api_key=it.api_key, tls=it.tls
        ).ok()
        with trial.timed():
            stats = driver.call("admin.queue_stats", client="c", name=SHARED).ok()
    has(stats, active_fairness_keys=trial.size + 1)


def remove_tenant(trial: Trial, queues: list[str] | None = None) -> None:
    helper, tenant = trial.jobs("go"), trial.queue
    queues = queues or [str(it) for it in range(trial.size)]
    for queue in queues:
        helper.define(queue, queue)
    helper.call(
        "send_many", items=[{"name": it, "args": ARGS, "tenant": tenant} for it in queues]
    ).ok()
    remove = remover(trial, tenant)
    with trial.timed():
        removed = remove()
    assert removed == len(queues), f"{removed} of {len(queues)} jobs were removed"


def remover(trial: Trial, tenant: str) -> Callable[[], int]:
    """Only the CLI removes a tenant from all queues. The others remove its jobs from one."""
    selected, path = {"fairness_key": tenant}, f"tanda/queues/{SHARED}/removals"

    def with_cli() -> int:
        report = json.loads(trial.cli("tenant", "remove", "--yes", "--json", tenant))
        return sum(it["messages"] for it in report["queues"].values())

    def with_http() -> int:
        removal = f"{path}/{trial.http(path, 'POST', {'filter': selected})['id']}"
        until(lambda: trial.http(removal)["state"] != "running", "the removal ends")
        return int(trial.http(removal)["removed"])

    if trial.interface in ("cli", "http"):
        return with_cli if trial.interface == "cli" else with_http
    it, driver = trial.deployment, trial.driver()
    driver.call("manage.open", manager="m", url=it.url, api_key=it.api_key, tls=it.tls).ok()
    return lambda: driver.call("manage.remove", manager="m", queue=SHARED, filter=selected).ok()[
        "removed"
    ]


def send_copies(trial: Trial, batch: str | None = None) -> None:
    jobs = None if trial.interface == "cli" else trial.jobs()
    with trial.timed():
        if jobs:
            jobs.call("send_copies", name="job", args=ARGS, count=trial.size, batch=batch).ok()
        elif batch:
            trial.cli("send", "-q", f"--header=tanda-batch={batch}", trial.queue, lines=trial.size)
            trial.cli("batch", "close", trial.queue, batch)
        else:
            trial.cli("send", "-q", trial.queue, lines=trial.size)
    trial.deployment.node.wait_for(trial.queue, depth=trial.size)
    if batch:
        has(
            trial.api(f"tanda/queues/{trial.queue}/batches/{batch}"),
            state="closed",
            total=trial.size,
        )


def start_and_stop(trial: Trial) -> None:
    def wait_for_consumers(count: int) -> None:
        def has_count() -> bool:
            assert not jobs.driver.select("failed"), jobs.driver.select("failed")
            return bool(trial.api("overview")["object_totals"]["consumers"] == count)

        until(has_count, f"the broker has {count} consumers")

    jobs, queues = trial.jobs(), [str(it) for it in range(trial.size)]
    for queue in queues:
        jobs.define(queue, queue)
    wait_for_consumers(0)
    with trial.timed():
        worker = jobs.start(*queues)
        wait_for_consumers(trial.size)
        worker.stop()
    wait_for_consumers(0)


def first_send(trial: Trial) -> None:
    with trial.timed():
        if trial.interface == "cli":
            trial.cli("send", trial.queue, "x")
        elif trial.interface == "http":
            message = {"routing_key": trial.queue, "payload": "x", "payload_encoding": "string"}
            trial.http("exchanges/%2F/amq.default/publish", "POST", message | {"properties": {}})
        else:
            trial.jobs().send("job")
    trial.deployment.node.wait_for(trial.queue, depth=1)
