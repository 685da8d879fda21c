"""Fila: what a client with default settings writes to standard error."""

from suite.broker import API_KEY, Broker
from suite.clients import Connector, Fila
from suite.proxy import Proxy


def test_failures_are_logged_escaped_and_limited(
    connect: Connector, fila: Fila, broker: Broker, name: str
) -> None:
    sent = fila.fill(fila.create(name, max_attempts=1), [b"private payload"] * 14)
    worker = connect.worker(fila, name, concurrency=1)
    for _ in sent:
        worker.finish(worker.next(), error="bad input\x1b[2J\x9b\r\nforged")
    broker.wait_for(f"{name}.dlq", depth=len(sent))
    fila.admin("delete_queue", name=name).ok()
    connect.driver.logged("has stopped", name)
    failures = connect.driver.logged("the handler failed", name)
    assert len(failures) == 10
    assert sent[0] in failures[0]
    assert "omitted" in failures[-1]
    log = "".join(connect.driver.log)
    assert "bad input" in log
    assert not [it for it in ("\x1b", "\x9b", "\r", "\nforged", "private payload") if it in log]


def test_an_outage_is_logged(connect: Connector, fila_proxy: Proxy) -> None:
    connect.fila(fila_proxy.port)
    fila_proxy.take_down()
    connect.driver.logged("still reconnecting")
    fila_proxy.is_up = True
    connect.driver.logged("reconnected")
    assert API_KEY not in "".join(connect.driver.log)
