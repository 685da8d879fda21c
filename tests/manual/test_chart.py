"""Renders the Helm chart, and starts a cluster from the result."""

import json
import random
import shutil
import ssl
import subprocess
from collections.abc import Callable
from typing import Any

import pika
import pytest
import trustme
import yaml

from broker import ADMIN_KEY, ROOT
from checks import until
from machine import Machine
from pages import runs
from pod import Objects, Pod, Secrets

pytestmark = pytest.mark.skipif(not shutil.which("helm"), reason="needs helm")

AUTHORITY, CLIENT_AUTHORITY = trustme.CA(), trustme.CA()
PLAIN_PORTS = {"fila": 5555, "amqp": 5672, "firemq": 5673, "amaquet": 7272, "http": 15672}


def helm(values: str) -> subprocess.CompletedProcess[str]:
    command = ["helm", "template", "tanda", ROOT / "packaging/helm/tanda", "--namespace=default"]
    command += ["--set=image.repository=tanda", "--values=-"]
    return subprocess.run(command, input=values, capture_output=True, text=True, check=False)


def render(values: str) -> Objects:
    rendered = helm(values)
    assert rendered.returncode == 0, rendered.stderr
    return {(it["kind"], it["metadata"]["name"]): it for it in yaml.safe_load_all(rendered.stdout)}


def service_ports(objects: Objects, name: str = "tanda") -> dict[str, int]:
    return {it["name"]: it["port"] for it in objects["Service", name]["spec"]["ports"]}


def text(pem: trustme.Blob) -> str:
    return pem.bytes().decode()


def secrets_for(hosts: list[str]) -> Secrets:
    server = AUTHORITY.issue_cert(*hosts)
    queue = {"name": "jobs", "vhost": "/", "durable": True}
    return {
        "tanda": {"cluster-secret": "s" * 64, "username": "admin", "password": "change-me"},
        "tanda-tls": {
            "tls.crt": text(server.cert_chain_pems[0]),
            "tls.key": text(server.private_key_pem),
        },
        "tanda-clients": {"ca.crt": text(CLIENT_AUTHORITY.cert_pem)},
        "tanda-definitions": {"definitions.json": json.dumps({"queues": [queue]})},
        "tanda-keys": {"bootstrap": ADMIN_KEY},
    }


def publish(host: str, port: int, tls: ssl.SSLContext) -> None:
    login, options = pika.PlainCredentials("admin", "change-me"), pika.SSLOptions(tls, host)
    address = pika.ConnectionParameters(host, port, "/", login, ssl_options=options)
    with pika.BlockingConnection(address) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.basic_publish("", "jobs", host, mandatory=True)


@runs("operations/deployment.md", values="clientCaSecretName")
def test_three_pods_serve_only_tls(new_machine: Callable[[], Machine], values: str) -> None:
    objects = render(values)
    network = f"127.{random.randrange(1, 255)}.{random.randrange(256)}"
    hosts = [f"{network}.{it + 1}" for it in range(3)]
    secrets = secrets_for(hosts)
    first, *others = pods = [Pod(new_machine(), objects, secrets, hosts, it) for it in range(3)]
    container = first.container

    first.start()
    until(lambda: first.passes(container["startupProbe"]), "the first pod has started")
    assert first.passes(container["livenessProbe"])
    assert not first.passes(container["readinessProbe"])
    for pod in others:
        pod.start()
    ports = service_ports(objects) | service_ports(objects, "tanda-nodes")
    assert {it["name"]: it["containerPort"] for it in container["ports"]} == ports
    for pod in pods:
        until(lambda pod=pod: pod.passes(container["readinessProbe"]), f"{pod.name} is ready")
        public = {name: f"{pod.host}:{port}" for name, port in ports.items()}
        assert until(pod.listeners, "it lists its listeners") == public | {"http": pod.local_http}

    client, issued = new_machine(), CLIENT_AUTHORITY.issue_cert("client")
    AUTHORITY.cert_pem.write_to_path(client.path("ca.pem"))
    issued.private_key_and_cert_chain_pem.write_to_path(client.path("client.pem"))
    tls = ssl.create_default_context(cafile=client.path("ca.pem"))
    with pytest.raises((OSError, pika.exceptions.AMQPConnectionError)):
        publish(first.host, ports["amqp-tls"], tls)
    issued.configure_cert(tls)
    # Two of the nodes redirect the consumer to the queue's leader.
    for host in hosts:
        publish(host, ports["amqp-tls"], tls)
        address = f"{host}:{ports['fila-tls']}"
        client.addresses[address] = address
        flags = f"--addr {address} --api-key {ADMIN_KEY} --ca ca.pem"
        assert client.receive("jobs", f"{flags} --cert client.pem --key client.pem") == host


