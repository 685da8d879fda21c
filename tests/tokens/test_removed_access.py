"""Access ends when it is removed, also on a broker that started without authentication."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import requests

from broker import Broker
from checks import unique, until
from client import TIMEOUT_S
from conftest import TokenBroker, wait_for_log
from connections import FORBIDDEN, PROTOCOLS, Amaquet, Fila, Refused, http

ADMIN = {"password": "pw", "tags": "administrator"}
LAST = "neither an administrator"


def start(directory: Path, *flags: str) -> Iterator[Broker]:
    broker = TokenBroker(directory, *flags)
    try:
        broker.wait_until_ready()
        yield broker
    finally:
        broker.remove()


@pytest.fixture(params=[1, 2], ids=["one shard", "two shards"])
def fresh(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Broker]:
    yield from start(tmp_path, f"--shards={request.param}")


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Broker]:
    yield from start(tmp_path_factory.mktemp("broker"))


def call(broker: Broker, line: str, body: Any = None, user: str = "") -> requests.Response:
    method, path = line.split()
    url, login = f"http://127.0.0.1:{broker.ports['http']}/api/{path}", user and (user, "pw")
    return requests.request(method, url, json=body, auth=login or None, timeout=TIMEOUT_S)


def test_authentication_turns_on_with_the_deletion_of_guest_and_stays_on(fresh: Broker) -> None:
    fresh.api("POST", "queues/jobs/settings", {})
    assert call(fresh, "PUT users/anna", ADMIN).ok
    fila, amaquet = Fila(fresh, "any"), Amaquet(fresh, "any")
    assert call(fresh, "DELETE users/guest").ok
    assert call(fresh, "GET users").status_code == 401
    # Each read ends only when the broker closes the connection.
    fila.reader.read()
    amaquet.client.socket.makefile("rb").read()
    assert call(fresh, "PUT users/guest", ADMIN, "anna").ok
    for _ in range(2):
        assert call(fresh, "GET users").status_code == 401
        with pytest.raises(Refused):
            Fila(fresh, "any")
        fresh.restart()
        until(lambda: call(fresh, "GET users", user="guest").ok, "guest logs in")


@pytest.mark.parametrize("names", [["anna", "guest"], ["anna"]])
def test_definitions_without_guest_turn_authentication_on(tmp_path: Path, names: list[str]) -> None:
    users = [{"name": it, "password": "pw"} for it in names]
    (tmp_path / "users.json").write_text(json.dumps({"users": users}))
    (tmp_path / "rabbitmq.conf").write_text(f"load_definitions = {tmp_path}/users.json")
    for broker in start(tmp_path, "--rabbitmq-conf=rabbitmq.conf"):
        assert call(broker, "GET users").ok == ("guest" in names)
        if "guest" not in names:
            wait_for_log(broker, "superadmin key: set auth.bootstrap_apikey_file")


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_a_key_is_checked_with_authentication_off(shared: Broker, protocol: str) -> None:
    own, other = unique(), unique()
    for name in (own, other):
        shared.api("POST", f"queues/{name}/settings", {})
    key, connect = shared.create_api_key(f"consume:{own}"), PROTOCOLS[protocol]
    connection = connect(shared, key["key"])
    connection.consume(own)
    with pytest.raises(Refused, match=FORBIDDEN):
        connection.consume(other)
    shared.api("DELETE", f"keys/{key['key_id']}")
    for secret in (key["key"], "tanda_unknown"):
        with pytest.raises(Refused):
            connect(shared, secret)


@pytest.mark.parametrize("listener", ["amaquet", "amaquet-native"])
def test_a_refused_key_ends_the_anonymous_access(shared: Broker, listener: str) -> None:
    connection = Amaquet(shared, "another secret", listener)
    with pytest.raises(Refused):
        connection.renew("tanda_unknown")
    with pytest.raises(Refused, match="not authenticated"):
        connection.consume("jobs")


def test_no_route_removes_the_last_administrator(fresh: Broker) -> None:
    assert call(fresh, "PUT users/anna", {"password": "pw"}).ok
    untagged = {"users": [{"name": "guest", "password": "guest", "tags": []}]}
    for line, body in [
        ("DELETE users/guest", None),
        ("PUT users/guest", {"tags": "monitoring"}),
        ("POST users/bulk-delete", {"users": ["anna", "guest"]}),
        ("POST definitions", untagged),
    ]:
        assert LAST in call(fresh, line, body).text, line
    file = fresh.directory / "users.json"
    file.write_text(json.dumps(untagged))
    assert LAST in fresh.tanda("definitions", "apply", file.name, "--yes", status=1)
    tags = {it["name"]: it["tags"] for it in call(fresh, "GET users").json()}
    assert tags == {"anna": [], "guest": ["administrator"]}

    key = fresh.api("POST", "keys", {"name": "root", "is_superadmin": True})
    fresh.tanda("definitions", "apply", file.name, "--yes")
    with pytest.raises(Refused, match=LAST):
        http(fresh, key["key"], f"tanda/keys/{key['key_id']}", "DELETE")


def test_an_import_passes_the_tag_on_in_any_order(fresh: Broker) -> None:
    users = [{"name": "guest", "password": "guest", "tags": []}, {"name": "anna"} | ADMIN]
    assert call(fresh, "POST definitions", {"users": users}).ok
    assert call(fresh, "GET users/guest").json()["tags"] == []
