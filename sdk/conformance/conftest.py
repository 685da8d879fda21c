"""Selects the combinations of scenario, SDK and transport, and provides the fixtures."""

import uuid
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from suite.broker import Broker, scenario_flags
from suite.certificates import Certificates
from suite.clients import FILA_LISTENERS, FIRE_LISTENERS, Connector, Fila, Fire, Management
from suite.cluster import Cluster
from suite.driver import COMMANDS, WEBSOCKET_ONLY, Driver
from suite.fake_jobs import FakeJobs
from suite.fila_peer import FilaPeer
from suite.fire_peer import FirePeer
from suite.jobs import Jobs, url_of
from suite.proxy import Proxy
from suite.tokens import HEADER, TokenSource, broker_flags

# One process runs all scenarios that need one of these, because they are slow to start.
STARTED_ONCE = (
    "cluster",
    "proxied_cluster",
    "mutual_tls_broker",
    "small_body_broker",
    "broker_without_upgrades",
    "typescript-chromium",
)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--sdk", action="append", choices=list(COMMANDS), help="a driver to run (default: all)")
    parser.addoption("--full", action="store_true", help="run every scenario on every transport")


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    sdks = metafunc.config.getoption("sdk") or COMMANDS
    if "language" in metafunc.fixturenames:
        metafunc.parametrize("language", sorted({sdk.split("-")[0] for sdk in sdks}))
        return
    if metafunc.definition.get_closest_marker("also_fake"):
        metafunc.parametrize("is_fake", [False, True], ids=["broker", "fake"])
    exempt = [sdk for mark in metafunc.definition.iter_markers("except_sdk") for sdk in mark.args]
    cases = []
    for sdk in (it for it in sdks if it not in exempt):
        costly = [it for it in (*metafunc.fixturenames, sdk) if it in STARTED_ONCE]
        marks = [pytest.mark.xdist_group(costly[0])] if costly else []
        cases += [pytest.param(sdk, it, marks=marks, id=f"{sdk}-{it}") for it in transports(metafunc, sdk)]
    metafunc.parametrize(("sdk", "transport"), cases)


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    # pytest turns a scenario without a selected combination into a skipped test.
    items[:] = [item for item in items if not item.name.endswith("[NOTSET]")]


def transports(metafunc: pytest.Metafunc, sdk: str) -> list[str]:
    is_fila = metafunc.definition.path.name.startswith("test_fila")
    names = list(FILA_LISTENERS if is_fila else FIRE_LISTENERS)
    if sdk in WEBSOCKET_ONLY:
        names = [name for name in names if name.startswith("ws")]
    # Named jobs connect through the HTTP port.
    if metafunc.definition.get_closest_marker("tcp_only") or "open_jobs" in metafunc.fixturenames:
        return [name for name in names if name == "tcp"]
    is_full = metafunc.config.getoption("full")
    if metafunc.definition.get_closest_marker("tls_options"):
        secure = ("tls", "wss") if is_full else ("tls",)
        return [name for name in names if name in secure and sdk not in WEBSOCKET_ONLY]
    is_smoke = metafunc.definition.get_closest_marker("smoke") is not None
    is_cluster = "cluster" in metafunc.fixturenames
    if is_full or (is_smoke and not is_cluster):
        return names
    return [name for name in names if name == "tcp" and (is_smoke or not is_cluster)]


@pytest.fixture(scope="session")
def certificates(tmp_path_factory: pytest.TempPathFactory) -> Certificates:
    return Certificates(tmp_path_factory.mktemp("certificates"))


def running(broker: Broker) -> Iterator[Broker]:
    try:
        broker.wait_until_listening()
        yield broker
    finally:
        broker.remove()


@pytest.fixture(scope="session")
def broker(tmp_path_factory: pytest.TempPathFactory, certificates: Certificates) -> Iterator[Broker]:
    """Scenarios of one process run in turn, so any of them may restart this broker."""
    directory = tmp_path_factory.mktemp("broker")
    yield from running(Broker(directory, [*scenario_flags(certificates), *broker_flags(directory)]))


@pytest.fixture
def new_broker(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Broker]:
    """An empty broker with default settings."""
    yield from running(Broker(tmp_path_factory.mktemp("new"), []))


@pytest.fixture(scope="session")
def mutual_tls_broker(
    tmp_path_factory: pytest.TempPathFactory, certificates: Certificates
) -> Iterator[Broker]:
    flags = [*scenario_flags(certificates), f"--tls-client-ca={certificates.ca}"]
    yield from running(Broker(tmp_path_factory.mktemp("mutual-tls"), flags))


@pytest.fixture(scope="session")
def small_body_broker(
    tmp_path_factory: pytest.TempPathFactory, certificates: Certificates
) -> Iterator[Broker]:
    """A broker with the lowest limit on a request."""
    flags = [it for it in scenario_flags(certificates) if "max-frame" not in it]
    yield from running(Broker(tmp_path_factory.mktemp("small-body"), [*flags, "--limits-max-body=64KiB"]))


