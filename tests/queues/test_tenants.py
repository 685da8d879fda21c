"""One fairness key in all queues: its report, and `tanda tenant`."""

import json
import re
from collections.abc import Callable
from pathlib import Path

import pytest
import requests
import tanda
from tanda import fila

from broker import ADMIN_KEY, AUTHENTICATION, Broker, unpack
from checks import HOUR_MS, having, until
from client import TIMEOUT_S, Json
from clients import Clients, listed

Start = Callable[..., Broker]
ONE_AN_HOUR = {"max_deliveries": 1, "window_ms": HOUR_MS}
BOTH_KEYS = {"dedup-key": ["fairness-key", "idempotency-key"]}


def report(broker: Broker, tenant: str) -> dict[str, Json]:
    answer = broker.api("GET", f"tenants/{tenant}")
    assert answer["unavailable_queues"] == []
    return {it["name"]: it for it in answer["queues"]}


def codes(row: Json) -> list[str]:
    return [it["code"] for it in row["findings"]]


def send(clients: Clients, queue: str, tenant: str, key: str) -> None:
    clients.fila.producer.send(fila.Message(queue, key, fairness_key=tenant, idempotency_key=key))


def schedule(broker: Broker, queue: str, name: str, **message: object) -> None:
    broker.api("PUT", f"queues/{queue}/schedules/{name}", {"cron": "@yearly", "message": message})


@pytest.mark.parametrize(
    ("settings", "code", "text"),
    [
        ({"max-in-flight-per-key": 1}, "in_flight_limit", "tenant has reached its limit of 1"),
        ({"max-in-flight": 1}, "in_flight_limit", "queue has reached its limit of 1"),
        ({"ordering-key": ["header:h"]}, "not_ready", "2 jobs waiting for an earlier job"),
        *(
            (
                {"throttles": [{"name": f"api{number}", "key": key, **ONE_AN_HOUR}]},
                "throttled",
                f'2 jobs waiting for throttle "api{number}"',
            )
            for number, key in enumerate([[], ["fairness-key"], ["header:h"]])
        ),
        ({}, "ready", "2 jobs waiting for a turn"),
    ],
)
def test_a_report_says_why_messages_wait(
    clients: Clients, name: str, settings: Json, code: str, text: str
) -> None:
    clients.create(name, settings)
    for tenant in [name] * 3:
        clients.send(name, "job", {"h": "1"}, tenant)
    assert codes(report(clients.broker, name)[name])[0] == "no_consumer"
    clients.amqp.basic_qos(prefetch_count=9 if settings else 1)
    next(clients.amqp.consume(name, inactivity_timeout=TIMEOUT_S))
    clients.send(name, "job", {"h": "1"}, "other")
    until(lambda: text in clients.broker.tanda("tenant", "show", name), text)
    row = report(clients.broker, name)[name]
    assert (codes(row), row["waiting"], row["in_flight"], len(row["running"])) == ([code], 2, 1, 1)


def test_a_report_has_cooldowns_retries_and_pauses(clients: Clients, name: str) -> None:
    waits = {"cooldown-initial": HOUR_MS, "retry-initial-ms": HOUR_MS, "retry-max-ms": HOUR_MS}
    clients.create(name, {"cooldown-after": 1, **waits})
    clients.send(name, "job", key=name)
    clients.fail(name, "\x1b[2Jboom")
    clients.broker.tanda("queue", "pause", name)
    row = report(clients.broker, name)[name]
    assert codes(row) == ["paused", "cooling_down", "no_consumer", "not_ready"]
    shown = clients.broker.tanda("tenant", "show", name)
    assert ("boom" in shown, "\x1b" in shown, "a delay or retry" in shown) == (True, False, True)
    resumed = clients.broker.tanda("tenant", "resume", name)
    assert f"in 1 queue\n  {name}: ended a cooldown" in resumed
    assert codes(report(clients.broker, name)[name]) == ["paused", "no_consumer", "not_ready"]


