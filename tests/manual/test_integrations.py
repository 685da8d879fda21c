"""The samples for Prometheus, nginx and HAProxy."""

import re
import shutil
from contextlib import closing
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from socketserver import TCPServer

import pika
import pytest

from broker import ROOT
from checks import until
from machine import Machine
from network import RESOLV_CONF, private_network, serving
from pages import PAGES, find, runs

NAMED_JOB = """
import tanda

jobs = tanda.Jobs()

@jobs.define("greet")
def greet(job: tanda.Job, name: str) -> None:
    print("hello", name, flush=True)

greet.send(name="Ada")
jobs.run()
"""


@runs("operations/monitoring.md", sample="scrape_configs")
def test_prometheus_scrapes_the_broker(machine: Machine, sample: str) -> None:
    machine.serve_with_administrator()
    machine.write("etc/prometheus/tanda-password", "secret\n")
    machine.run("echo secret | tanda user create prometheus --tag monitoring")
    machine.run("tanda queue create jobs")
    machine.addresses["tanda:15672"] = machine.listeners["http"]
    machine.write("prometheus.yml", sample + "global: {scrape_interval: 1s}")
    options = (
        "--config.file=prometheus.yml --storage.tsdb.path=series --web.listen-address=web:9090"
    )
    machine.listen(f"prometheus {options}", machine.reserve("web:9090"))
    query = "sleep 0.2; curl http://web:9090/api/v1/label/queue/values"
    until(lambda: '"jobs"' in machine.run(query), "Prometheus has the queue's metrics")


def start_nginx(machine: Machine, section: str, port: int) -> None:
    # tests/install-tools.sh puts the module beside an nginx that needs it.
    program = shutil.which("nginx", path=machine.environment["PATH"])
    assert program, "nginx is missing: run `make clients`"
    module = Path(program).with_name("ngx_stream_module.so")
    machine.link("stream.so", module)
    load = "load_module stream.so;" if module.exists() else ""
    main = "daemon off; master_process off; pid nginx.pid; error_log stderr; events {}"
    machine.write("nginx.conf", f"{load} {main} {section}")
    machine.listen('nginx -p "$PWD" -c nginx.conf -e stderr', port)


@runs("reference/http-api.md", sample="proxy_set_header")
def test_nginx_passes_an_upgrade_on(machine: Machine, sample: str) -> None:
    machine.serve()
    machine.run("tanda queue create jobs")
    port = machine.reserve("proxy:80")
    modules = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
    files = "access_log off;" + "".join(f"{it}_temp_path {it};" for it in modules)
    location = f"location / {{ proxy_pass http://127.0.0.1:15672; {sample} }}"
    start_nginx(machine, f"http {{ {files} server {{ listen proxy:80; {location} }} }}", port)
    machine.run("export TANDA_URL=http://proxy:80; tanda send jobs hello")
    assert machine.receive("jobs") == "hello"


def test_a_load_balancer_carries_a_named_job_with_two_nodes_down(machine: Machine) -> None:
    sample = (ROOT / "packaging/haproxy.cfg").read_text()
    machine.serve_with_administrator()
    port = machine.reserve("0.0.0.0:15672")
    machine.reserve("node1:15672")
    machine.reserve("node2:15672")
    machine.addresses["node3:15672"] = machine.listeners["http"]
    # The path of the health check is not a file.
    config = machine.translate(sample).replace(f"{machine.root}/readyz", "/readyz")
    machine.path("haproxy.cfg").write_text(config)
    machine.listen("haproxy -db -n 100 -f haproxy.cfg", port)
    haproxy = machine.processes[-1]
    until(lambda: machine.read(haproxy, "err").count("is DOWN") == 2, "the checks have run")

    machine.write("app.py", NAMED_JOB)
    machine.link("sdk", ROOT / "sdk/python/src")
    app = machine.start(
        "PYTHONPATH=sdk TANDA_URL=http://admin:change-me@0.0.0.0:15672 python app.py"
    )

    def output() -> str:
        assert app.poll() is None, machine.read(app, "err")
        return machine.read(app, "out")

    assert until(output, "the job runs").startswith("hello")


class Node(BaseHTTPRequestHandler):
    """Answers each request with its own IP address."""

    def do_GET(self) -> None:
        self.send_response(200)
        self.send_header("Node", self.server.server_address[0])
        self.end_headers()


def test_a_load_balancer_follows_the_names_of_its_nodes(machine: Machine) -> None:
    sample = (ROOT / "packaging/haproxy.cfg").read_text()
    # The nodes need the same port on other addresses.
    machine.path("haproxy.cfg").write_text(sample.replace("bind 0.0.0.0:", "bind 127.0.0.1:"))
    machine.write("resolv.conf", RESOLV_CONF)
    machine.path("haproxy.sh").write_text(
        "mount --bind resolv.conf /etc/resolv.conf && exec haproxy -db -n 100 -f haproxy.cfg"
    )

    def node() -> str | None:
        with closing(HTTPConnection("127.0.0.1", 15672)) as connection:
            connection.request("GET", "/readyz")
            return connection.getresponse().getheader("Node")

    with private_network() as addresses:
        addresses["node1"] = "127.0.0.11"
        machine.listen("unshare --mount sh haproxy.sh", 15672)
        # The first node starts, moves to another address, and gives way to one that had no name.
        for name, address in [
            ("node1", "127.0.0.11"),
            ("node1", "127.0.0.21"),
            ("node3", "127.0.0.13"),
        ]:
            addresses[name] = address
            with serving(TCPServer((address, 15672), Node)):
                until(lambda it=address: node() == it, f"HAProxy reaches {name} at {address}")


@pytest.mark.parametrize("proxy", ["HAProxy", "nginx"])
def test_a_load_balancer_sends_the_address_of_its_client(machine: Machine, proxy: str) -> None:
    (option,) = re.findall(rf"`([^`]+)`\sin\s{proxy}", PAGES["operations/deployment.md"])
    machine.addresses["10.0.4.0"] = "127.0.0.0"
    machine.write("tanda.toml", find("operations/deployment.md", "[proxy_protocol]").text)
    machine.serve_with_administrator(flags="--config tanda.toml")
    machine.addresses["tanda:5672"] = machine.listeners["amqp"]
    port = machine.reserve("proxy:5672")
    if proxy == "nginx":
        server = f"listen proxy:5672; proxy_pass tanda:5672; {option};"
        start_nginx(machine, f"stream {{ server {{ {server} }} }}", port)
    else:
        machine.write("proxy.cfg", f"listen a\nbind proxy:5672\nserver b tanda:5672 {option}\n")
        machine.listen("haproxy -db -n 100 -f proxy.cfg", port)
    with pika.BlockingConnection(pika.URLParameters(f"amqp://admin:change-me@127.0.0.1:{port}")):
        query = "curl $TANDA_URL/api/connections"
        row = until(lambda: machine.json(query), "the connection is listed")[0]
    assert row["proxy_address"] != f"{row['peer_host']}:{row['peer_port']}"
