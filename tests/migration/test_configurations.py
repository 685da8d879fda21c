"""With the same files and variables, the image admits no client that RabbitMQ 4.2 refuses.

Each broker runs in its own network namespace, on the ports that the configuration gives it.
"""

import json
import os
import shlex
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

import pytest
import trustme

from broker import ENVIRONMENT
from container import NETWORK, REMOTE, Container, Service, build
from probe import AMQP, FURTHER, HTTP
from servers import ALL, RABBITMQ, until

LOCAL = "127.0.0.1"
APP = {"RABBITMQ_DEFAULT_USER": "app", "RABBITMQ_DEFAULT_PASS": "pw"}
ADMIN = {"RABBITMQ_DEFAULT_USER": "admin", "RABBITMQ_DEFAULT_PASS": "admin"}
ARGS = "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS"
# DIR stands for the directory of a test's files.
PEMS = "{0}.cacertfile = DIR/ca.pem\n{0}.certfile = DIR/own.pem\n{0}.keyfile = DIR/own.pem\n"
TLS = PEMS.format("ssl_options")
AMQPS = f"{TLS}listeners.ssl.default = 5671\n"
VERIFY = f"{AMQPS}ssl_options.verify = verify_peer\n"
HTTPS = PEMS.format("management.ssl")
COMMON_NAME = "ssl_cert_login_from = common_name\n"
DEFINITIONS = {
    "vhosts": [{"name": "/"}],
    "users": [{"name": "app", "password": "pw", "tags": ["administrator"]}],
    "permissions": [{"user": "app", "vhost": "/"} | ALL],
}


class Access(NamedTuple):
    host: str
    port: int
    action: str = "app:pw"
    presented: str = ""


@dataclass
class Configuration:
    # Both brokers must admit this, or the comparison would pass with a broker that admits nobody.
    admits: Access
    conf: str = ""
    env: dict[str, str] = field(default_factory=lambda: APP)
    env_file: str = ""
    plugins: str = "[rabbitmq_management, rabbitmq_auth_mechanism_ssl]."


CONFIGURATIONS = {
    "nothing": Configuration(Access(LOCAL, 5672, "guest:guest"), env={}),
    "remote guest": Configuration(
        Access(REMOTE, 5672, "guest:guest"), "loopback_users.guest = false", {}
    ),
    "local management": Configuration(Access(REMOTE, 5671), f"{AMQPS}management.tcp.ip = {LOCAL}"),
    "local AMQP": Configuration(
        Access(REMOTE, 15671), f"{HTTPS}listeners.tcp.1 = {LOCAL}:5672\nmanagement.ssl.port = 15671"
    ),
    "HTTPS without a port": Configuration(Access(REMOTE, 15671), HTTPS),
    "unused certificate": Configuration(Access(REMOTE, 8080), f"{TLS}management.tcp.port = 8080"),
    "verified clients": Configuration(
        Access(REMOTE, 5671, presented="certificate"), f"{VERIFY}{COMMON_NAME}listeners.tcp = none"
    ),
    "optional certificates": Configuration(
        Access(REMOTE, 5671), f"{VERIFY}ssl_options.fail_if_no_peer_cert = false"
    ),
    "login by certificate": Configuration(
        Access(REMOTE, 5671, "EXTERNAL", "certificate"),
        f"{VERIFY}{COMMON_NAME}auth_mechanisms.1 = PLAIN\nauth_mechanisms.2 = EXTERNAL",
    ),
    "definitions": Configuration(Access(REMOTE, 5672), "load_definitions = DIR/users.json", ADMIN),
    "definitions in arguments": Configuration(
        Access(REMOTE, 15672), env={ARGS: '-rabbitmq_management load_definitions "DIR/users.json"'}
    ),
    "address and port": Configuration(
        Access(LOCAL, 5690),
        env=APP | {"RABBITMQ_NODE_IP_ADDRESS": LOCAL, "RABBITMQ_NODE_PORT": "5690"},
    ),
    "the file wins": Configuration(
        Access(LOCAL, 5672), f"listeners.tcp.1 = {LOCAL}:5672", APP | {"RABBITMQ_NODE_PORT": "5690"}
    ),
    "the port of FireMQ": Configuration(Access(REMOTE, 5673), "listeners.tcp.default = 5673"),
    "env file": Configuration(
        Access(LOCAL, 5672),
        env={},
        env_file=f"NODE_IP_ADDRESS={LOCAL}\nDEFAULT_USER=app\nDEFAULT_PASS=pw\n",
    ),
    "no management plugin": Configuration(Access(REMOTE, 5672), plugins="[]."),
}


