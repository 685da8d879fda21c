"""Schedules over HTTP and in the CLI, definitions, status and metrics."""

import json
import os
from collections.abc import Callable
from pathlib import Path
from urllib.parse import quote

import requests

from broker import AUTHENTICATION, Broker
from checks import HOUR_MS, between, having, now_ms, until
from client import TIMEOUT_S, Json
from clients import Clients, listed, metric

Start = Callable[..., Broker]
YEARLY = {"cron": "@yearly"}
WRONG = [
    ({}, '"cron" or "every_ms"'),
    ({**YEARLY, "every_ms": 1000}, "not both"),
    ({"every_ms": 1000, "time_zone": "UTC"}, "no time zone"),
    ({**YEARLY, "id_header": "x-delay"}, "meaning of its own"),
    ({**YEARLY, "id_header": "x-fairness-key"}, "meaning of its own"),
    ({"every_ms": 999}, "999 ms"),
    ({"every_ms": "1s"}, '"every_ms" must be'),
    ({"cron": "* * * *"}, "4 fields"),
    ({"cron": "0 0 30 2 *"}, "matches no time"),
    ({**YEARLY, "time_zone": "Mars/Olympus"}, "Mars/Olympus"),
    ({**YEARLY, "timezone": "UTC"}, 'unknown field "timezone"'),
    ({**YEARLY, "message": {"body": "x"}}, 'unknown field "body"'),
    ({**YEARLY, "message": {"payload": "*", "payload_encoding": "base64"}}, "not valid base64"),
    ({**YEARLY, "message": {"payload": "x" * 20_000}}, "16384"),
    ({**YEARLY, "message": {"priority": 256}}, "0 to 255"),
    ({**YEARLY, "message": {"headers": {"CC": ["other"]}}}, "only in its own queue"),
    ({**YEARLY, "message": {"headers": {"x-schedule": "a"}}}, "x-schedule"),
    ({**YEARLY, "message": {"fairness_key": "a", "headers": {"x-fairness-key": "b"}}}, "remove"),
]


def test_an_amqp_consumer_gets_the_message(clients: Clients, name: str) -> None:
    clients.amqp.queue_declare(name, durable=True)
    message = {
        "payload": "/wA=",
        "payload_encoding": "base64",
        "headers": {"task": "report", "retries": 0, "x-fairness-key": "acme"},
        "content_type": "application/x-report",
    }
    path = f"queues/{name}/schedules/{quote('täglich/1', safe='')}"
    body = {"every_ms": 1000, "id_header": "id", "message": message}
    assert clients.broker.http("PUT", path, body) == (201, having(name="täglich/1"))
    _, properties, payload = next(clients.amqp.consume(name, inactivity_timeout=TIMEOUT_S))
    assert (payload, properties.content_type) == (b"\xff\0", "application/x-report")
    headers = properties.headers
    assert headers == having(task="report", retries=0, **{"x-schedule": "täglich/1"})
    assert (headers["x-scheduled-at"] % 1000, len(headers["id"])) == (0, 36)

    clients.broker.api("POST", f"{path}/pause")
    shown = clients.broker.api("GET", path)
    assert shown == having(paused=True, next_times=[], message=having(fairness_key="acme"))
    assert shown["last_time"] >= headers["x-scheduled-at"]
    assert clients.broker.http("PUT", path, {**shown, "paused": False}) == (200, shown)
    clients.broker.api("DELETE", path)
    assert clients.broker.http("GET", path) == (
        404,
        having(error=having(code="schedule_not_found")),
    )


