"""Fixtures. Tests share the brokers, and each has its own virtual host."""

from collections.abc import Iterator
from uuid import uuid4

import pytest

from migration import Migration
from servers import RABBITMQ, RabbitMQ, Server, Tanda

collect_ignore = [] if RABBITMQ else ["test_configurations.py", "test_rabbitmq.py"]


@pytest.fixture(scope="session")
def source(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    with (RabbitMQ if RABBITMQ else Tanda)(tmp_path_factory.mktemp("source")) as server:
        yield server


@pytest.fixture(scope="session")
def target(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Tanda]:
    """With two shards, an import is forwarded to its queue's group as in a cluster."""
    flags = ["--shards=2", "--limits-max-message=1MiB", "--auth-enabled=true", "--auth-guest=true"]
    with Tanda(tmp_path_factory.mktemp("target"), *flags) as server:
        yield server


@pytest.fixture
def migration(source: Server, target: Tanda) -> Iterator[Migration]:
    vhost = uuid4().hex[:8]
    source.add_vhost(vhost)
    yield Migration(source, target, vhost)
    for server in (source, target):
        server.request("DELETE", f"vhosts/{vhost}")
