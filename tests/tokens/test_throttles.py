"""Who may name a throttle, by default and with `throttles.require_permission`."""

import subprocess
from collections.abc import Callable, Iterator
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import pytest
import requests
from tanda import ServerError, fila

from broker import ADMIN_KEY, AUTHENTICATION, BINARY, ENVIRONMENT, Broker
from checks import unique, until
from client import TIMEOUT_S
from conftest import running
from connections import FORBIDDEN, Amqp, Refused, translated
from fire import Fire
from signing import token


class Login(NamedTuple):
    broker: Broker
    user: str
    secret: str

    def url(self, scheme: str, listener: str) -> str:
        return f"{scheme}://{self.user}:{self.secret}@127.0.0.1:{self.broker.ports[listener]}/"

    def http(self, method: str, path: str, body: Any) -> None:
        url = f"{self.url('http', 'http')}api/{path}"
        response = requests.request(method, url, json=body, timeout=TIMEOUT_S)
        if not response.ok:
            raise Refused(f"{response.status_code} {response.text}")


@pytest.fixture(scope="module")
def restricted(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Broker]:
    flags = [AUTHENTICATION, "--throttles-require-permission"]
    with running(tmp_path_factory.mktemp("broker"), *flags) as broker:
        yield broker


def log_in(broker: Broker, kind: str) -> Login:
    """The login may read and write everything, but configure only names that start with `own`."""
    if kind == "key":
        grants = ["consume:*", "produce:*", "admin:own*"]
        return Login(broker, "", broker.create_api_key(*grants)["key"])
    if kind == "token":
        return Login(broker, "", token("read:*/* write:*/* configure:*/own* tag:policymaker"))
    administrator, user = Login(broker, "", ADMIN_KEY), unique()
    administrator.http("PUT", f"users/{user}", {"password": "secret", "tags": "policymaker"})
    permissions = {"configure": "^own", "write": ".*", "read": ".*"}
    administrator.http("PUT", f"permissions/%2F/{user}", permissions)
    return Login(broker, user, "secret")


def throttles(name: str) -> list[dict[str, Any]]:
    """The name in question is not the first."""
    return [{"name": it, "max_deliveries": 1000, "window_ms": 1000} for it in ("own-first", name)]


@translated()
def over_amqp(login: Login, queue: str, name: str, *, consumes: bool) -> None:
    client, arguments = (
        Amqp(login.broker, login.secret, login.user),
        {"x-throttles": throttles(name)},
    )
    with closing(client.connection):
        if consumes:
            client.channel.basic_consume(queue, lambda *_: None, arguments=arguments)
        else:
            client.channel.queue_declare(f"{queue}-new", durable=True, arguments=arguments)


@translated()
def over_firemq(login: Login, queue: str, name: str, *, consumes: bool) -> None:
    client, arguments = Fire(login.url("fire", "firemq")), {"x-throttles": throttles(name)}
    try:
        if consumes:
            client.subscribe(1, queue, 1, args=arguments)
        else:
            client.queue(f"{queue}-new", **arguments)
    finally:
        client.abort()


def over_fila(login: Login, queue: str, name: str) -> None:
    declared = [fila.Throttle(it["name"], [fila.Limit(1000, 1)]) for it in throttles(name)]
    with fila.Client(f"127.0.0.1:{login.broker.ports['fila']}", api_key=login.secret) as client:
        try:
            client.consumer.subscribe(queue, throttles=declared)
        except ServerError as error:
            raise Refused(repr(error)) from error


def over_upgraded_fila(login: Login, queue: str, name: str) -> None:
    login.broker.tanda("send", queue, "x", f"--addr=127.0.0.1:{login.broker.ports['fila']}")
    command = [BINARY, "consume", queue, "--ack", "--count=1", f"--url={login.url('http', 'http')}"]
    command += [f"--throttle={it['name']}=1000/1s" for it in throttles(name)]
    ran = subprocess.run(
        command, env=ENVIRONMENT, capture_output=True, text=True, timeout=TIMEOUT_S, check=False
    )
    if ran.returncode:
        raise Refused(ran.stderr)


def over_http(request: str, login: Login, queue: str, name: str) -> None:
    method, path = request.format(queue).split()
    body: Any = {"throttles": throttles(name)}
    if "policies" in path:
        body = {"pattern": f"^{queue}$", "definition": body}
    elif path.startswith("queues"):
        body = {"durable": True, "arguments": {"x-throttles": throttles(name)}}
    login.http(method, path, body)


PATHS: dict[str, Callable[[Login, str, str], None]] = {
    "amqp queue": partial(over_amqp, consumes=False),
    "amqp consumer": partial(over_amqp, consumes=True),
    "firemq queue": partial(over_firemq, consumes=False),
    "firemq consumer": partial(over_firemq, consumes=True),
    "fila": over_fila,
    "fila upgraded": over_upgraded_fila,
} | {
    request: partial(over_http, request)
    for request in [
        "PUT queues/%2F/{}-new",
        "POST tanda/queues/{}-new/settings",
        "PATCH tanda/queues/{}/settings",
        "POST tanda/queues/{}/settings/dry-run",
        "PUT policies/%2F/{}",
        "POST tanda/vhosts/%2F/policies/{}/dry-run/set",
    ]
}
# Fila's listener has no users, and a key that may set policies has `admin` on every name.
CASES = [
    (kind, path)
    for kind in ("user", "key", "token")
    for path in PATHS
    if (kind, path) != ("user", "fila") and not (kind == "key" and "policies" in path)
]