def test_wrong_input_changes_nothing_and_lists_have_pages(clients: Clients, name: str) -> None:
    broker, path = clients.broker, f"queues/{name}/schedules"
    assert broker.http("PUT", f"{path}/a", YEARLY)[1]["error"]["code"] == "queue_not_found"
    clients.create(name, {})
    for body, text in WRONG:
        status, answer = broker.http("PUT", f"{path}/a", body)
        assert (status, text in answer["reason"]) == (400, True), answer
    assert broker.http("PUT", f"queues/{name}.dlq/schedules/a", YEARLY)[0] == 400
    assert broker.api("GET", path) == {"schedules": [], "next_cursor": None, "total": 0}

    for schedule, key in zip("abc", "xyx", strict=True):
        broker.api("PUT", f"{path}/{schedule}", {**YEARLY, "message": {"fairness_key": key}})
    first = broker.api("GET", f"{path}?limit=2")
    assert first == having(total=3, schedules=[having(name="a"), having(name="b")])
    last = broker.api("GET", f"{path}?cursor={first['next_cursor']}")
    assert last == having(next_cursor=None, schedules=[having(name="c")])
    listing = json.loads(broker.tanda("schedule", "list", name, "--tenant=x", "--json"))
    assert listing == [having(name="a"), having(name="c")]
    assert broker.api("GET", f"{path}?missed=true")["schedules"] == []
    assert broker.http("GET", f"{path}?limit=0")[0] == 400


def test_the_command_line(clients: Clients, name: str) -> None:
    tanda = clients.broker.tanda
    clients.create(name, {})
    times = ["--cron=0 9 1 1 *", "--time-zone=Europe/Berlin"]
    text = tanda("schedule", "set", name, "new-year", *times, "--header=a=b", "--ttl=1h", "hi\x1b")
    assert text.count("-01-01 09:00:00 +01:00") == 3
    text = tanda("schedule", "show", name, "new-year")
    assert all(it in text for it in ["(Europe/Berlin)", "zone data", "a=b", "hi\\u{1b}"]), text
    tanda("schedule", "pause", name, "new-year")
    assert "paused" in tanda("schedule", "list", name)
    assert "stored job" in tanda("schedule", "run", name, "new-year")
    clients.expect(name, "hi\x1b")
    tanda("schedule", "resume", name, "new-year")
    assert "active" in tanda("schedule", "list", name)
    tanda("schedule", "set", name, "new-year", *times, "--paused")
    assert "paused" in tanda("schedule", "list", name)
    assert "\nschedules             1\n" in tanda("queue", "show", name, "--vhost=/")
    keyboard, terminal = os.openpty()
    os.write(keyboard, b"n\n")
    question = tanda("queue", "delete", name, "--vhost=/", status=1, stdin=terminal)
    os.close(keyboard)
    os.close(terminal)
    assert f"and 1 schedule, and {name}.dlq with 0 jobs?" in question

    tanda("schedule", "set", name, "wrong", status=2)
    tanda("schedule", "set", name, "wrong", "--every=1h", "--time-zone=UTC", status=2)
    assert "0 9 * * mon-fri" in tanda("schedule", "set", name, "wrong", "--cron=9am", status=1)
    tanda("schedule", "delete", name, "new-year")
    tanda("schedule", "show", name, "new-year", status=3)


def test_only_replace_changes_the_tenant_or_job(own: Clients, name: str, tmp_path: Path) -> None:
    broker, path, file = own.broker, f"queues/{name}/schedules/a", tmp_path / "a.json"
    own.create(name, {"tenant-header": "customer"})
    command = "schedule", "set", name, "a", "--cron=@yearly"
    broker.tanda(*command)
    broker.tanda(*command, "--header=customer=acme")
    for flags in [], ["--tenant=globex"], ["--tenant=acme", "--header=tanda-job=other"]:
        text = broker.tanda(*command, *flags, status=1)
        assert "acme" in text and "--replace" in text
    assert broker.http("PUT", path, YEARLY) == (409, having(error=having(code="schedule_taken")))
    broker.tanda(*command, "--tenant=globex", "--replace")

    for action in "import", "apply":
        entry = {"queue": name, "name": "a", **YEARLY, "message": {"tenant": action}}
        file.write_text(json.dumps({"tanda_schedules": [entry]}))
        assert "replace" in broker.tanda("definitions", action, str(file), status=1)
        assert broker.api("GET", path)["message"]["fairness_key"] != action
        file.write_text(json.dumps({"tanda_schedules": [{**entry, "replace": True}]}))
        broker.tanda("definitions", action, str(file))
        assert broker.api("GET", path)["message"]["fairness_key"] == action


