"""The request that sets all schedules of an application."""

import re
from dataclasses import dataclass

import pytest
import requests

from broker import ADMIN_KEY, AUTHENTICATION, parse_grants
from checks import having, unique, until
from client import TIMEOUT_S
from clients import FullBroker

EVERYTHING = "admin:*", "produce:*", "consume:*"


@pytest.fixture(scope="module", params=[1, 2], ids=["one shard", "two shards"])
def broker(request, tmp_path_factory):
    flags = f"--shards={request.param}", AUTHENTICATION
    broker = FullBroker(tmp_path_factory.mktemp("broker"), *flags)
    try:
        broker.wait_until_ready()
        yield broker
    finally:
        broker.remove()


@dataclass
class Vhost:
    """A new virtual host with the queues a and b."""

    broker: FullBroker
    name: str

    def __post_init__(self):
        self.request("PUT", f"vhosts/{self.name}", {}).raise_for_status()
        for queue in "ab":
            self.api("POST", f"queues/{queue}/settings", {})

    def request(self, method, path, body, key=ADMIN_KEY):
        url = f"http://127.0.0.1:{self.broker.ports['http']}/api/{path}"
        headers = {"Authorization": f"Bearer {key}"}
        return requests.request(method, url, json=body, headers=headers, timeout=4 * TIMEOUT_S)

    def api(self, method, path, body=None):
        return self.broker.api(method, f"vhosts/{self.name}/{path}", body)

    def key(self, *grants):
        body = {"name": unique(), "vhost": self.name, "grants": parse_grants(grants)}
        return self.broker.api("POST", "keys", body)["key"]

    def put(self, body, application="shop", key=ADMIN_KEY):
        path = f"tanda/vhosts/{self.name}/applications/{application}/schedules"
        response = self.request("PUT", path, body, key)
        answer = response.json()
        return response.status_code, answer.get("error", answer)

    def declare(self, *entries, **options):
        status, answer = self.put({"schedules": entries}, **options)
        assert status == 200, answer
        return answer["deleted"]

    def stored(self):
        pages = {it: self.api("GET", f"queues/{it}/schedules")["schedules"] for it in "ab"}
        return {f"{queue}/{it['name']}": it for queue, page in pages.items() for it in page}


@pytest.fixture
def vhost(broker, name):
    return Vhost(broker, name)


def entry(path, job="report", tenant="", **fields):
    queue, name = path.split("/")
    message = {"tenant": tenant, "headers": {"tanda-job": job}}
    return {"queue": queue, "name": name, "cron": "@yearly", "message": message} | fields


def set_single(vhost, path, **options):
    fields = entry(path, **options)
    vhost.api("PUT", f"queues/{fields.pop('queue')}/schedules/{fields['name']}", fields)


def test_a_list_changes_only_its_application_in_its_virtual_host(vhost, broker):
    other = Vhost(broker, unique())
    other.declare(entry("a/gone"))
    vhost.declare(entry("a/foreign"), application="other")
    set_single(vhost, "b/single")
    vhost.declare(entry("a/kept"), entry("a/changed"), entry("b/moved"), entry("b/gone"))
    entries = entry("a/kept"), entry("a/changed", "other", "acme"), entry("a/moved")
    before = vhost.stored()
    dry_run = vhost.put({"schedules": [*entries, entry("missing/new")], "dry_run": True})
    assert (dry_run, vhost.stored()) == ((200, having(deleted=["gone", "moved"])), before)
    assert vhost.declare(*entries) == ["gone", "moved"]
    broker.restart()
    after = vhost.stored()
    assert list(after) == ["a/changed", "a/foreign", "a/kept", "a/moved", "b/single"]
    headers = {"tanda-job": "other", "tanda-application": "shop"}
    assert after["a/changed"]["message"] == having(headers=headers, fairness_key="acme")
    assert list(other.stored()) == ["a/gone"]


def test_an_unchanged_list_writes_nothing(vhost, broker):
    def written():
        log = (broker.directory / "log").read_text()
        return sorted(re.findall(rf"SetSchedule.*{vhost.name}.*schedule (\w+)", log))

    first = entry("a/first", cron="15 10 ? * 6L")
    vhost.declare(first, entry("b/second"))
    answer = {"deleted": [], "warnings": {"first": [vhost.stored()["a/first"]["warnings"][0]]}}
    assert vhost.put({"schedules": [first, entry("b/second")]}) == (200, answer)
    vhost.declare(first, entry("b/second", cron="15 10 * * *"))
    vhost.declare(entry("a/last"))
    until(lambda: "last" in written(), "the log has the last change")
    assert written() == ["first", "last", "second", "second"]


