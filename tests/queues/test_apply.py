"""`tanda definitions apply` creates and updates objects."""

from collections.abc import Callable
from pathlib import Path

import pytest
import requests

from broker import AUTHENTICATION, unpack
from client import TIMEOUT_S, Json
from clients import Clients, FullBroker
from deployment import PRUNE, Deployment, job_queue

Start = Callable[..., FullBroker]
THROTTLE = {"name": "api", "key": ["fairness-key"], "max_deliveries": 5, "window_ms": 1000}
ENTRIES: list[Json] = [
    {"settings": {"max-attempts": 9, "message-ttl": 60_000, "throttles": [THROTTLE]}},
    {"arguments": {"x-max-length": 7}, "settings": {"retry-initial-ms": 600_000}},
    {"settings": {"retry-initial-ms": 900_000, "retry-max-ms": 600_000}},
    {"settings": {"dedup-key": "fairness-key,idempotency-key", "ordering-key": "header:a"}},
    {"settings": {"dead-letter-exchange": "amq.fanout", "fairness-key": "tenant"}},
    {"settings": {"dead-letter-queue": "other", "on-enqueue": "function on_enqueue() end"}},
    {},
]


@pytest.fixture
def it(start_broker: Start) -> Deployment:
    return Deployment(start_broker("--shards=2"))


@pytest.mark.parametrize("kind", ["fila", "classic", "quorum"])
def test_an_updated_queue_has_the_settings_of_a_new_one(it: Deployment, kind: str) -> None:
    with Clients(it.broker) as clients:
        for index, entry in enumerate(ENTRIES):
            names = ["old", f"new{index}"]
            it.apply({"queues": [{"name": name, "type": kind, **entry} for name in names]})
            # A queue that has had a TTL keeps dead-lettering the messages that expire.
            old, new = (clients.settings(name) | {"dead-letter-on": None} for name in names)
            assert old == new


@pytest.mark.parametrize("verb", ["apply", "import"])
def test_settings_without_a_type_create_a_job_queue(it: Deployment, verb: str) -> None:
    own = {"settings": {"max-length": 5}}
    earlier = {"product_name": "Tanda", "product_version": "0.1.6"}
    it.run(earlier | {"queues": [{"name": "classic", **own}]}, verb=verb)
    it.run({"queues": [{"name": "quorum", "type": "quorum", **own}]}, verb=verb)
    entries = [{"name": name, **own} for name in ("classic", "quorum", "new")]
    for _ in range(2):
        it.run({"queues": [*entries, {"name": "plain"}]}, verb=verb)
    it.broker.tanda("vhost", "create", "copy")
    it.run(it.export("--vhost=/"), "--vhost=copy", verb=verb)
    expected = {"classic": "classic", "quorum": "quorum", "new": "fila", "plain": "classic"}
    for vhost in ("%2F", "copy"):
        for name, kind in expected.items():
            settings = it.broker.api("GET", f"vhosts/{vhost}/queues/{name}/settings")["settings"]
            assert settings["queue-type"]["value"] == kind


def test_an_automatic_dead_letter_queue_follows_its_entry(it: Deployment) -> None:
    paired = {"name": "q", "type": "classic", "settings": {"dead-letter-queue": True}}
    with Clients(it.broker) as clients:
        it.apply({"queues": [{**paired, "dead_letter_queue_settings": {"max-length": 5}}]})
        assert clients.settings("q.dlq")["max-length"] == 5
        it.apply({"queues": [{"name": "q"}]})
        assert clients.settings("q.dlq")["max-length"] is None
        assert clients.settings("q")["dead-letter-queue"] is False
        it.apply({"queues": [paired]})


