"""An entry of `[[users]]` applies when it has changed since the node last applied it."""

from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
import requests

from broker import Broker, unpack
from checks import until
from client import TIMEOUT_S
from clients import FullBroker
from cluster import Cluster

CONFIG = "--config=tanda.toml"


def configure(directory: Path, password: str, tag: str = "monitoring", vhost: str = "/") -> None:
    (directory / "password").write_text(password)
    (directory / "tanda.toml").write_text(
        f'[[users]]\nname = "worker"\npassword_file = "password"\ntags = ["{tag}"]\n'
        f'[[users.permissions]]\nvhost = "{vhost}"\nconfigure = ""\nwrite = ""\nread = ".*"\n'
    )


def call(broker: Broker, line: str, body: Any = None) -> requests.Response:
    method, path = line.split()
    url = f"http://127.0.0.1:{broker.ports['http']}/api/{path}"
    return requests.request(method, url, json=body, timeout=TIMEOUT_S)


def has_password(broker: Broker, password: str) -> bool:
    return broker.api("POST", "users/worker/authenticate", {"password": password})["ok"]


def restart(broker: Broker) -> None:
    log = broker.directory / "log"
    log.write_text("")
    broker.restart()
    until(lambda: "users exist, but" in log.read_text(), "the node has applied its file")


@pytest.mark.parametrize("change", [{"password": "new"}, {"tag": "management"}, {"vhost": "shop"}])
def test_any_change_applies_the_whole_entry(start_broker, tmp_path: Path, change) -> None:
    configure(tmp_path, "old")
    broker = start_broker(CONFIG)
    assert call(broker, "PUT users/worker", {"password": "by the API", "tags": ""}).ok
    restart(broker)
    assert has_password(broker, "by the API")
    entry = {"password": "old", "tag": "monitoring", "vhost": "/"} | change
    configure(tmp_path, **entry)
    restart(broker)
    assert has_password(broker, entry["password"])
    assert call(broker, "GET users/worker").json()["tags"] == [entry["tag"]]
    permissions = call(broker, "GET users/worker/permissions").json()
    assert [it["vhost"] for it in permissions] == [entry["vhost"]]
    assert "applied-users" not in broker.tanda("definitions", "export")
    assert call(broker, "GET global-parameters").json() == []


def test_an_unchanged_entry_restores_nothing_that_was_removed(start_broker, tmp_path: Path) -> None:
    configure(tmp_path, "old")
    broker = start_broker(CONFIG)
    for path in ["permissions/%2F/worker", "users/worker"]:
        assert call(broker, f"DELETE {path}").ok
        broker.restart()
        assert call(broker, f"GET {path}").status_code == 404


def test_a_new_entry_applies_to_an_existing_user(start_broker, tmp_path: Path) -> None:
    (tmp_path / "tanda.toml").write_text("")
    broker = start_broker(CONFIG)
    assert call(broker, "PUT users/worker", {"password": "by the API"}).ok
    configure(tmp_path, "new")
    restart(broker)
    assert has_password(broker, "new")


def test_an_upgrade_replaces_no_user(start_broker, tmp_path: Path) -> None:
    unpack("throttles-8", "data", tmp_path)
    entry = '[[users]]\nname = "guest"\ntags = ["administrator", "{}"]\n'
    (tmp_path / "tanda.toml").write_text(entry.format("first"))
    broker = start_broker(CONFIG)
    assert call(broker, "GET users/guest").json()["tags"] == ["administrator"]
    until(lambda: "differs from its entry" in (tmp_path / "log").read_text(), "the start warns")
    (tmp_path / "tanda.toml").write_text(entry.format("second"))
    broker.restart()
    assert call(broker, "GET users/guest").json()["tags"] == ["administrator", "second"]


def test_a_node_with_the_old_file_undoes_nothing(tmp_path: Path) -> None:
    class Node(FullBroker):
        def __init__(self, directory: Path, *flags: str) -> None:
            configure(directory, "old")
            super().__init__(directory, *flags)

    with ExitStack() as stack:
        cluster = Cluster(tmp_path, CONFIG, node=Node)
        stack.callback(cluster.remove)
        cluster.form()
        first, second, _ = cluster.nodes
        configure(first.directory, "new")
        restart(first)
        restart(second)
        assert has_password(second, "new")
        configure(first.directory, "old")
        restart(first)
        assert has_password(first, "old")
