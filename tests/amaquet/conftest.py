"""Fixtures. Tests share one broker, which has authentication on, and use unique key names."""

from contextlib import ExitStack

import pika
import pytest
import trustme

pytest.register_assert_rewrite("checks", "client", "samples")

from broker import ADMIN_KEY, AUTHENTICATION, NATIVE, Broker
from checks import unique
from operations import create_key


@pytest.fixture(scope="session")
def authority():
    return trustme.CA()


@pytest.fixture(scope="session")
def tls_flags(authority, tmp_path_factory):
    directory = tmp_path_factory.mktemp("tls")
    issued = authority.issue_cert("127.0.0.1")
    issued.cert_chain_pems[0].write_to_path(directory / "server.pem")
    issued.private_key_pem.write_to_path(directory / "server.key")
    return [
        f"--tls-certificate={directory}/server.pem",
        f"--tls-key={directory}/server.key",
        "--amaquet-tls=127.0.0.1:0",
    ]


@pytest.fixture(scope="session")
def broker(tls_flags, tmp_path_factory):
    flags = [NATIVE, "--amaquet-native-tls=127.0.0.1:0", AUTHENTICATION, *tls_flags]
    shared = Broker(tmp_path_factory.mktemp("broker"), *flags)
    try:
        shared.wait_until_ready()
        yield shared
    finally:
        shared.remove()


@pytest.fixture
def cleanup():
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def start_broker(cleanup, tmp_path_factory):
    """Starts a broker for this test alone."""

    def start(*flags, directory=None):
        own = Broker(directory or tmp_path_factory.mktemp("broker"), *flags)
        cleanup.callback(own.remove)
        own.wait_until_ready()
        return own

    return start


@pytest.fixture
def connect(broker, cleanup):
    """Opens another connection, by default as a superadmin."""
    return lambda *args, **options: cleanup.enter_context(broker.connect(*args, **options))


@pytest.fixture
def client(connect):
    return connect()


@pytest.fixture
def family(broker):
    with broker.connect_family() as connection:
        yield connection


@pytest.fixture
def amqp(broker):
    """An AMQP channel with publisher confirms."""
    login = pika.PlainCredentials("any", ADMIN_KEY)
    parameters = pika.ConnectionParameters("127.0.0.1", broker.ports["amqp"], credentials=login)
    with pika.BlockingConnection(parameters) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        yield channel


@pytest.fixture
def name():
    return unique()


@pytest.fixture
def new(client):
    """Creates a key from a type and its CREATE options, or the `value` of a scalar."""
    return lambda type, **options: create_key(client, type, options)
