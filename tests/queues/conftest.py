"""Fixtures. Tests share one broker and use unique queue names."""

from contextlib import ExitStack

import pytest

pytest.register_assert_rewrite("clients")

from checks import unique
from clients import Clients, FullBroker


def start(stack, directory, *flags):
    broker = FullBroker(directory, *flags)
    stack.callback(broker.remove)
    broker.wait_until_ready()
    return broker


@pytest.fixture(scope="session", params=[1, 2], ids=["one shard", "two shards"])
def broker(request, tmp_path_factory):
    """With two shards, deliveries and dead letters pass between groups as in a cluster."""
    flags = [f"--shards={request.param}", "--limits-firemq-max-frame=64KiB"]
    with ExitStack() as stack:
        yield start(stack, tmp_path_factory.mktemp("broker"), *flags)


@pytest.fixture
def start_broker(tmp_path):
    """Starts a broker in `tmp_path`, for this test alone."""
    with ExitStack() as stack:
        yield lambda *flags: start(stack, tmp_path, *flags)


@pytest.fixture
def clients(broker):
    with Clients(broker) as connected:
        yield connected


@pytest.fixture
def own(start_broker):
    """Clients of a new broker, for the commands that change or copy every queue."""
    with Clients(start_broker("--shards=2")) as connected:
        yield connected


@pytest.fixture
def name():
    return unique()
