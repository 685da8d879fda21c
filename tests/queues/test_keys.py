"""A key has one syntax, however a queue gets it."""

import json

import pika
import pytest

from client import TIMEOUT_S
from clients import Clients

TAG = "function on_enqueue(msg) return { attributes = { tag = msg.headers.tenant } } end"


def throttle(name, key):
    return [{"name": name, "key": key, "max_deliveries": 1, "window_ms": 3_600_000}]


def arguments(settings):
    return {f"x-{name}": value for name, value in settings.items()}


def by_creation(clients, queue, settings):
    clients.create(queue, {"queue-type": "classic"} | settings)


def by_declaration(clients, queue, settings):
    for _ in range(2):
        clients.amqp.queue_declare(queue, durable=True, arguments=arguments(settings))


def by_firemq(clients, queue, settings):
    clients.fire.ask("declare_queue", name=queue, durable=True, args=arguments(settings))


def by_update(clients, queue, settings):
    by_declaration(clients, queue, {})
    clients.update(queue, settings)


def by_policy(clients, queue, settings):
    by_declaration(clients, queue, {})
    clients.http("PUT", f"policies/%2F/{queue}", {"pattern": f"^{queue}$", "definition": settings})


def by_flags(clients, queue, settings):
    flags = []
    for name, value in settings.items():
        is_throttle = name == "throttles"
        flag = "--tenant-header" if name == "fairness-key" else f"--{name}"
        flags += [flag, f"{queue}=1/1h;key={value[0]['key']}" if is_throttle else value]
    clients.broker.tanda("queue", "create", queue, "--type=classic", *flags)


WAYS = [by_creation, by_declaration, by_firemq, by_update, by_policy]
# A setting, its key, the header that has the tenant, and what a consumer gets of "1112".
KEYS = [
    ("ordering-key", "tenant", "tenant", "12"),
    ("ordering-key", "header:tenant", "tenant", "12"),
    ("ordering-key", "fairness-key", "x-fairness-key", "12"),
    ("dedup-key", "payload", "tenant", "12"),
    ("dedup-key", "header:tenant,payload", "tenant", "12"),
    ("dedup-key", "header:payload", "tenant", "1112"),
    ("fairness-key", "header:tenant", "tenant", "1211"),
    ("priority-header", "header:tenant", "tenant", "2111"),
    ("throttles", "tenant", "tenant", "12"),
    ("throttles", "header:tenant", "tenant", "12"),
    ("throttles", "fairness-key", "x-fairness-key", "12"),
    ("throttles", "fairness-key", "fairness-key", "12"),
]


def deliverable(clients, queue, count):
    """Takes `count` messages without acknowledging them, and checks that no other one follows."""
    deliveries = clients.amqp.consume(queue, inactivity_timeout=TIMEOUT_S)
    bodies = b"".join(next(deliveries)[2] for _ in range(count))
    assert clients.amqp.basic_get(queue)[0] is None
    clients.amqp.connection.process_data_events()
    assert clients.amqp.get_waiting_message_count() == 0
    clients.amqp.cancel()
    return bodies.decode()


@pytest.mark.parametrize("give", [*WAYS, by_flags])
def test_a_key_works_in_every_place(clients, name, give):
    for index, (setting, key, header, expected) in enumerate(KEYS):
        queue = f"{name}-{index}"
        value = throttle(queue, key) if setting == "throttles" else key
        give(clients, queue, {setting: value})
        clients.update(queue, {"max-priority": 9})
        for tenant in "1112":
            clients.publish(queue, tenant, headers={header: tenant})
        got = deliverable(clients, queue, len(expected))
        # The buckets of a data group get their tokens in any order.
        assert ("".join(sorted(got)) if setting == "throttles" else got) == expected, KEYS[index]
        # The SDKs compare this value with the one that they sent.
        assert give is by_flags or clients.settings(queue)[setting] == value
        if give is by_policy:
            assert clients.http("GET", f"policies/%2F/{queue}")["definition"] == {setting: value}


@pytest.mark.parametrize("give", WAYS)
def test_a_header_that_is_named_like_a_part_takes_precedence(clients, name, give):
    words = ["payload", "headers", "Idempotency-Key", "fairness-key"]
    for setting, word in [*(("dedup-key", it) for it in words), ("ordering-key", "fairness-key")]:
        queue = f"{name}-{setting}-{word}"
        give(clients, queue, {setting: word})
        for body, value in ["a1", "b1", "a2"]:
            clients.publish(queue, body, headers={word: value, "x-fairness-key": body})
        assert deliverable(clients, queue, 2) == "aa"