def everything(version: int) -> Json:
    secret = f"secret-{version}"
    script = {"on-enqueue": f"function on_enqueue() return {{}} end -- {secret}"}
    extra = {"tags": ["monitoring"], "limits": {"max-connections": 5}} if version == 1 else {}
    grant = {"user": "ann", "vhost": "shop", "write": f"^{version}", "read": ""}
    message = {"payload": secret, "headers": {"token": secret}}
    transient = {"name": "transient", "durable": False}
    return {
        "vhosts": [{"name": "shop", "default_queue_type": "quorum", **extra}],
        "users": [{"name": "ann", "password": secret, **extra}],
        "permissions": [{**grant, "configure": ""}],
        "topic_permissions": [{**grant, "exchange": "amq.topic"}],
        "global_parameters": [{"name": "uplink", "value": {"uri": secret}}],
        "policies": [{"name": "p", "pattern": "^none", "definition": script}],
        "exchanges": [{**transient, "type": "direct"}],
        "queues": [
            job_queue("q", script),
            {"name": "q", "vhost": "shop"},
            {**transient, "settings": {"max-length": version}},
        ],
        "bindings": [
            {"source": "transient", "destination": "transient", "routing_key": str(version)}
        ],
        "tanda_schedules": [{"queue": "q", "name": "s", "cron": "@yearly", "message": message}],
    }


def test_every_kind_is_updated_without_showing_a_secret(it: Deployment) -> None:
    output = it.apply(everything(1), "--json")
    it.broker.tanda("schedule", "pause", "q", "s")
    output += it.unchanged(everything(2), "--dry-run", "--json", status=4)
    output += it.apply(everything(2))
    assert "applied 12 changes" in output
    assert 'password: "(hidden)" -> "(hidden)"' in output
    assert "secret" not in output
    assert "argon" not in output
    export = it.export()
    ann = next(user for user in export["users"] if user["name"] == "ann")
    assert (ann["tags"], ann.get("limits"), export["parameters"]) == ([], None, [])
    assert export["tanda_schedules"][0]["paused"]
    it.broker.restart()
    assert it.run(export).endswith("no changes\n")


def test_only_an_explicit_pause_changes_the_state_of_a_schedule(it: Deployment) -> None:
    for verb, field, is_paused in [
        ("apply", {}, False),
        ("apply", {"paused": True}, True),
        ("apply", {}, True),
        ("import", {"paused": False}, True),
        ("apply", {"paused": False}, False),
    ]:
        schedule = {"queue": "q", "name": "s", "cron": "@yearly", **field}
        file = {"queues": [job_queue("q")], "tanda_schedules": [schedule]}
        it.run(file, verb=verb)
        assert it.export()["tanda_schedules"][0]["paused"] == is_paused
    it.run(file, "--dry-run")


def test_one_invalid_entry_changes_nothing(it: Deployment) -> None:
    queues = [job_queue("q"), job_queue("stale"), {"name": "classic"}]
    it.apply({"queues": queues, "exchanges": [{"name": "x", "type": "topic"}]})
    for kind, entry, reason in [
        ("queues", {"name": "a", "setings": {"max-length": 1}}, 'unknown field "setings"'),
        ("queues", job_queue("a", {"max-atempts": 1}), "max-atempts"),
        ("queues", job_queue("a", {"on-enqueue": "end"}), "on_enqueue"),
        ("queues", job_queue("new"), "twice"),
        ("queues", job_queue("classic"), "type cannot change"),
        ("queues", {"name": "classic", "settings": {"dead-letter-queue": True}}, "only a new"),
        ("queues", job_queue("q.dlq"), "dead_letter_queue_settings"),
        ("queues", {"name": "a", "vhost": "other"}, "belongs to"),
        ("queues", {"name": "classic", "arguments": {"x-queue-mode": "lazy"}}, "cannot change"),
        ("users", {"name": "ann", "password": "pw"}, "whole broker"),
        ("queues", "a", "must be an object"),
        ("schedules", {}, "unknown key"),
        ("exchanges", {"name": "x", "type": "direct"}, "type cannot change"),
        ("bindings", {"source": "missing", "destination": "q"}, "no exchange"),
        ("policies", {"name": "p", "pattern": "(", "definition": {"max-length": 1}}, "pattern"),
        ("tanda_schedules", {"queue": "missing", "name": "s", "cron": "@daily"}, "no such queue"),
    ]:
        file: Json = {"queues": [job_queue("new"), job_queue("q", {"max-attempts": 7})]}
        file.setdefault(kind, []).append(entry)
        assert reason in it.unchanged(file, *PRUNE, "--yes", status=1)