def test_dead_letters_count_in_any_target_until_their_redrive(clients: Clients, name: str) -> None:
    broker, target = clients.broker, f"{name}-failed"
    clients.amqp.queue_declare(target, durable=True)
    route = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": target}
    clients.amqp.queue_declare(name, durable=True, arguments=route)
    clients.send(name, "job", key=name)
    clients.reject(name)
    dead = {target: having(waiting=0, dead_letters=1)}
    until(lambda: report(broker, name) == dead, "the dead letter is reported")
    assert broker.api("GET", f"tenants/{name}/messages/k")["dead_letter_queues"] == [target]
    advised = re.search("`tanda (redrive .*?) --dry-run`", broker.tanda("tenant", "show", name))
    broker.tanda(*advised[1].split())
    assert report(broker, name) == {name: having(waiting=1, dead_letters=0)}


def test_a_job_is_found_only_for_its_tenant(own: Clients) -> None:
    broker = own.broker
    own.create("plain", {"max-attempts": 1})
    own.create("scoped", BOTH_KEYS)
    own.create("hashed", {"dedup-key": ["payload"]})
    send(own, "plain", "acme", "done")
    own.amaquet.call("queue.ack", queue="plain", ids=[own.pop("plain")["id"]])
    for queue in ["plain", "scoped"]:
        send(own, queue, "acme", "a/7")
    with pytest.raises(tanda.ServerError, match="dedup-key would override"):
        send(own, "hashed", "acme", "a/7")
    own.send("hashed", "a/7", key="acme")
    own.fail("plain")
    found = broker.api("GET", "tenants/acme/messages/a%2F7")
    assert found["messages"] == [having(queue="plain.dlq"), having(queue="scoped")]
    shown = broker.tanda("tenant", "show", "acme", "--idempotency-key=done")
    assert re.search("partial.*: hashed\n(.|\n)*completed", shown), shown
    for key in ["done", "a/7"]:
        broker.tanda("tenant", "show", "globex", f"--idempotency-key={key}", status=3)


def test_a_search_names_the_dead_letters_that_keep_no_key(clients: Clients, name: str) -> None:
    for keeps in [True, False]:
        clients.create(f"{name}-{keeps}", {"max-attempts": 1, "dedup-dead-letters": keeps})
        send(clients, f"{name}-{keeps}", name, "k")
        clients.fail(f"{name}-{keeps}")
    shown = clients.broker.tanda("tenant", "show", name, "--idempotency-key=old", status=3)
    assert f"without keys in these queues: {name}-False.dlq\n" in shown


def test_an_old_job_of_an_unknown_tenant_is_not_shown(start_broker: Start, tmp_path: Path) -> None:
    unpack("outcomes-7", "data", tmp_path)
    found = start_broker("--clock-trust-after-reboot=false").api(
        "GET", "tenants/a/messages/unknown"
    )
    assert found == having(messages=[], unattributed_queues=["jobs"])


def test_a_pause_also_holds_the_next_job_of_an_empty_queue(own: Clients) -> None:
    own.create("q", {})
    own.amqp.queue_declare("", exclusive=True)
    assert re.search("warning.*TTL", own.broker.tanda("queue", "pause", "q", "--tenant=b"))
    paused = own.broker.tanda("tenant", "pause", "acme", "--for=1h")
    assert re.search("created later\n.*warning.*TTL.*\n.*in 1 queue for 1h", paused)
    assert "paused, and has no jobs, in q." in own.broker.tanda("tenant", "show", "acme")
    for tenant in ["acme", "globex"]:
        own.send("q", tenant, key=tenant)
    assert [own.amqp.basic_get("q")[2] for _ in range(2)] == [b"globex", None]
    for flags, changed in [(["--for=1m"], 0), (["--for=2h"], 1), ([], 1), (["--for=9h"], 0)]:
        assert f'"acme" in {changed} queue' in own.broker.tanda("tenant", "pause", "acme", *flags)
    assert re.search("q: ended a pause .* no end", own.broker.tanda("tenant", "resume", "acme"))
    assert own.get("q")[2] == b"acme"


@pytest.mark.parametrize("end", [["resume"], ["remove", "--yes"]])
def test_a_pause_covers_later_queues_of_every_group(own: Clients, end: list[str]) -> None:
    own.broker.tanda("tenant", "pause", "acme")
    own.create("a", {})
    own.create("b", {})
    own.amqp.queue_declare("c")
    for queue in "abc":
        for tenant in ["acme", "globex"]:
            own.send(queue, tenant, key=tenant)
        assert [own.amqp.basic_get(queue, True)[2] for _ in range(2)] == [b"globex", None]
    assert "whole virtual host" in own.broker.tanda("tenant", "show", "acme")
    refusal = own.broker.tanda("queue", "resume", "a", "--tenant=acme", status=1)
    assert "tanda tenant resume" in refusal
    own.broker.tanda("tenant", *end, "acme")
    own.create("d", {})
    for queue in "abcd":
        own.send(queue, "acme", key="acme")
        assert own.amqp.basic_get(queue, True)[2] == b"acme"