@pytest.mark.parametrize(
    ("key", "header"),
    [
        ("header:tenant", "tenant"),
        ("attribute:tag", "tenant"),
        ("fairness-key", "x-fairness-key"),
        ("fairness-key", "fairness-key"),
    ],
)
@pytest.mark.parametrize("is_shared", [False, True])
def test_a_consumer_declares_a_throttle_like_its_queue(clients, name, key, header, is_shared):
    settings = {"throttles": throttle(name, [key])}
    clients.create(name, {"on-enqueue": TAG} | (settings if is_shared else {}))
    for tenant in "1112":
        clients.publish(name, tenant, headers={header: tenant})
    got = clients.amqp.consume(name, arguments=arguments(settings), inactivity_timeout=TIMEOUT_S)
    assert {next(got)[2] for _ in range(2)} == {b"1", b"2"}
    clients.wait_for_depth(name, 2)


@pytest.mark.parametrize(
    "settings",
    [
        {"ordering-key": "header:a,payload"},
        {"dedup-key": "header:"},
        {"dedup-key": "a,b"},
        {"fairness-key": "attribute:a"},
        {"ttl-header": "header:a,header:b"},
        {"throttles": throttle("api", ["attribute:"])},
    ],
)
def test_a_malformed_key_is_refused(clients, name, settings):
    for give in [by_creation, by_update, by_policy]:
        with pytest.raises(AssertionError, match="cannot have the key"):
            give(clients, f"{name}-{give.__name__}", settings)
    with pytest.raises(pika.exceptions.ChannelClosedByBroker, match="cannot have the key"):
        by_declaration(clients, name, settings)


@pytest.mark.parametrize("setting", ["dedup-key", "ordering-key"])
@pytest.mark.parametrize("give", WAYS)
def test_the_fairness_key_can_come_from_a_header(clients, name, setting, give):
    for index, key in enumerate([["fairness-key"], "fairness-key", "header:a,fairness-key"]):
        queue = f"{name}-{index}"
        give(clients, queue, {setting: key, "fairness-key": "tenant"})
        for header in ["tenant", "tenant", "x-fairness-key"]:
            clients.publish(queue, "1", headers={header: "1", "a": "a"})
        clients.publish(queue, "2", headers={"tenant": "2", "a": "a"})
        assert deliverable(clients, queue, 2) == "12"
        assert clients.settings(queue)[setting] == key


@pytest.mark.parametrize("key", [["fairness-key", "payload"], "fairness-key,payload"])
@pytest.mark.parametrize("is_old", [False, True])
def test_an_import_keeps_the_meaning_of_the_fairness_key(start_broker, key, is_old):
    queues = ["fila", *(it.__name__ for it in WAYS)]
    with Clients(start_broker()) as clients:
        clients.create("fila", {"dedup-key": key})
        for give in WAYS:
            give(clients, give.__name__, {"dedup-key": key})
        export = clients.http("GET", "definitions")
        if is_old:
            export["product_version"] = "0.1.3"
        for _ in range(2):
            clients.http("DELETE", "policies/%2F/by_policy")
            for queue in queues:
                clients.amqp.queue_delete(queue)
            for _ in range(2):
                clients.http("POST", "definitions", export)
            export = clients.http("GET", "definitions")
            for queue in queues:
                output = clients.broker.tanda("queue", "update", queue, "--tenant-header=tenant")
                assert ("dedup-key has no effect" in output) == is_old, queue
                for _ in range(2):
                    clients.publish(queue, "1", headers={"tenant": "1"})
                deliverable(clients, queue, 2 if is_old else 1)


def test_a_throttle_flag_limits_tenants_from_every_source(clients, name):
    by_flags(clients, name, {"fairness-key": "tenant", "throttles": throttle(name, "fairness-key")})
    clients.publish(name, "1", headers={"tenant": "1"})
    for tenant in "123":
        clients.publish(name, tenant, headers={"x-fairness-key": tenant})
    by_header = arguments({"throttles": throttle(name, ["tenant"])})
    got = clients.amqp.consume(name, arguments=by_header, inactivity_timeout=TIMEOUT_S)
    assert {next(got)[2] for _ in range(3)} == {b"1", b"2", b"3"}
    clients.wait_for_depth(name, 1)


@pytest.mark.parametrize("give", WAYS)
def test_a_throttle_takes_the_meaning_that_its_name_has(start_broker, give):
    with Clients(start_broker()) as clients:
        by_creation(clients, "old", {"throttles": throttle("api", [{"header": "fairness-key"}])})
        give(clients, "new", {"throttles": throttle("api", ["fairness-key"])})
        for tenant in "1112":
            clients.publish("new", tenant, headers={"fairness-key": tenant})
        assert sorted(deliverable(clients, "new", 2)) == ["1", "2"]