def test_an_adopted_schedule_keeps_its_pause(vhost):
    set_single(vhost, "a/daily", job="former", paused=True)
    vhost.declare(entry("a/daily", tenant="acme", former_jobs=["former"]))
    assert vhost.stored()["a/daily"] == having(paused=True)
    assert vhost.declare() == ["daily"]


def test_a_refused_list_changes_nothing(vhost):
    set_single(vhost, "b/of-job", job="unrelated")
    set_single(vhost, "b/of-tenant", tenant="acme")
    vhost.declare(entry("b/of-application"), application="other")
    vhost.declare(entry("a/dropped"))
    before = vhost.stored()
    for last, status, text in [
        ([entry("b/of-job", replace=True)], 409, "unrelated"),
        ([entry("b/of-tenant")], 409, "acme"),
        ([entry("missing/x"), entry("b/of-application")], 409, '"other"'),
        ([entry("missing/x")], 404, '"missing"'),
        ([entry("b/new")], 400, '"new" twice'),
        ([entry("b/wrong", cron="61 * * * *")], 400, '"wrong": '),
        ([entry("b/wrong", timezone="UTC")], 400, '"timezone"'),
        ([entry("b/wrong", message={"headers": {"a": [0] * 20_000}})], 400, "16384 JSON values"),
        ([{"name": "wrong"}], 400, '"queue" is missing'),
        ([{}], 400, 'entry 2: "name"'),
        ([5], 400, "entry 2 is not"),
    ]:
        found, error = vhost.put({"schedules": [entry("a/new"), *last]})
        assert (found, text in error["message"]) == (status, True), error
    for body in [None, [], {}, {"schedules": None}, {"schedules": [], "dryrun": True}]:
        assert vhost.put(body)[0] == 400
    assert vhost.put({"schedules": [], "dry_run": "yes"})[0] == 400
    assert vhost.put({"schedules": []}, application="x" * 256)[0] == 400
    assert vhost.stored() == before


def test_a_schedule_that_its_queue_refuses_deletes_nothing(vhost):
    vhost.declare(entry("a/dropped"))
    status, error = vhost.put({"schedules": [entry("a.dlq/wrong")]})
    assert (status, '"wrong": an automatic dead-letter' in error["message"]) == (400, True)
    assert list(vhost.stored()) == ["a/dropped"]


def test_a_login_changes_only_the_queues_of_its_grants(vhost, broker):
    vhost.declare(entry("a/old"), entry("b/hidden"))
    before, own = vhost.stored(), ("admin:a", "produce:a", "consume:a")
    denied = [vhost.key(*(it for it in own if it != lacking)) for lacking in own]
    # The first could see a schedule that it cannot delete.
    denied += [vhost.key(*own, "consume:b"), Vhost(broker, unique()).key(*EVERYTHING)]
    for key in denied:
        assert vhost.put({"schedules": [entry("a/new")]}, key=key)[0] == 403
    # A login without the grants cannot make the broker search calendars.
    assert vhost.put({"schedules": [entry("a/new") | {"cron": "?"}]}, key=denied[0])[0] == 403
    assert vhost.put({"schedules": []}, key=denied[-1])[0] == 403
    assert vhost.stored() == before
    body = {"schedules": [entry("a/new")]}
    answer = vhost.request("PUT", "tanda/applications/shop/schedules", body, vhost.key(*own))
    assert answer.json() == having(deleted=["old"])
    assert list(vhost.stored()) == ["a/new", "b/hidden"]


def test_a_list_can_exceed_an_ordinary_body(vhost):
    names = [f"{it:04}" for it in range(3000)]
    vhost.declare(*(entry(f"a/{it}") for it in names))
    assert vhost.declare(entry("a/2999")) == names[:-1]


def test_the_size_of_a_list_is_limited(vhost):
    many = [{"queue": "a", "name": str(it), "every_ms": 1000} for it in range(50_001)]
    assert "more than 50000" in vhost.put({"schedules": many})[1]["message"]
    assert vhost.put({"schedules": ["x" * (16 << 20)]})[0] == 413