@pytest.mark.parametrize("tls", ["null", "{}", "{secretName: tanda-tls}"])
def test_plain_ports_and_http_probes_stay_unless_tls_only_is_set(tls: str) -> None:
    objects = render(f"tls: {tls}")
    ports = service_ports(objects)
    assert {name: ports.pop(name) for name in PLAIN_PORTS} == PLAIN_PORTS
    assert set(ports) == {f"{it}-tls" for it in PLAIN_PORTS if "secretName" in tls}
    (container,) = objects["StatefulSet", "tanda"]["spec"]["template"]["spec"]["containers"]
    for probe, path in [
        ("startup", "/healthz"),
        ("liveness", "/healthz"),
        ("readiness", "/readyz"),
    ]:
        assert container[f"{probe}Probe"]["httpGet"] == {"path": path, "port": "http"}


@pytest.mark.parametrize("service", ["", "service: {httpAppProtocol: null}"])
def test_a_service_mesh_takes_the_http_ports_for_tcp(service: str) -> None:
    ports = render("tls: {secretName: tanda-tls}\n" + service)["Service", "tanda"]["spec"]["ports"]
    protocols = {it["name"]: it.get("appProtocol") for it in ports}
    assert protocols["http"] == protocols["http-tls"] == "tcp"


@pytest.mark.parametrize("protocol", ["", "kubernetes.io/ws"])
def test_a_gateway_gets_the_http_ports_with_another_protocol_or_none(protocol: str) -> None:
    values = {"tls": {"secretName": "tanda-tls"}, "service": {"httpAppProtocol": protocol}}
    ports = render(json.dumps(values))["Service", "tanda"]["spec"]["ports"]
    protocols = {it["name"]: it["appProtocol"] for it in ports if "appProtocol" in it}
    assert protocols == ({"http": protocol, "http-tls": protocol} if protocol else {})


def test_further_variables_and_volumes_reach_the_pod() -> None:
    source = {"secretKeyRef": {"name": "keys", "key": "bootstrap"}}
    volume, mount = {"name": "ca", "configMap": {"name": "ca"}}, {"name": "ca", "mountPath": "/ca"}
    values = {
        "env": {"A": source, "B": True},
        "extraVolumes": [volume],
        "extraVolumeMounts": [mount],
    }
    pod = render(json.dumps(values))["StatefulSet", "tanda"]["spec"]["template"]["spec"]
    (container,) = pod["containers"]
    assert container["env"][-2:] == [
        {"name": "A", "valueFrom": source},
        {"name": "B", "value": "true"},
    ]
    assert (pod["volumes"][-1], container["volumeMounts"][-1]) == (volume, mount)


@pytest.mark.parametrize(
    ("service", "expected"),
    [
        ("{}", {"ipFamilyPolicy": "PreferDualStack"}),
        ("{type: LoadBalancer}", {"ipFamilyPolicy": "SingleStack"}),
        (
            "{type: NodePort, ipFamilies: [IPv6, IPv4]}",
            {"ipFamilyPolicy": "PreferDualStack", "ipFamilies": ["IPv6", "IPv4"]},
        ),
        (
            "{ipFamilyPolicy: SingleStack, ipFamilies: [IPv6]}",
            {"ipFamilyPolicy": "SingleStack", "ipFamilies": ["IPv6"]},
        ),
    ],
)
def test_the_service_needs_no_particular_ip_family(service: str, expected: Any) -> None:
    spec = render(f"service: {service}")["Service", "tanda"]["spec"]
    assert {name: it for name, it in spec.items() if name.startswith("ipFamil")} == expected


@pytest.mark.parametrize(
    ("values", "error"),
    [
        ("tls: {only: true}", "tls.secretName"),
        ("tls: {clientCaSecretName: a}", "tls.secretName"),
        ("tls: {enabled: true}", "enabled"),
        ("definitions: {file: a}", "file"),
        ("secretFiles: [../a]", "secretFiles"),
        ("extraVolumeMounts: [{name: a}]", "mountPath"),
        ("env: {A: {secretRef: {name: a}}}", "secretRef"),
    ],
)
def test_values_that_cannot_be_honoured_are_refused(values: str, error: str) -> None:
    rendered = helm(values)
    assert rendered.returncode != 0
    assert error in rendered.stderr
