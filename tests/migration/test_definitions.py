"""What the command reports and imports before it moves messages."""

import json
from typing import Any

from migration import Migration
from mocks import mock_rabbitmq
from servers import ALL

IGNORE = "--ignore=refused-definitions"


def definitions(vhost: str, **lists: list[dict[str, Any]]) -> dict[str, Any]:
    scoped = {name: [it | {"vhost": vhost} for it in entries] for name, entries in lists.items()}
    return {"vhosts": [{"name": vhost}]} | scoped


def test_a_dry_run_names_delayed_exchanges_and_other_protocols(migration: Migration) -> None:
    vhost = migration.vhost
    delayed = {"type": "x-delayed-message", "arguments": {"x-delayed-type": "direct"}}
    exchanges = [delayed | {"name": "later"}, {"name": "now", "type": "direct"}]
    protocols = ["AMQP 0-9-1", "AMQP 1-0", "MQTT 5-0", "MQTT 5-0", "Direct 0-9-1", ""]
    clients = [{"protocol": it, "user": "app", "vhost": vhost} for it in protocols]
    clients.append({"protocol": "STOMP 1.2", "user": "app", "vhost": "other"})
    with mock_rabbitmq(
        "3.13.7",
        definitions=definitions(vhost, exchanges=exchanges),
        connections=clients,
        nodes=[{"enabled_plugins": ["rabbitmq_mqtt", "rabbitmq_delayed_message_exchange"]}],
    ) as url:
        report = json.loads(migration.run("--from", url, "--dry-run", "--json").stdout)
    first, *others = report["cannot_move"]
    assert "inside a delayed exchange" in first and first.endswith(f': "later" in "{vhost}"')
    assert others == [
        "plugins: rabbitmq_mqtt",
        "1 AMQP 1-0 connection, logged in as: app",
        "2 MQTT 5-0 connections, logged in as: app",
    ]
    assert "1 AMQP 0-9-1 connection, logged in as: app" in report["works"]


def test_a_wrong_compatibility_creates_no_queue(migration: Migration) -> None:
    target, vhost = migration.target, migration.vhost
    document = definitions(vhost, queues=[{"name": "jobs", "durable": True}])
    with mock_rabbitmq("4.3.1", definitions=document) as url:
        error = migration.run("--from", url, "--yes", "--finish", "--json", code=1).stderr
        assert "Works:" in error and 'set "rabbitmq-4.3" on Tanda' in error
        assert target.request("GET", f"vhosts/{vhost}").status_code == 404
        migration.finish("--from", url, "--ignore=compatibility")
        assert target.request("GET", f"queues/{vhost}/jobs").ok
        migration.finish("--from", url)


def test_finish_fails_until_refused_definitions_are_corrected(migration: Migration) -> None:
    binding = {"source": "odd", "destination": "jobs", "destination_type": "queue"}
    document = definitions(
        migration.vhost,
        queues=[{"name": "jobs", "durable": True}],
        exchanges=[{"name": "odd", "type": "x-unknown"}],
        bindings=[binding | {"routing_key": 'ü": '}],
        policies=[{"name": "p", "pattern": "(", "definition": {"max-length": 1}}],
        permissions=[ALL | {"user": "guest", "read": "("}],
    )
    with mock_rabbitmq("4.1.0", definitions=document) as url:
        for _ in range(2):
            error = migration.run("--from", url, "--yes", "--finish", code=1).stderr
            assert "Tanda refused 4 definitions" in error
        migration.finish("--from", url, IGNORE)
        document["exchanges"][0]["type"] = "direct"
        document["policies"][0]["pattern"] = document["permissions"][0]["read"] = ".*"
        migration.finish("--from", url)
    assert migration.target.api("GET", f"bindings/{migration.vhost}/e/odd/q/jobs")


def test_no_message_moves_into_a_different_queue(migration: Migration) -> None:
    target, vhost = migration.target, migration.vhost
    kinds = {
        "transient": {"durable": False},
        "auto-delete": {"auto_delete": True},
        "ttl": {"arguments": {"x-message-ttl": 3_600_000}},
        "equal": {},
    }
    target.add_vhost(vhost)
    for queue, declaration in kinds.items():
        migration.fill(queue, [b"x"])
        target.api("PUT", f"queues/{vhost}/{queue}", {"durable": True} | declaration)
    for _ in range(2):
        assert "refused the queue's definition" in migration.finish(code=1)
        assert [target.depth(vhost, it) for it in kinds] == [0, 0, 0, 1]
    assert "only on Tanda" in migration.finish(IGNORE, code=1)
    assert [target.depth(vhost, it) for it in kinds] == [0, 0, 1, 1]


def test_a_later_run_adds_queues_and_restores_nothing(migration: Migration) -> None:
    source, target, vhost = migration.source, migration.target, migration.vhost

    def add_queue(name: str) -> str:
        migration.fill(name, [b"x"])
        source.api("PUT", f"exchanges/{vhost}/{name}", {"type": "direct", "durable": True})
        source.api("POST", path := f"bindings/{vhost}/e/{name}/q/{name}", {"routing_key": "k"})
        return f"{path}/k"

    objects = {
        f"users/{vhost}": {"password": "pw", "tags": ""},
        f"permissions/{vhost}/{vhost}": ALL,
        f"policies/{vhost}/p": {"pattern": "old", "definition": {"max-length": 9}},
    }
    for path, body in objects.items():
        source.api("PUT", path, body)
    deleted = [add_queue("old"), f"exchanges/{vhost}/old", *reversed(objects)]
    assert f'users of the same name: user "guest" in "{vhost}"\n' in migration.finish()
    for path in deleted:
        target.api("DELETE", path)
    new = add_queue("new")
    [finding] = [it for it in migration.finish().splitlines() if "--reimport" in it]
    assert len(finding.split(", ")) == len(deleted)
    assert target.request("GET", new).ok and target.depth(vhost, "new") == 1
    assert {target.request("GET", it).status_code for it in deleted} == {404}
    migration.finish("--reimport")
    assert all(target.request("GET", it).ok for it in deleted)
