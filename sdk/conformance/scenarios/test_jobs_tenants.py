"""Named jobs: tenants never share a key or a schedule by accident."""

from suite.checks import has
from suite.jobs import url_of


def stored(broker, queue):
    return broker.api(f"tanda/queues/{queue}/messages")["messages"]


def test_keys_belong_to_the_tenant_that_a_middleware_sets(open_jobs, jobs, broker, name):
    jobs.define("invoice", name, unique=True)
    for tenant in ("acme", "globex"):
        sender = open_jobs(url_of(broker), middleware_tenant=tenant)
        sender.define("invoice", name, unique=True)
        sent = sender.send("invoice", "x", idempotency_key="k", track=True)
        has(sent, duplicate=False)
        assert sender.state(sent["handle"]) == "waiting"
        named = jobs.send("invoice", "x", tenant=tenant, idempotency_key="k", track=True)
        has(named, duplicate=True, handle=sent["handle"])
    found = {(it["fairness_key"], it["headers"]["tanda-unique"]) for it in stored(broker, name)}
    assert found == {("acme", "7:invoice:4:acme:x"), ("globex", "7:invoice:6:globex:x")}


def test_a_middleware_replaces_the_tenant_of_a_send(open_jobs, jobs, broker, name):
    sender = open_jobs(url_of(broker), middleware_tenant="acme")
    for it in (jobs, sender):
        it.define("a", name)
    sender.send("a", tenant="other", idempotency_key="k")
    has(jobs.send("a", tenant="acme", idempotency_key="k"), duplicate=True)
    has(jobs.send("a", tenant="other", idempotency_key="k"), duplicate=False)


def test_a_batch_belongs_to_the_tenant_that_a_middleware_sets(open_jobs, jobs, broker, name):
    senders = [open_jobs(url_of(broker), middleware_tenant=it) for it in ("acme", "globex")]
    for it in (jobs, *senders):
        it.define("page", name)
        it.define("join", name)
    for sender in senders:
        final = {"name": "join", "args": {"text": "all"}}
        sender.call("send_batch", name="page", batch="doc", items=[{"text": "1"}], final=final).ok()
    worker = jobs.start("page", "join")
    runs = sorted((it["tenant"], it["name"]) for it in (worker.run() for _ in range(4)))
    assert runs == [("acme", "join"), ("acme", "page"), ("globex", "join"), ("globex", "page")]


def test_a_schedule_never_replaces_that_of_another_tenant(jobs, broker, name):
    def schedule(cron, tenant):
        return jobs.call("schedule", name="a", schedule="daily", cron=cron, args={"text": "x"}, tenant=tenant)

    jobs.define("a", name)
    schedule("0 0 * * *", None).ok()
    schedule("1 0 * * *", "acme").ok()
    for tenant in ("globex", None):
        message = schedule("2 0 * * *", tenant).error("http", "schedule_taken", status=409)["message"]
        assert all(it in message for it in ("daily", "acme"))
    has(broker.api(f"tanda/queues/{name}/schedules/daily"), cron="1 0 * * *")
    schedule("3 0 * * *", "acme").ok()
    has(broker.api(f"tanda/queues/{name}/schedules/daily"), cron="3 0 * * *")


def test_a_schedule_never_replaces_that_of_another_job(open_jobs, jobs, broker, name):
    def schedule(client, job):
        return client.call("schedule", name=job, schedule=name, cron="@yearly", args={"text": job})

    newer = open_jobs(url_of(broker))
    jobs.define("original", name)
    newer.define("renamed", name, former_names=["original"])
    newer.define("unrelated", name)
    for client, job in [(jobs, "original"), (jobs, "original"), (newer, "renamed")]:
        schedule(client, job).ok()
    assert "renamed" in schedule(newer, "unrelated").error("http", "schedule_taken")["message"]
    broker.api(f"tanda/queues/{name}/schedules/{name}/run", "POST", {})
    has(stored(broker, name)[0]["headers"], **{"tanda-job": "renamed"})


def test_a_login_that_may_not_read_schedules_replaces_only_its_own(open_jobs, broker, name):
    def schedule(cron, tenant):
        return jobs.call("schedule", name="a", schedule="daily", cron=cron, args={"text": "x"}, tenant=tenant)

    broker.api(f"tanda/queues/{name}/settings", "POST", {})
    broker.api(f"users/{name}", "PUT", {"password": "a-password", "tags": "management"})
    broker.api(f"permissions/%2F/{name}", "PUT", {"configure": ".*", "write": ".*", "read": "^$"})
    jobs = open_jobs(url_of(broker).replace("//", f"//{name}:a-password@"), api_key=None)
    jobs.define("a", name)
    schedule("@daily", "acme").ok()
    schedule("@yearly", "acme").ok()
    schedule("@hourly", "globex").error("http", "schedule_taken")
    has(broker.api(f"tanda/queues/{name}/schedules/daily"), cron="@yearly")
