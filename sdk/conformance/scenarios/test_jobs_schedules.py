"""Named jobs: the call that sets all schedules of an application."""

import pytest

from suite.checks import has, until
from suite.http_peer import http_peer
from suite.jobs import url_of


def entry(schedule, job="a", text="x", **options):
    times = {} if "every_ms" in options else {"cron": "@yearly"}
    return {"schedule": schedule, "name": job, "args": {"text": text}} | times | options


def declare(jobs, application, *entries):
    return jobs.call("set_schedules", application=application, schedules=entries)


def stored(broker, queue):
    return {it["name"]: it for it in broker.api(f"tanda/queues/{queue}/schedules?limit=1000")["schedules"]}


def test_the_list_replaces_only_the_schedules_of_its_application(jobs, broker, name):
    jobs.define("a", name)
    jobs.define("b", name)
    jobs.call("schedule", **entry("single")).ok()
    declare(jobs, f"{name}-other", entry("foreign")).ok()
    has(declare(jobs, name, entry("kept"), entry("z"), entry("eu/é?"), entry("changed")).ok(), deleted=[])
    before = stored(broker, name)
    has(before["kept"]["message"]["headers"], **{"tanda-job": "a", "tanda-application": name})

    changed = entry("changed", "b", "y", cron="0 9 29 2 *", spread_ms=5000, tenant="acme", priority=3)
    has(declare(jobs, name, entry("kept"), changed, entry("new")).ok(), deleted=["eu/é?", "z"])
    after = stored(broker, name)
    assert sorted(after) == ["changed", "foreign", "kept", "new", "single"]
    assert all(after[it] == before[it] for it in ("foreign", "kept", "single"))
    has(after["changed"], cron="0 9 29 2 *", spread_ms=5000)
    has(after["changed"]["message"], fairness_key="acme")
    has(after["changed"]["message"]["headers"], **{"tanda-job": "b", "tanda-priority": "3"})

    broker.api(f"tanda/queues/{name}/schedules/changed/run", "POST", {})
    run = jobs.start("a", "b").run()
    has(run, name="b", tenant="acme")
    has(run["args"], text="y")


def test_a_schedule_is_deleted_from_a_queue_that_the_code_no_longer_has(jobs, open_jobs, broker, name):
    jobs.define("a", f"{name}-old")
    declare(jobs, name, entry("moved"), entry("gone")).ok()
    newer = open_jobs(url_of(broker))
    newer.define("a", name)
    has(declare(newer, name, entry("moved")).ok(), deleted=["gone", "moved"])
    assert (list(stored(broker, f"{name}-old")), list(stored(broker, name))) == ([], ["moved"])
    has(declare(open_jobs(url_of(broker)), name).ok(), deleted=["moved"])
    assert not stored(broker, name)


def test_a_schedule_of_the_same_job_and_tenant_is_adopted(jobs, open_jobs, broker, name):
    older = open_jobs(url_of(broker))
    older.define("former", name)
    older.call("schedule", **entry("daily", "former", tenant="acme")).ok()
    broker.api(f"tanda/queues/{name}/schedules/daily/pause", "POST")
    jobs.define("a", name, former_names=["former"])
    declare(jobs, name, entry("daily", tenant="acme")).ok()
    has(stored(broker, name)["daily"], paused=True)
    has(declare(jobs, name).ok(), deleted=["daily"])


def test_a_conflict_fails_the_call_before_any_change(jobs, broker, name):
    jobs.define("a", name)
    jobs.define("unrelated", name)
    jobs.define("elsewhere", f"{name}-new")
    jobs.call("schedule", **entry("of-job", "unrelated")).ok()
    jobs.call("schedule", **entry("of-tenant", tenant="acme")).ok()
    broker.api(f"tanda/queues/{name}/schedules/of-nobody", "PUT", {"cron": "@yearly"})
    declare(jobs, f"{name}-other", entry("of-application")).ok()
    declare(jobs, name, entry("kept"), entry("dropped")).ok()
    before = stored(broker, name)
    others = entry("kept", text="changed"), entry("new"), entry("far", "elsewhere")
    for last, cause in [
        (entry("of-job"), "unrelated"),
        (entry("of-tenant"), "acme"),
        (entry("of-nobody"), "job name"),
        (entry("of-application"), f"{name}-other"),
        (entry("new", "elsewhere"), "twice"),
    ]:
        message = declare(jobs, name, *others, last).error(retryable=False)["message"]
        assert last["schedule"] in message
        assert cause in message
    assert "application" in declare(jobs, "", *others).error()["message"]
    assert stored(broker, name) == before
    assert not broker.exists("queues", f"{name}-new")