def test_discarding_messages_needs_confirmation(it: Deployment) -> None:
    def policy(definition: Json) -> Json:
        return {"policies": [{"name": "p", "pattern": "^q$", "definition": definition}]}

    it.apply({"queues": [{"name": "q"}, job_queue("jobs")]})
    limit = {"max-length": 1}
    limited = {"queues": [{"name": "q", "settings": limit}]}
    expiring = {**job_queue("jobs", limit), "dead_letter_queue_settings": {"message-ttl": 1}}
    with Clients(it.broker) as clients:
        for queue in ["q", "jobs"] * 3:
            clients.publish(queue, "job")
        late_protection = limited | policy({"overflow": "reject-publish"})
        for file in (limited, policy(limit), late_protection, {"queues": [expiring]}):
            assert "discarded" in it.unchanged(file, status=2)
        it.apply({"queues": [job_queue("jobs", limit)]})
        clients.wait_for_depth("jobs.dlq", 2)
        it.apply(limited, "--yes")
        clients.wait_for_depth("q", 1)


def test_an_overflow_into_a_queue_that_changes_later_needs_confirmation(it: Deployment) -> None:
    def file(a: Json, b: Json) -> Json:
        settings = {"a": {"dead-letter-queue": "b", **a}, "b": b, "c": {}}
        queues = [{"name": n, "type": "classic", "settings": own} for n, own in settings.items()]
        return {"queues": queues}

    it.run(file({}, {"max-length": 1}))
    with Clients(it.broker) as clients:
        for queue in "aaab":
            clients.publish(queue, "job")
    changed = file({"max-length": 1}, {"message-ttl": 3_600_000, "dead-letter-queue": "c"})
    assert "updated later" in it.unchanged(changed, status=2)


def test_independent_entries_share_their_commits(it: Deployment) -> None:
    names = [f"t{number}" for number in range(100)]

    def override(name: str, rate: int) -> Json:
        limits = [{"max_deliveries": rate, "window_ms": 1000}]
        return {"throttle": "calls", "bucket": [name], "limits": limits}

    file = {
        "queues": [job_queue("q")],
        "bindings": [{"source": "amq.direct", "destination": "q", "routing_key": n} for n in names],
        "tanda_schedules": [{"queue": "q", "name": n, "cron": "@yearly"} for n in names],
        "tanda_throttle_limits": [override(name, 1) for name in names],
    }
    pruned = {kind: [] for kind in file} | {"queues": file["queues"]}
    for wanted in (file, pruned):
        before = it.commits()
        it.run(wanted, "--vhost=/", "--prune", "--yes")
        assert 0 < it.commits() - before < 200

    # An import takes the last entry for an object, and names exactly the refused ones.
    file["tanda_throttle_limits"] = [override("t", rate) for rate in (1, 2, 3)]
    file["tanda_schedules"][70]["queue"] = "missing"
    output = it.run(file, verb="import", status=1)
    assert (output.count("no such queue"), '"t70"' in output) == (1, True)
    assert it.names("tanda_schedules") == set(names) - {"t70"}
    assert it.export()["tanda_throttle_limits"][0]["limits"][0]["max_deliveries"] == 3


def test_removing_a_header_of_the_sdks_keeps_it_as_the_default(it: Deployment) -> None:
    it.run({"queues": [job_queue("q", {"ttl-header": "tanda-ttl-ms"})]})
    it.run({"queues": [job_queue("q")]})
    assert it.broker.api("GET", "queues/q/job-settings")["ttl_header"] == "tanda-ttl-ms"