def own_queue(broker: Broker) -> str:
    name = f"own-{unique()}"
    broker.api("POST", f"queues/{name}/settings", {})
    return name


@pytest.mark.parametrize(("kind", "path"), CASES)
def test_a_throttle_needs_configure_on_its_name(restricted: Broker, kind: str, path: str) -> None:
    login, queue, name = log_in(restricted, kind), own_queue(restricted), f"api-{unique()}"
    with pytest.raises(Refused, match=f"({FORBIDDEN}).*throttle .{{1,3}}{name}"):
        PATHS[path](login, queue, name)
    PATHS[path](login, queue, f"own-{name}")


def test_fila_audits_the_denial(restricted: Broker) -> None:
    login, queue = log_in(restricted, "key"), own_queue(restricted)

    def is_logged() -> bool:
        """The broker logs only ten denials a second, so it may omit the first ones."""
        with pytest.raises(Refused):
            over_fila(login, queue, "api")
        log = (restricted.directory / "log").read_text()
        return 'object="throttle api" outcome="forbidden"' in log

    until(is_logged, "the denial is logged")


def test_by_default_a_login_with_grants_on_all_queues_uses_any_name(broker: Broker) -> None:
    login = log_in(broker, "token")
    for use in PATHS.values():
        use(login, own_queue(broker), "api")


def confined(broker: Broker, kind: str, configure: str) -> Login:
    """The login may read the queues that start with `own`, and configure one name."""
    if kind == "key":
        return Login(broker, "", broker.create_api_key("consume:own*", f"admin:{configure}")["key"])
    if kind == "token":
        return Login(broker, "", token(f"read:*/own* configure:*/{configure} tag:policymaker"))
    administrator, user = Login(broker, "", ADMIN_KEY), unique()
    administrator.http("PUT", f"users/{user}", {"password": "secret", "tags": "policymaker"})
    permissions = {"configure": f"^{configure}$", "write": "", "read": "^own"}
    administrator.http("PUT", f"permissions/%2F/{user}", permissions)
    return Login(broker, user, "secret")


def throttled_queue(broker: Broker, prefix: str, throttle: str) -> str:
    name = f"{prefix}-{unique()}"
    broker.api("POST", f"queues/{name}/settings", {"throttles": throttles(throttle)[1:]})
    return name


CONSUMERS = [it for it in CASES if "consumer" in it[1] or "fila" in it[1]]


@pytest.mark.parametrize(("kind", "path"), CONSUMERS)
def test_a_consumer_limits_only_queues_with_a_grant(broker: Broker, kind: str, path: str) -> None:
    name, queue = f"api-{unique()}", own_queue(broker)
    throttled_queue(broker, "own", name)
    login = confined(broker, kind, "nothing")
    PATHS[path](login, queue, name)
    foreign = throttled_queue(broker, "foreign", name)
    with pytest.raises(Refused, match=f"throttle .{{1,4}}{name}.*no grant") as refusal:
        PATHS[path](login, queue, name)
    assert foreign not in str(refusal.value)
    PATHS[path](confined(broker, kind, name), queue, name)


def test_a_grant_does_not_cover_a_namesake_in_another_virtual_host(tmp_path: Path) -> None:
    with running(tmp_path, AUTHENTICATION, "--throttles-broker-wide") as broker:
        login, queue = confined(broker, "key", "nothing"), own_queue(broker)
        administrator = Login(broker, "", ADMIN_KEY)
        administrator.http("PUT", "vhosts/other", {})
        body = {"durable": True, "arguments": {"x-throttles": throttles("api")[1:]}}
        administrator.http("PUT", f"queues/other/{queue}", body)
        with pytest.raises(Refused, match="no grant"):
            over_fila(login, queue, "api")


def test_an_override_needs_configure_on_every_queue(broker: Broker) -> None:
    name = f"api-{unique()}"
    login = confined(broker, "user", throttled_queue(broker, "own", name))
    limits = [{"max_deliveries": 1, "window_ms": 1000}]
    override = partial(login.http, "PUT", f"tanda/throttles/{name}/limits")
    override({"bucket": [], "limits": limits})
    throttled_queue(broker, "own", name)
    for changed in (limits, []):
        with pytest.raises(Refused, match=r"403.*every queue"):
            override({"bucket": [], "limits": changed})


def test_a_queue_keeps_a_throttle_that_its_user_may_not_name(restricted: Broker) -> None:
    login, queue = log_in(restricted, "user"), own_queue(restricted)
    restricted.api("PATCH", f"queues/{queue}/settings", {"throttles": throttles("api")})
    login.http("PATCH", f"tanda/queues/{queue}/settings", {"max-length": 9})
    over_amqp(login, queue, "own", consumes=True)


@pytest.mark.parametrize("path", ["definitions", "definitions/%2F", "operator-policies/%2F/p"])
def test_only_an_administrator_uses_the_other_paths(restricted: Broker, path: str) -> None:
    policy = {
        "name": "p",
        "vhost": "/",
        "pattern": "^$",
        "definition": {"throttles": throttles("a")},
    }
    method, body = ("PUT", policy) if "policies" in path else ("POST", {"policies": [policy]})
    with pytest.raises(Refused, match="403"):
        log_in(restricted, "user").http(method, path, body)
