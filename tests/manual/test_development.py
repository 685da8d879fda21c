"""The samples that prepare a developer's machine."""

import pika

from machine import Machine
from pages import DOCS, PAGES, runs


@runs("reference/firemq.md", sample="http.server")
def test_the_example_page_is_served(machine: Machine, sample: str) -> None:
    url = "http://127.0.0.1:8000/firemq.html"
    assert url in PAGES["reference/firemq.md"]
    assert " 8000 --bind 127.0.0.1 " in sample
    machine.link("docs", DOCS)
    port = machine.reserve("127.0.0.1:8000")
    machine.listen(sample.replace("8000", str(port)), port)
    assert machine.run(f"curl {url}") == (DOCS / "examples/firemq.html").read_text()


@runs("operations/deployment.md", sample="--ephemeral")
def test_an_ephemeral_broker_prints_its_port_and_leaves_no_data(
    machine: Machine, sample: str
) -> None:
    before = machine.run("touch variables; ls -A")
    broker = machine.serve(sample)
    (address,) = machine.listeners.values()
    with pika.BlockingConnection(pika.URLParameters(f"amqp://{address}")) as connection:
        connection.channel().queue_declare("jobs", durable=True)
    assert machine.run("ls -A") != before
    broker.terminate()
    assert broker.wait(60) == 0
    assert machine.run("ls -A") == before
