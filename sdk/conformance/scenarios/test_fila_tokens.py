"""Fila and the management client: logins with tokens, and their renewal."""

import time

from suite.broker import Broker
from suite.checks import has, until
from suite.clients import Connector
from suite.proxy import Proxy
from suite.tokens import HEADER, TokenSource, token

UNAUTHORIZED, FORBIDDEN = 10, 11


def test_a_renewal_disturbs_no_send_or_handler(
    connect: Connector, broker: Broker, fila_proxy: Proxy, source: TokenSource, name: str
) -> None:
    source.returns(token(configure=f"{name}*") + "\r\n")
    fila = connect.fila(fila_proxy.port, api_key=None, token=source.name)
    sent = fila.fill(fila.create(name), [b"x"])
    worker = connect.worker(fila, name, concurrency=1)
    job = worker.next()
    fila.admin("create_queue", name=f"new-{name}").error("server", FORBIDDEN)

    def is_renewed() -> bool:
        sent.extend(fila.fill(name, [b"x"] * 5))
        return not fila.admin("create_queue", name=f"new-{name}").outcome().get("error")

    source.returns(token())
    until(is_renewed, "the new token's scopes apply")
    assert not worker.is_cancelled(job)
    worker.finish(job)
    has(worker.next()["message"], id=sent[1], attempt=1)
    broker.wait_for(name, depth=len(sent) - 2, in_flight=1)
    assert (fila.states(), fila_proxy.accepted) == ([], 1)


def test_a_failed_renewal_keeps_the_connection(
    connect: Connector, fila_proxy: Proxy, source: TokenSource, name: str
) -> None:
    started = time.monotonic()
    fila = connect.fila(fila_proxy.port, api_key=None, token=source.name)
    source.wait_for_calls(1)  # It returns the same token.
    source.fails(f"the provider is down: {token()}")
    connect.driver.logged("cannot renew the token", "the provider is down")
    source.returns(token(sub="another user"))
    until(
        lambda: [it for it in connect.driver.logged("cannot renew") if "callback" not in it],
        "the SDK logs the refusal",
    )
    assert source.calls <= 2 + 2 * (time.monotonic() - started)
    source.hangs()
    source.wait_for_calls(1)
    fila.send(fila.create(name)).ok()
    assert (fila.states(), fila_proxy.accepted) == ([], 1)
    fila.close().ok()


def test_a_reconnect_needs_no_provider(connect: Connector, fila_proxy: Proxy, source: TokenSource) -> None:
    fila = connect.fila(fila_proxy.port, api_key=None, token=source.name)
    source.fails("the provider is down")
    connect.driver.logged("cannot renew the token")
    fila_proxy.cut()
    fila.wait_for_states("reconnecting", "connected")


def test_a_worker_outlives_an_expired_and_a_refused_token(
    connect: Connector, broker: Broker, source: TokenSource, name: str
) -> None:
    fila = connect.fila(broker, api_key=None, token=source.name)
    fila.fill(fila.create(name, visibility_timeout_ms=600_000), [b"first", b"second"])
    worker = connect.worker(fila, name, concurrency=1)
    job = worker.next()
    source.expire(fila)
    source.returns(token(aud="another broker", iat=0))
    source.wait_for_calls(2)
    source.returns(token())
    fila.wait_for_states("reconnecting", "connected")
    worker.finish(job)
    has(worker.next()["message"], payload=b"second")
    broker.wait_for(name, depth=0, in_flight=1)


def test_the_first_login_reports_its_failure(connect: Connector, broker: Broker, source: TokenSource) -> None:
    def failure(kind: str, code: int | None = None) -> str:
        client = connect.start_fila(broker, api_key=None, token=source.name)
        message: str = client.connecting.error(kind, code)["message"]
        assert HEADER not in message
        return message

    assert "ambiguous" in connect.start_fila(broker, token=source.name).connecting.error("other")["message"]
    source.fails(f"no grant for {token()}")
    assert "no grant" in failure("closed")
    for value in ("", "a.b.c", "e30.W10.", f"Bearer {token()}", f"{token()}\nx", token(exp=None)):
        source.returns(value)
        assert "not a JWT" in failure("closed")
    source.returns(token(lifetime_s=-5))
    assert "expired" in failure("closed")
    source.returns(token(aud="another broker"))
    failure("server", UNAUTHORIZED)


def test_management_caches_a_token_unless_it_is_refused(
    connect: Connector, broker: Broker, source: TokenSource, name: str
) -> None:
    connect.management(broker, token=source.name).opening.error("other")
    manage = connect.management(broker, api_key=None, token=source.name)
    source.fails("the provider is down")
    manage("ensure_queue", name).error("closed", retryable=True, outcome_unknown=False)
    source.returns(token(aud="another broker", iat=0))
    manage("ensure_queue", name).error("http", status=401)
    source.returns(token(iat=0))
    for reply in [manage("ensure_queue", name) for _ in range(3)]:
        reply.ok()
    assert source.calls == 3