def test_all_advice_names_the_command_that_ends_a_pause(start_broker: Start) -> None:
    broker = start_broker("--attention-threshold=200ms")
    broker.tanda("tenant", "pause", "acme")
    with Clients(broker) as clients:
        clients.create("q", {})
        clients.send("q", "x", key="acme")
    findings = [*broker.api("GET", "queues/q/explain")["findings"]]
    findings += report(broker, "acme")["q"]["findings"]
    findings.append(listed(broker, "paused"))
    advice = [it["advice"] for it in findings if it["code"] == "paused"]
    assert ["`tanda tenant resume acme`" in it for it in advice] == [True] * 3, advice


def test_a_login_that_sets_no_policies_pauses_only_its_own_queues(start_broker: Start) -> None:
    broker = start_broker(AUTHENTICATION)
    for queue in ["own", "other"]:
        broker.tanda("queue", "create", queue)
    created = broker.tanda("--json", "key", "create", "team", "--grant=admin:own")
    team = f"--api-key={json.JSONDecoder().raw_decode(created[created.index('{') :])[0]['key']}"
    paused = broker.tanda("tenant", "pause", "acme", team)
    assert "in 1 queue" in paused and "no later queue" in paused
    assert "whole virtual host" not in broker.tanda("tenant", "show", "acme")
    broker.tanda("tenant", "pause", "acme")
    assert "may set policies" in broker.tanda("tenant", "resume", "acme", team, status=1)
    assert "in 2 queues" in broker.tanda("tenant", "resume", "acme")
    assert "paused" not in broker.tanda("tenant", "show", "acme")


@pytest.mark.parametrize("creator", ["http", "amqp", "amaquet", "definitions", "script"])
def test_two_tenants_can_use_one_idempotency_key(clients: Clients, name: str, creator: str) -> None:
    script = "function on_enqueue(msg) return { fairness_key = msg.headers.tenant } end"
    match creator:
        case "amqp":
            clients.amqp.queue_declare(name, durable=True)
        case "amaquet":
            clients.amaquet.call("queue.create", queue=name)
        case "definitions":
            clients.http("POST", "definitions/%2F", {"queues": [{"name": name, "fila": {}}]})
        case _:
            clients.create(name, {"on-enqueue": script} if creator == "script" else {})
    for tenant in ["acme", "globex"] * 2:
        header = "tenant" if creator == "script" else "x-fairness-key"
        clients.publish(name, tenant, headers={header: tenant, "x-idempotency-key": "invoice-17"})
    show = ["message", "show", name, "--idempotency-key=invoice-17"]
    assert "globex" in clients.broker.tanda(*show, "--tenant=globex")
    assert "--tenant" in clients.broker.tanda(*show, status=3)
    clients.expect(name, "acme", "globex")