@pytest.fixture(scope="session")
def broker_without_upgrades(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Broker]:
    yield from running(Broker(tmp_path_factory.mktemp("no-upgrades"), ["--no-http-upgrades"]))


def formed(cluster: Cluster) -> Iterator[Cluster]:
    try:
        cluster.form()
        yield cluster
    finally:
        cluster.remove()


@pytest.fixture(scope="session")
def shared_cluster(tmp_path_factory: pytest.TempPathFactory, certificates: Certificates) -> Iterator[Cluster]:
    yield from formed(Cluster(tmp_path_factory.mktemp("cluster"), scenario_flags(certificates)))


@pytest.fixture(scope="session")
def proxied_cluster(
    tmp_path_factory: pytest.TempPathFactory, certificates: Certificates
) -> Iterator[Cluster]:
    directory = tmp_path_factory.mktemp("proxied-cluster")
    yield from formed(Cluster(directory, scenario_flags(certificates), is_proxied=True))


@pytest.fixture
def cluster(shared_cluster: Cluster) -> Cluster:
    shared_cluster.repair()
    return shared_cluster


@pytest.fixture(scope="session")
def drivers() -> Iterator[dict[str, Driver]]:
    started: dict[str, Driver] = {}
    yield started
    statuses = {sdk: driver.stop() for sdk, driver in started.items()}
    assert set(statuses.values()) <= {0}, f"a driver did not exit cleanly (None: it hung): {statuses}"


@pytest.fixture
def connect(
    drivers: dict[str, Driver], sdk: str, transport: str, certificates: Certificates
) -> Iterator[Connector]:
    if sdk not in drivers or drivers[sdk].process.poll() is not None:
        drivers[sdk] = Driver(sdk, certificates)
    connector = Connector(drivers[sdk], transport, certificates)
    yield connector
    connector.close()


@pytest.fixture
def name() -> str:
    """A name that no other scenario uses, for a queue or as a prefix."""
    return f"t{uuid.uuid4().hex[:12]}"


@pytest.fixture
def fire(connect: Connector, broker: Broker) -> Fire:
    return connect.fire(broker)


@pytest.fixture
def fila(connect: Connector, broker: Broker) -> Fila:
    return connect.fila(broker)


@pytest.fixture
def manage(connect: Connector, broker: Broker) -> Management:
    return connect.management(broker)


@pytest.fixture
def is_fake() -> bool:
    """The marker `also_fake` overrides this."""
    return False


@pytest.fixture
def open_jobs(
    connect: Connector, drivers: dict[str, Driver], certificates: Certificates, is_fake: bool
) -> Iterator[Callable[..., Jobs]]:
    opened: list[Jobs] = []

    def open_one(url: str, sdk: str = connect.driver.sdk, **options: Any) -> Jobs:
        if sdk not in drivers or drivers[sdk].process.poll() is not None:
            drivers[sdk] = Driver(sdk, certificates)
        opened.append((FakeJobs if is_fake else Jobs)(drivers[sdk], url, **options))
        return opened[-1]

    yield open_one
    for reply in [it.close() for it in opened]:
        reply.outcome()
    for it in opened:
        it.driver.events.clear()
        it.driver.log.clear()


@pytest.fixture
def jobs(open_jobs: Callable[..., Jobs], broker: Broker) -> Jobs:
    return open_jobs(url_of(broker))


@pytest.fixture
def other_language(request: pytest.FixtureRequest, sdk: str) -> str:
    """The preceding one of the selected drivers that have named jobs."""
    selected = [it for it in request.config.getoption("sdk") or COMMANDS if it not in WEBSOCKET_ONLY]
    return selected[selected.index(sdk) - 1]


@pytest.fixture
def source(connect: Connector) -> Iterator[TokenSource]:
    source = TokenSource(connect.driver)
    yield source
    source.fails("the scenario has ended")  # A thread may still hang in the callback.
    assert HEADER not in "".join(connect.driver.log), "the SDK has logged a token"


@pytest.fixture
def fire_proxy(connect: Connector, broker: Broker) -> Proxy:
    return connect.proxy(broker, FIRE_LISTENERS)


@pytest.fixture
def fila_proxy(connect: Connector, broker: Broker) -> Proxy:
    return connect.proxy(broker, FILA_LISTENERS)


@pytest.fixture
def http_proxy(connect: Connector, broker: Broker) -> Proxy:
    return connect.proxy(broker, {"tcp": "http"})


@pytest.fixture
def fire_peer(connect: Connector, certificates: Certificates) -> Iterator[FirePeer]:
    tls = certificates.server_context() if connect.transport in ("tls", "wss") else None
    with FirePeer(connect.transport.startswith("ws"), tls) as peer:
        yield peer


@pytest.fixture
def fila_peer(connect: Connector, certificates: Certificates) -> Iterator[FilaPeer]:
    with FilaPeer(certificates.server_context() if connect.transport == "tls" else None) as peer:
        yield peer