def test_commands_report_that_a_policy_caps_the_first_retry_delay(start_broker):
    tanda, flags = start_broker().tanda, ["--type=classic", "--retry-initial=5m"]
    assert "set --retry-max" in tanda("queue", "create", "q1", *flags)
    assert "limits to" not in tanda("policy", "set", "cap", "^q", "--retry-max=10m")
    assert "limits to 10s" in tanda("policy", "set", "cap", "^q", "--retry-max=10s")
    output = tanda("queue", "create", "q2", *flags)
    assert "because of a policy" in output
    assert "set --retry-max" not in output


def reports(clients, queues):
    return [clients.broker.api("GET", f"queues/{it}/settings")["settings"] for it in queues]


@pytest.mark.parametrize("is_header", [False, True])
def test_a_key_keeps_its_meaning(start_broker, is_header):
    """`{"header": TEXT}` is stored as release 0.1.2 stored the text."""

    def settings(text):
        keys = {"dedup-key": "payload", "ordering-key": "header:a", "fairness-key": "header:b"}
        throttles = {"throttles": throttle("api", text("fairness-key"))}
        return {name: text(key) for name, key in keys.items()} | throttles

    written = settings(str)
    first = settings(lambda it: [{"header": it}]) if is_header else written
    written["throttles"][0]["key"] = ["fairness-key"]
    broker, queues = start_broker(), [it.__name__ for it in WAYS]
    with Clients(broker) as clients:
        for give in WAYS:
            give(clients, give.__name__, first)
        expected = reports(clients, queues)
        meaning = "header:payload" if is_header else "payload"
        assert {it["dedup-key"]["meaning"].split()[0] for it in expected} == {meaning}
    broker.restart()
    with Clients(broker) as clients:
        exports = [clients.http("GET", "definitions")]
        if is_header:
            old = json.loads(json.dumps(exports[0]), object_hook=without_tables)
            exports.append(old | {"product_version": "0.1.2"})
        for export in exports:
            for give in [by_declaration, by_policy]:
                give(clients, give.__name__, written)
            clients.update("by_update", written)
            clients.http("POST", "definitions", export)
            assert reports(clients, queues) == expected
            clients.http("DELETE", "policies/%2F/by_policy")
            for queue in queues:
                clients.amqp.queue_delete(queue)
            clients.http("POST", "definitions", export)
            assert reports(clients, queues) == expected


def without_tables(fields):
    """An object of an export as release 0.1.2 wrote it."""
    if "header" in fields:
        return fields["header"]
    return {k: v[0] if k.endswith("-key") else v for k, v in fields.items()}


def test_an_import_keeps_a_maximum_below_the_first_retry_delay(start_broker):
    with Clients(start_broker()) as clients:
        by_declaration(clients, "classic", {"retry-max-ms": 60_000})
        clients.create("fila", {"history": "all"})
        for queue in ["classic", "fila"]:
            clients.update(queue, {"retry-initial-ms": 300_000})
            clients.update(queue, {"retry-max-ms": 60_000})
            export = clients.http("GET", "definitions")
            clients.amqp.queue_delete(queue)
            clients.http("POST", "definitions", export)
            assert clients.settings(queue)["retry-max-ms"] == 60_000


@pytest.mark.parametrize("script", [{}, {"on-enqueue": TAG}])
def test_a_debounced_value_changes_back_in_a_full_virtual_host(start_broker, script):
    settings = {"ordering-key": "tenant", "debounce": 3_600_000, "dedup-key": ["payload"]}
    with Clients(start_broker()) as clients:
        by_creation(clients, "jobs", settings | script)
        clients.publish("jobs", "A", headers={"tenant": "1"})
        clients.broker.tanda("quota", "set", "vhost", "/", "--max-stored-bytes=1")
        clients.publish("jobs", "B", headers={"tenant": "1"})
        clients.update("jobs", {"debounce": 0})
        clients.publish("jobs", "A", headers={"tenant": "1"})
        assert deliverable(clients, "jobs", 1) == "A"


def test_commands_report_a_debounce_that_lacks_its_ordering_key(clients, name):
    tanda = clients.broker.tanda
    flags = ["--ordering-key=document", "--debounce=1h"]
    clients.create(name, {"ordering-key": "account"})
    clients.publish(name, "1", headers={"account": "1"})
    assert "not the policy's ordering" in tanda("policy", "set", name, f"^{name}$", *flags)
    assert "without the ordering key of its policy" in tanda("queue", "show", name, "--vhost=/")
    assert "no queue would lose" in tanda("queue", "update", name, *flags, "--dry-run")
    assert "debounce is off until" in tanda("queue", "update", name, *flags)
    assert reports(clients, [name])[0]["debounce"]["pending"]