def test_a_misleading_pattern_has_a_warning(clients: Clients, name: str, tmp_path: Path) -> None:
    broker, path, file = clients.broker, f"queues/{name}/schedules/a", tmp_path / "a.json"
    clients.create(name, {})
    assert "warning: the weekday" in broker.tanda("schedule", "set", name, "a", "--cron=0 0 ? * 6L")
    assert "mean Friday" in broker.tanda("schedule", "show", name, "a")
    shown = broker.api("GET", path)
    assert shown["warnings"] == broker.api("PUT", path, shown)["warnings"]
    entry = {"queue": name, "name": "a", "cron": "0 9 ? * 2"}
    file.write_text(json.dumps({"tanda_schedules": [entry]}))
    assert "Quartz" in broker.tanda("definitions", "import", str(file))
    text = broker.tanda("schedule", "set", name, "a", "--cron=0 9 */1 * mon")
    assert (text.count("Mon "), "warning" in text) == (3, False)


def test_a_duplicate_is_listed_as_a_miss(start_broker: Start) -> None:
    broker, path = start_broker(), "queues/jobs/schedules/tick"
    broker.tanda("queue", "create", "jobs", "--dedup-key=payload")
    with Clients(broker) as clients:
        clients.send("jobs", "sync", {})
    broker.tanda("schedule", "set", "jobs", "tick", "--every=1s", "sync")
    assert "dedup-key" in listed(broker, "schedule_missed")["advice"]
    assert broker.api("POST", f"{path}/run")["duplicate"]
    assert broker.api("GET", path) == having(last_time=None, missed=having(cause="duplicate"))


def test_schedules_survive_a_crash_and_an_export(start_broker: Start, tmp_path: Path) -> None:
    broker = start_broker("--shards=2")
    for vhost in ("a", "b"):
        broker.tanda("vhost", "add", vhost)
    path = "vhosts/a/queues/jobs"
    broker.api("POST", f"{path}/settings", {})
    broker.api("PUT", f"{path}/schedules/tick", {"every_ms": 1000})
    paused = {**YEARLY, "paused": True, "spread_ms": HOUR_MS, "message": {"weight": 3}}
    broker.api("PUT", f"{path}/schedules/paused", paused)
    until(lambda: broker.api("GET", f"{path}/schedules/tick")["last_time"], "a message is stored")
    broker.restart()
    restarted = now_ms()
    until(lambda: broker.api("GET", f"{path}/schedules/tick")["last_time"] > restarted, "it ticks")
    times = [
        it["headers"]["x-scheduled-at"] for it in broker.api("GET", f"{path}/messages")["messages"]
    ]
    assert len(times) >= 2 and times == sorted(set(times))

    def export(*flags: str) -> Json:
        return json.loads(broker.tanda("definitions", "export", *flags))

    assert export()["tanda_schedules"] == [having(vhost="a", queue="jobs")] * 2
    document, file = export("--vhost=a"), tmp_path / "a.json"
    wrong = [{"queue": "jobs", "name": "x", "cron": "?!"}, {"queue": "none", "name": "x", **YEARLY}]
    file.write_text(
        json.dumps({**document, "tanda_schedules": document["tanda_schedules"] + wrong})
    )
    for flags in (["--dry-run"], []):
        assert "tanda_schedules" not in export("--vhost=b")
        text = broker.tanda("definitions", "import", str(file), "--vhost=b", *flags, status=1)
        assert "2 schedules" in text and 'of queue "none"' in text and '"?!"' in text, text
    assert export("--vhost=b")["tanda_schedules"] == document["tanda_schedules"]