def test_a_refused_schedule_deletes_nothing(jobs, broker, name):
    broker.api(f"tanda/queues/{name}/settings", "POST", {"max-priority": 0})
    jobs.define("a", name)
    declare(jobs, name, entry("old")).ok()
    assert (
        "priority" in declare(jobs, name, entry("new"), entry("bad", priority=1)).error()["message"].lower()
    )
    assert "delay" in declare(jobs, name, entry("new"), entry("bad", delay_ms=5)).error()["message"].lower()
    assert "61" in declare(jobs, name, entry("bad", cron="61 * * * *")).error()["message"]
    assert list(stored(broker, name)) == ["old"]


def test_repeating_the_call_neither_skips_nor_repeats_an_occurrence(jobs, broker, name):
    def times():
        messages = broker.api(f"tanda/queues/{name}/messages")["messages"]
        return sorted(int(it["headers"]["x-scheduled-at"]) for it in messages)

    def repeat():
        declare(jobs, name, tick).ok()
        return len(times()) >= 2

    jobs.define("a", name)
    tick = entry("tick", every_ms=1000)
    jobs.call("schedule", **tick).ok()
    until(repeat, "the schedule has run twice")
    broker.api(f"tanda/queues/{name}/schedules/tick/pause", "POST")
    # A schedule that was deleted and created again would lose its pause and its last time.
    paused = stored(broker, name)
    declare(jobs, name, tick).ok()
    assert stored(broker, name) == paused
    assert len(set(times())) == len(times())
    has(paused["tick"], last_time=times()[-1], missed=None)


def test_the_schedules_are_found_beyond_the_first_page(jobs, broker, name):
    jobs.define("a", name)
    declare(jobs, name, entry("z")).ok()
    many = [{"vhost": "/", "queue": name, "name": str(it), "cron": "@yearly"} for it in range(100)]
    broker.api("definitions", "POST", {"tanda_schedules": many})
    has(declare(jobs, name).ok(), deleted=["z"])
    assert len(stored(broker, name)) == 100


def test_a_deleted_queue_is_created_again(jobs, broker, name):
    jobs.define("a", name)
    for _ in range(2):
        declare(jobs, name, entry("daily", priority=3)).ok()
        has(stored(broker, name)["daily"]["message"]["headers"], **{"tanda-priority": "3"})
        broker.request("DELETE", f"queues/%2F/{name}")


def test_the_call_is_one_request(open_jobs):
    with http_peer((200, {"deleted": ["old"], "warnings": {}})) as (url, requests):
        has(declare(open_jobs(url), "eu/shop").ok(), deleted=["old"])
    assert [it[:2] for it in requests] == [("PUT", "/api/tanda/applications/eu%2Fshop/schedules")]


@pytest.mark.parametrize(("status", "code"), [(404, "not_found"), (405, "method_not_allowed")])
def test_a_broker_without_the_route_needs_an_upgrade(open_jobs, status, code):
    with http_peer((status, {"error": {"code": code, "message": "no endpoint"}})) as (url, _):
        assert "upgrade the broker" in declare(open_jobs(url), "shop").error()["message"]


def test_the_call_needs_grants_only_on_its_own_queues(open_jobs, broker, name):
    def with_grants(*kinds):
        grants = [{"kind": it, "pattern": name} for it in kinds] + [{"kind": "produce", "pattern": "*"}]
        key = broker.api("tanda/keys", "POST", {"name": f"{name}-{len(kinds)}", "grants": grants})["key"]
        jobs = open_jobs(url_of(broker), api_key=key)
        jobs.define("a", name)
        return jobs

    for queue in (name, f"{name}-unreadable"):
        broker.api(f"tanda/queues/{queue}/settings", "POST", {})
    declare(with_grants("admin"), name, entry("daily")).error("http", status=403)
    assert not stored(broker, name)
    jobs = with_grants("admin", "consume")
    declare(jobs, name, entry("daily")).ok()
    has(declare(jobs, name).ok(), deleted=["daily"])


@pytest.mark.parametrize("login", ["key", "user"])
def test_the_call_stays_in_its_virtual_host(jobs, open_jobs, broker, name, login):
    broker.api(f"vhosts/{name}", "PUT", {})
    if login == "key":
        grants = [{"kind": it, "pattern": "*"} for it in ("admin", "produce", "consume")]
        key = broker.api("tanda/keys", "POST", {"name": name, "vhost": name, "grants": grants})["key"]
        inside = open_jobs(url_of(broker), api_key=key)
    else:
        broker.api(f"users/{name}", "PUT", {"password": "a-password", "tags": "management"})
        broker.api(f"permissions/{name}/{name}", "PUT", {"configure": ".*", "write": ".*", "read": ".*"})
        url = url_of(broker).replace("//", f"//{name}:a-password@")
        inside = open_jobs(url, api_key=None, vhost=name)
    jobs.define("a", name)
    inside.define("a", f"{name}-inside")
    declare(jobs, name, entry("outside")).ok()
    has(declare(inside, name, entry("inside")).ok(), deleted=[])
    has(declare(inside, name).ok(), deleted=["inside"])
    assert list(stored(broker, name)) == ["outside"]
