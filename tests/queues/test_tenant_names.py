"""Settings and parameters accept `tenant` beside `fairness_key`."""

import json
from typing import Any

import pika
import pytest

from clients import Clients


def tenants(clients: Clients, queue: str, query: str = "") -> list[str]:
    page = clients.broker.api("GET", f"queues/{queue}/messages{query}")
    return [it["fairness_key"] for it in page["messages"]]


def load(clients: Clients, command: str, document: dict[str, Any], *flags: str) -> None:
    (clients.broker.directory / "tenants.json").write_text(json.dumps(document))
    clients.broker.tanda("definitions", command, "tenants.json", "--vhost", "/", *flags)


@pytest.mark.parametrize("way", ["flag", "field", "update", "policy", "argument", "file"])
@pytest.mark.parametrize("setting", ["tenant-header", "fairness-key"])
def test_a_setting_names_the_header(
    request: pytest.FixtureRequest, clients: Clients, name: str, way: str, setting: str
) -> None:
    match way:
        case "flag":
            clients.broker.tanda("queue", "create", name, "--tenant-header", "account")
        case "field":
            clients.create(name, {setting: "account"})
        case "update":
            clients.create(name, {})
            clients.update(name, {setting: "account"})
        case "policy":
            clients.create(name, {})
            clients.broker.tanda("policy", "set", name, name, json.dumps({setting: "account"}))
        case "argument":
            for it in [setting, setting, "fairness-key", "tenant-header"]:
                clients.amqp.queue_declare(name, durable=True, arguments={f"x-{it}": "account"})
        case _:
            clients = request.getfixturevalue("own")
            document = {"queues": [{"name": name, "settings": {setting: "account"}}]}
            load(clients, "apply", document)
            load(clients, "apply", document, "--dry-run")
    clients.publish(name, "x", headers={"account": "acme", "tenant": "other"})
    assert tenants(clients, name) == ["acme"]
    settings = clients.settings(name)
    assert settings["fairness-key"] == "account" and "tenant-header" not in settings


def test_both_names_at_once_are_refused(clients: Clients, name: str) -> None:
    both = {"tenant-header": "a", "fairness-key": "b"}
    assert clients.broker.http("POST", f"queues/{name}/settings", both)[0] == 400
    assert "same setting" in clients.broker.tanda(
        "policy", "set", name, name, json.dumps(both), status=1
    )
    clients.create(name, {})
    assert clients.broker.http("GET", f"queues/{name}/messages?tenant=a&fairness_key=b")[0] == 400
    body = {"filter": {"tenant": "a", "fairness_key": "b"}}
    assert clients.broker.http("POST", f"queues/{name}/removals", body)[0] == 400
    with pytest.raises(pika.exceptions.ChannelClosedByBroker, match="same setting"):
        arguments = {f"x-{key}": value for key, value in both.items()}
        clients.amqp.queue_declare(f"{name}-2", durable=True, arguments=arguments)


def test_every_parameter_and_field_has_the_name_tenant(clients: Clients, name: str) -> None:
    paths = clients.broker.api("GET", "openapi.json")["paths"].values()
    routes = [[it["name"] for it in op["parameters"]] for path in paths for op in path.values()]
    named = [it for it in routes if "fairness_key" in it]
    assert len(named) > 10 and all("tenant" in it for it in named)

    clients.create(name, {})
    for tenant in ["a b", "c"]:
        clients.send(name, "x", key=tenant)
    assert tenants(clients, name, "?limit=5&tenant=a%20b") == ["a b"]
    for action, paused in [("pause", ["c"]), ("resume", [])]:
        clients.http("PUT", f"queues/%2F/{name}/{action}", {"tenant": "c"})
        controls = clients.broker.api("GET", f"queues/{name}/controls")
        assert controls["pause"] is None
        assert [it["key"] for it in controls["fairness_keys"] if it["pause"]] == paused
    schedule = {"every_ms": 3_600_000, "paused": True, "message": {"tenant": "d"}}
    clients.broker.api("PUT", f"queues/{name}/schedules/s", schedule)
    stored = clients.broker.api("GET", f"queues/{name}/schedules/s")
    assert stored["message"]["fairness_key"] == "d"


def test_a_tenant_names_a_bucket_only_if_the_throttle_has_one_for_each(
    clients: Clients, name: str
) -> None:
    tanda = clients.broker.tanda
    throttles = [f"{name}=1/1s;key=fairness-key", f"{name}-2=1/1s;key=header:region"]
    tanda("queue", "create", name, *[f"--throttle={it}" for it in throttles])
    assert "acme" in tanda("throttle", "limit", name, "5/1s", "--tenant", "acme")
    refusal = tanda("throttle", "limit", f"{name}-2", "5/1s", "--tenant", "acme", status=2)
    assert "key=fairness-key" in refusal