def test_a_removal_takes_everything_of_one_tenant(start_broker: Start) -> None:
    broker, states = start_broker("--shards=2"), ["done", "dead", "running", "waiting"]
    queues = {"a": {}, "b": {**BOTH_KEYS, "dedup-dead-letters": False}}
    common = {"max-attempts": 1, "fairness-key": "tenant", "visibility-timeout": HOUR_MS}
    with Clients(broker) as clients:
        for queue, settings in queues.items():
            clients.create(queue, {**common, **settings})
            for tenant in ["7", "77"]:
                for state in states:
                    send(clients, queue, tenant, f"{state}-of-{tenant}.")
                clients.amaquet.call("queue.ack", queue=queue, ids=[clients.pop(queue)["id"]])
                clients.fail(queue)
                clients.pop(queue)
                broker.tanda("queue", "pause", queue, f"--tenant={tenant}")
                broker.tanda("queue", "limit", queue, "3", "--weight=2", f"--tenant={tenant}")
                schedule(broker, queue, f"key-{tenant}", fairness_key=tenant)
                schedule(broker, queue, f"header-{tenant}", headers={"tenant": int(tenant)})
            schedule(broker, queue, "both", fairness_key="8", headers={"tenant": "7"})

    def remove(tenant: str, flag: str) -> Json:
        return json.loads(broker.tanda("tenant", "remove", tenant, flag, "--json"))["queues"]

    assert "empty" in broker.tanda("tenant", "remove", "", "--yes", status=2)
    assert "--yes" in broker.tanda("tenant", "remove", "7", status=2)
    for path in ["/history", "7/history?dryrun=true", "7/history?dry_run=yes"]:
        assert broker.http("DELETE", f"queues/a/tenants/{path}")[0] in (400, 404)
    live, dead = having(schedules=2, messages=2, controls=3), having(messages=1)
    planned = remove("7", "--dry-run")
    assert planned == {"a": live, "a.dlq": dead, "b": live, "b.dlq": dead}
    live = having(schedules=2, messages=2, controls=3, keys=4, histories=3)
    assert remove("7", "--yes") == {"a": live, "a.dlq": dead, "b": live, "b.dlq": dead}
    assert remove("77", "--dry-run") == planned
    assert remove("7", "--yes") == {}

    broker.restart()
    until(lambda: broker.http("GET", "tenants/7")[1].get("unavailable_queues") == [], "leaders")
    assert re.search("nothing(.|\n)*`tanda compact`", broker.tanda("tenant", "remove", "7", "-y"))
    assert (report(broker, "7"), len(report(broker, "8"))) == ({}, 2)
    with Clients(broker) as clients:
        for queue in queues:
            for tenant, waiting in [("7", 4), ("77", 1)]:
                for state in states:
                    send(clients, queue, tenant, f"{state}-of-{tenant}.")
                assert report(broker, tenant)[queue]["waiting"] == waiting


def test_schedules_are_found_behind_those_of_many_other_tenants(start_broker: Start) -> None:
    broker = start_broker()
    common = {"vhost": "/", "queue": "q", "every_ms": 24 * HOUR_MS, "paused": True}
    schedules = [
        {**common, "name": f"{it:04}", "message": {"headers": {"tenant": it % 4096}}}
        for it in range(4100)
    ]
    with Clients(broker) as clients:
        clients.create("q", {"fairness-key": "tenant"})
        for at in range(0, len(schedules), 100):
            clients.http("POST", "definitions", {"tanda_schedules": schedules[at : at + 100]})
    assert report(broker, "0")["q"] == having(schedules=2, schedule_names=["0000", "4096"])
    broker.tanda("tenant", "remove", "0", "--yes")
    assert broker.api("GET", "queues/q/schedules")["total"] == 4098


def test_the_requests_of_a_report_do_not_grow_with_its_queues(own: Clients) -> None:
    def requests_sent() -> float:
        url = f"http://127.0.0.1:{own.broker.ports['http']}/metrics"
        text = requests.get(url, timeout=TIMEOUT_S).text
        return float(re.findall(r"\ntanda_management_requests_total (.+)", text)[0])

    def cost(queues: int) -> float:
        """Without the scrape's own requests. The sampler can only add some."""
        with_report, without = [], []
        for _ in range(5):
            first = requests_sent()
            assert len(report(own.broker, "acme")) == 2 * queues
            second = requests_sent()
            with_report.append(second - first)
            without.append(requests_sent() - second)
        return min(with_report) - min(without)

    costs = []
    for numbers in [range(2), range(2, 40)]:
        for number in numbers:
            own.create(f"q{number}", {"max-length": 1, "overflow": "drop-head"})
            for _ in range(2):
                own.send(f"q{number}", "job", key="acme")
        costs.append(cost(numbers.stop))
    # One for each of the three groups, one for the virtual host, one for the overrides, one for
    # the pause, and two that detect moves.
    assert costs == [8, 8]