def test_a_miss_is_listed_until_a_message_is_stored(start_broker: Start) -> None:
    broker = start_broker("--attention-threshold=200ms")
    broker.tanda("queue", "create", "jobs")
    broker.api("PUT", "queues/jobs/schedules/tick", {"every_ms": 1000, "paused": True})
    broker.tanda("queue", "update", "jobs", "--ordering-key=account")
    assert broker.http("PUT", "queues/jobs/schedules/new", {"every_ms": 1000})[0] == 400
    started = now_ms()
    broker.tanda("schedule", "resume", "jobs", "tick")
    item = listed(broker, "schedule_missed")
    assert item == having(state="failing", messages=0, subject={"schedule": "tick"})
    assert "lacks the queue's ordering key" in broker.tanda("status", status=4)
    assert "[schedule_missed]" in broker.tanda("queue", "explain", "jobs")
    missed = having(cause="refused", time=between(started, started + HOUR_MS))
    assert broker.api("GET", "queues/jobs/schedules?missed=true")["schedules"] == [
        having(missed=missed)
    ]
    assert broker.http("POST", "queues/jobs/schedules/tick/run")[0] == 400
    assert metric(broker, "tanda_queue_schedules", "jobs") == 1
    assert metric(broker, "tanda_queue_schedule_misses_total", "jobs")

    # A worse condition leads, and does not hide the miss.
    with Clients(broker) as clients:
        clients.send("jobs", "x", {"account": "a"})
        # The third refused occurrence also lists the queue as refusing.
        others = listed(broker, "no_consumer")["other_codes"]
        assert others in (["schedule_missed"], ["schedule_missed", "refusing"])
        clients.amqp.basic_consume("jobs", print, auto_ack=True)
        body = {"every_ms": 1000, "message": {"headers": {"account": "a"}}}
        broker.api("PUT", "queues/jobs/schedules/tick", body)
        until(lambda: broker.api("GET", "attention")["status"] == "ok", "the miss has ended")


def test_permissions_and_the_audit_log(start_broker: Start) -> None:
    broker = start_broker(AUTHENTICATION)
    broker.api("POST", "queues/jobs/settings", {})
    url = f"http://127.0.0.1:{broker.ports['http']}/api/tanda/queues/jobs"

    def allowed(login: tuple[str, str]) -> list[bool]:
        """Whether the login may change a schedule, read it, and read the demand."""
        broker.api("PUT", "queues/jobs/schedules/a", YEARLY)

        def call(*all_requests: str) -> bool:
            statuses = {
                requests.request(
                    method, url + path, json=YEARLY, auth=login, timeout=TIMEOUT_S
                ).status_code
                for method, path in map(str.split, all_requests)
            }
            assert statuses == {403} or max(statuses) < 300, statuses
            return statuses != {403}

        may_read = call("GET /schedules", "GET /schedules/a")
        actions = [f"POST /schedules/a/{it}" for it in ("run", "pause", "resume")]
        return [
            call("PUT /schedules/a", *actions, "DELETE /schedules/a"),
            may_read,
            call("GET /demand"),
        ]

    for grants, expected in [
        (["admin:jobs", "produce:jobs"], [True, False, False]),
        (["admin:jobs", "produce:other"], [False, False, False]),
        (["produce:jobs", "consume:jobs"], [False, True, True]),
    ]:
        assert allowed(("", broker.create_api_key(*grants)["key"])) == expected, grants
    for user, tag, permissions, expected in [
        ("owner", "management", ["^jobs$", "^amq\\.default$", "^jobs$"], [True, True, True]),
        ("no-publisher", "management", ["^jobs$", "^jobs$", "^$"], [False, False, False]),
        ("monitor", "monitoring", ["^$"] * 3, [False, False, True]),
    ]:
        broker.tanda("user", "create", user, f"--tag={tag}", "--password=pw")
        broker.tanda("permission", "set", user, *permissions)
        assert allowed((user, "pw")) == expected, user
    log = (broker.directory / "log").read_text()
    for action in ("Set", "Run", "Pause", "Resume", "Delete"):
        lines = [it for it in log.splitlines() if f"audit: {action}Schedule" in it]
        assert any('user="owner" object="jobs, schedule a" outcome="done"' in it for it in lines)


def test_a_schedule_that_is_sent_back_names_the_same_weight(start_broker: Start) -> None:
    broker = start_broker()
    broker.tanda("queue", "create", "jobs")
    path = "vhosts/%2F/queues/jobs/schedules/s"
    for message in ({}, {"weight": 1}):
        broker.api("PUT", path, {**YEARLY, "message": message})
        broker.api("PUT", path, {**YEARLY, "message": broker.api("GET", path)["message"]})
        stored = broker.api("GET", path)["message"]
        assert (stored["weight"], "keeps_weight" in stored) == (1, not message)