@pytest.fixture(scope="module")
def image(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("image")
    env = rabbitmq_environment(tmp_path_factory.mktemp("home"))
    version = subprocess.check_output(["rabbitmqctl", "version"], env=env, text=True)
    if not version.startswith("4.2."):
        pytest.skip("the image follows RabbitMQ 4.2")
    if os.geteuid() != 0:
        pytest.skip("network namespaces need root")
    return build(directory)


def write(directory: Path, configuration: Configuration) -> dict[str, str]:
    """Creates the files, and returns the variables."""
    authority = trustme.CA()
    own, client = authority.issue_cert("broker"), authority.issue_cert("app", common_name="app")
    files = {
        "ca.pem": authority.cert_pem.bytes().decode(),
        "own.pem": own.private_key_and_cert_chain_pem.bytes().decode(),
        "client.pem": client.private_key_and_cert_chain_pem.bytes().decode(),
        "users.json": json.dumps(DEFINITIONS),
        "rabbitmq.conf": configuration.conf.replace("DIR/", f"{directory}/") + "\n",
        "rabbitmq-env.conf": configuration.env_file,
        "enabled_plugins": configuration.plugins,
    }
    directory.mkdir()
    for name, text in files.items():
        (directory / name).write_text(text)
    subprocess.run(["chmod", "-R", "a+rX", directory], check=True)
    return {name: it.replace("DIR/", f"{directory}/") for name, it in configuration.env.items()} | {
        "RABBITMQ_CONFIG_FILE": f"{directory}/rabbitmq.conf",
        "RABBITMQ_CONF_ENV_FILE": f"{directory}/rabbitmq-env.conf",
        "RABBITMQ_ENABLED_PLUGINS_FILE": f"{directory}/enabled_plugins",
    }


def rabbitmq_environment(home: Path) -> dict[str, str]:
    return ENVIRONMENT | {
        "PATH": f"{RABBITMQ}:{os.environ['PATH']}",
        "HOME": str(home),
        "RUNNING_UNDER_SYSTEMD": "true",
        "RABBITMQ_NODENAME": "reference@localhost",
        "RABBITMQ_MNESIA_BASE": str(home / "data"),
        "RABBITMQ_LOG_BASE": str(home),
    }


@contextmanager
def rabbitmq(home: Path, variables: dict[str, str]) -> Iterator[int]:
    """Yields a process in the namespace. Its end also ends Erlang's port mapper."""
    log = home / "output"
    script = f"{shlex.join([sys.executable, '-c', NETWORK])}\nrabbitmq-server & wait"
    command = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child", "sh", "-ec", script]
    env = rabbitmq_environment(home) | variables
    with log.open("w") as out, subprocess.Popen(command, env=env, stdout=out, stderr=out) as it:
        try:
            until(lambda: "completed with" in log.read_text() or it.poll() is not None, "it runs")
            assert it.poll() is None, log.read_text()
            yield it.pid
        finally:
            it.kill()


def probe(pid: int, directory: Path) -> set[Access]:
    script = Path(__file__).with_name("probe.py")
    command = ["nsenter", f"--target={pid}", "--net", sys.executable, script, directory]
    return {Access(*it) for it in json.loads(subprocess.check_output(command))}


def is_documented(access: Access, reference: set[Access]) -> bool:
    """Whether the manual names this access, which RabbitMQ lacks."""
    amqp = {it for it in reference if (it.host, it.action) == (access.host, "amqp")}
    has_plain = any(not AMQP[it.port] for it in amqp)
    has_tls = any(AMQP[it.port] and it.presented == access.presented for it in amqp)
    if access.action == "upgrade":
        return has_plain or (HTTP[access.port] and has_tls)
    # The further protocols follow AMQP's address and TLS rules.
    if access.action == "connect" and access.port in FURTHER | {5673: False}:
        return has_tls if FURTHER.get(access.port) else has_plain
    # Health checks need HTTP on loopback, where only the logins of AMQP work.
    logins = {"connect"} | {it.action for it in reference if it.host == LOCAL and it.port in AMQP}
    return (access.host, access.port) == (LOCAL, 15672) and access.action in logins


@pytest.mark.parametrize("configuration", CONFIGURATIONS.values(), ids=CONFIGURATIONS)
def test_the_image_admits_no_more_than_rabbitmq(
    image: Path, tmp_path: Path, configuration: Configuration
) -> None:
    directory = tmp_path / "files"
    variables = write(directory, configuration)
    with rabbitmq(tmp_path, variables) as pid:
        reference = probe(pid, directory)
    assert configuration.admits in reference
    service = Service({str(directory): directory}, variables)
    with closing(Container(image, tmp_path, service)) as container:
        assert container.wait(), container.log()
        admitted = probe(container.holder.pid, directory)
    assert configuration.admits in admitted
    assert sorted(it for it in admitted - reference if not is_documented(it, reference)) == []