def test_a_removal_changes_only_the_queues_that_know_the_tenant(own: Clients) -> None:
    own.create("other", {})
    own.create("done", {})
    own.create("failed", {"cooldown-after": 2, "max-attempts": 1, "history": "off"})
    send(own, "done", "acme", "k")
    own.amaquet.call("queue.ack", queue="done", ids=[own.pop("done")["id"]])
    own.send("failed", "job", key="acme")
    own.fail("failed")
    own.broker.tanda("tenant", "remove", "acme", "--yes")
    log = own.broker.directory / "log"
    kinds = ("ForgetTenant", "ResumeQueue")
    until(lambda: all(it in log.read_text() for it in kinds), "the log has both changes")
    changes = re.findall(r"(ForgetTenant|ResumeQueue).*?(\w+), fairness key", log.read_text())
    assert sorted(changes) == [("ForgetTenant", "done"), ("ResumeQueue", "failed")]
    queues = own.broker.api("GET", "tenants/acme?all=true&history=true")["queues"]
    assert not any(it["history"]["has_records"] for it in queues)
    # The earlier failure no longer counts towards a cooldown.
    own.send("failed", "job", key="acme")
    own.fail("failed")
    assert "failed" not in report(own.broker, "acme")


def test_a_restricted_user_learns_nothing_of_other_queues(start_broker: Start) -> None:
    broker = start_broker(AUTHENTICATION)
    address = f"127.0.0.1:{broker.ports['http']}"

    def run(user: str, line: str, status: int = 0) -> str:
        return broker.tanda(*line.split(), f"--url=http://{user}:pw@{address}", status=status)

    def get(user: str, path: str) -> requests.Response:
        url = f"http://{address}/api/tanda/{path}"
        return requests.get(url, auth=(user, "pw"), timeout=TIMEOUT_S)

    def fill(queue: str) -> None:
        for line in [
            "queue create Q --max-attempts=1",
            "send Q job --tenant=acme --idempotency-key=k",
            "consume Q --count=1 --exec=false",
            "send Q job --tenant=acme",
            "schedule set Q nightly --cron=@yearly --tenant=acme",
            "queue limit Q 3 --tenant=acme",
        ]:
            run("admin", line.replace("Q", queue))

    mine = r"^(mine|amq\.default)"
    users = {
        "admin": ("administrator", ".*", ".*", ".*"),
        "monitor": ("monitoring", "", "", ""),
        "owner": ("management", mine, mine, mine),
        "reader": ("management", "", "", mine),
        "writer": ("management", "", ".*", ""),
    }
    for user, (tags, *patterns) in users.items():
        permissions = dict(zip(["configure", "write", "read"], patterns, strict=True))
        for path, body in [
            ("users", {"password": "pw", "tags": tags}),
            ("permissions/%2F", permissions),
        ]:
            url, login = (
                f"http://{address}/api/{path}/{user}",
                {"Authorization": f"Bearer {ADMIN_KEY}"},
            )
            requests.put(url, json=body, headers=login, timeout=TIMEOUT_S).raise_for_status()

    def answers() -> list[Json]:
        paths = ["tenants/acme", "tenants/acme?all=true&history=true", "tenants/acme/messages/k"]
        paths += ["vhosts/other/tenants/acme", "vhosts/other/tenants/acme/messages/k"]
        return [
            {**get(user, it).json(), "at_ms": 0}
            for user in ["owner", "reader", "writer"]
            for it in paths
        ]

    fill("mine")
    before = answers()
    run("admin", "vhost create other")
    fill("secret")
    fill("mine --vhost=other")
    assert answers() == before
    assert get("writer", "tenants/acme?all=true").json()["queues"] == []
    read = get("reader", "tenants/acme").json()["queues"]
    assert read == [having(waiting=1, controls=None, findings=[]), having(dead_letters=1)]
    for text in ["exit code", "nightly"]:
        assert [text in run(it, "tenant show acme") for it in ["owner", "monitor"]] == [True, False]
    assert "may not read" in run("monitor", "tenant show acme --idempotency-key=k", status=3)

    hidden = report(broker, "acme")["secret"]
    for user, step in [("reader", "pauses and limits"), ("monitor", "keys and history")]:
        shown = run(user, "tenant remove nobody --yes --json", status=1)
        assert step in json.loads(shown[shown.index("{") :])["errors"]["mine"]
    assert "lack a permission on 1 queue," in run("reader", "tenant resume nobody")
    for user, status in [("reader", 1), ("owner", 0)]:
        for verb in ["pause", "resume", "remove --dry-run", "remove --yes"]:
            shown = run(user, f"tenant {verb} acme", status)
            assert "secret" not in shown
    assert report(broker, "acme") == {"secret": hidden, "secret.dlq": having(dead_letters=1)}
    assert "1 dead letter and 1 schedule" in run("admin", "tenant show acme --vhost=other")