@pytest.mark.parametrize("verb", ["apply", "import"])
def test_a_queue_that_drops_failed_jobs_gets_a_warning(it: Deployment, verb: str) -> None:
    def classic(name: str, settings: Json) -> Json:
        return {"name": name, "type": "classic", "settings": {"max-attempts": 2, **settings}}

    dropping = [
        classic("a", {}),
        classic("b", {"dead-letter-exchange": "amq.direct"}),
        job_queue("c", {"dead-letter-queue": False}),
        {"name": "d", "type": "quorum"},
    ]
    keeping = [
        job_queue("jobs"),
        {"name": "plain"},
        classic("named", {"dead-letter-queue": "plain"}),
        classic("expected", {"expect-drops": True}),
        classic("covered", {}),
    ]
    batched = {"batch-header": "b", "dead-letter-exchange": "amq.topic"}
    with_batches = [
        job_queue("looping", {**batched, "dead-letter-routing-key": "retry.1"}),
        job_queue("straight", {**batched, "dead-letter-routing-key": "other"}),
        job_queue("delay", {"message-ttl": 1000, "dead-letter-queue": "looping"}),
    ]
    target = {"dead-letter-exchange": "amq.fanout"}
    file = {
        "queues": dropping + keeping + with_batches,
        "bindings": [
            {"source": "amq.fanout", "destination": "plain"},
            {"source": "amq.topic", "destination": "delay", "routing_key": "retry.*"},
        ],
        "policies": [{"name": "p", "pattern": "covered", "definition": target}],
    }
    dry_run = it.run(file, "--dry-run", verb=verb, status=4 if verb == "apply" else 0)
    for output in (dry_run, it.run(file, verb=verb)):
        warnings = [line for line in output.splitlines() if "drops the jobs" in line]
        assert [line.split('"')[1] for line in warnings] == list("abcd")
        warnings = [line for line in output.splitlines() if "finish a batch early" in line]
        assert [line.split('"')[1] for line in warnings] == ["looping"]


@pytest.mark.parametrize("shards", [1, 2])
def test_a_lower_limit_of_a_shared_throttle_is_named(start_broker: Start, shards: int) -> None:
    def queue(name: str, limit: int) -> Json:
        return job_queue(name, {"throttles": [{**THROTTLE, "max_deliveries": limit}]})

    it = Deployment(start_broker(f"--shards={shards}"))
    assert "warning" not in it.apply({"queues": [queue("a", 5), queue("b", 5)]})
    assert 'queue "b", whose limit of 5 in 1s' in it.apply({"queues": [queue("a", 50)]})
    flag = "--throttle=api=60/1s;key=fairness-key"
    assert "allows only 5 in 1s" in it.broker.tanda("queue", "update", "a", flag)
    assert "warning" not in it.broker.tanda("queue", "update", "b", flag)


def test_only_an_administrator_applies_and_it_keeps_its_access(start_broker: Start) -> None:
    it = Deployment(start_broker(AUTHENTICATION))
    root = {"name": "root", "password": "pw", "tags": ["administrator"]}
    ann = {"name": "ann", "password": "pw", "tags": ["policymaker"]}
    grant = {"user": "ann", "vhost": "/", "configure": ".*", "write": ".*", "read": ".*"}
    it.apply({"users": [root, ann], "permissions": [grant], "queues": [job_queue("private")]})
    before = it.export()

    def post(user: str, path: str, file: Json) -> requests.Response:
        url = f"http://127.0.0.1:{it.broker.ports['http']}/api/tanda/definitions/apply{path}"
        return requests.post(url, json=file, auth=(user, "pw"), timeout=TIMEOUT_S)

    for path in ("", "/%2F?prune=true&dry_run=true", "/%2F?prune=true&confirm=all", "/missing"):
        response = post("ann", path, {"queues": []})
        assert (response.status_code, "private" in response.text) == (403, False)
    for lockout in ({"tags": []}, {"password": None, "password_hash": ""}):
        report = post("root", "", {"users": [root | lockout]}).json()
        assert report["error"]["code"] == "bad_request"
        assert "your own" in report["refused"][0]
    assert post("root", "/%2F?prune=true&confirm=all", {"users": [], "permissions": []}).ok
    assert it.export() == before


@pytest.mark.parametrize("fixture", ["queues-0.1.1", "keys-0.1.2", "meanings-0.1.3", "format-5"])
def test_an_export_of_old_data_has_no_difference(
    start_broker: Start, tmp_path: Path, fixture: str
) -> None:
    unpack(fixture, "data", tmp_path)
    it = Deployment(start_broker())
    export = it.export()
    # Release 0.1.1 stored some invalid arguments, which no entry may have.
    export["queues"] = [q for q in export["queues"] if not q["name"].startswith("invalid-")]
    it.run(export, "--dry-run")
