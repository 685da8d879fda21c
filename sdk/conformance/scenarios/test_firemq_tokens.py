"""FireMQ: logins with tokens, and their renewal."""

import pytest

from suite.broker import Broker
from suite.checks import has, until
from suite.clients import Connector
from suite.proxy import Proxy
from suite.tokens import TokenSource, token


def test_a_renewal_keeps_exclusive_queues_and_deliveries(
    connect: Connector, fire_proxy: Proxy, source: TokenSource, name: str
) -> None:
    source.returns(token(configure=name))
    fire = connect.fire(fire_proxy.port, token=source.name)
    fire.fill(fire.declare(name, durable=False, exclusive=True), [b"first", b"second"])
    subscription = fire.subscribe(name, prefetch=1)
    first = subscription.next()
    source.returns(token(sub="another user"))
    source.wait_for_calls(2)
    fire.call("declare_queue", name=f"new-{name}").error("server", 403)

    def is_renewed() -> bool:
        fire.fill(name, [b"x"] * 5)
        return not fire.call("declare_queue", name=f"new-{name}").outcome().get("error")

    source.returns(token())
    until(is_renewed, "the new token's scopes apply")
    fire.ack(first)
    has(subscription.next(), body=b"second", redelivered=False)
    assert (fire.states(), fire_proxy.accepted) == ([], 1)


def test_a_subscription_outlives_an_expired_and_a_refused_token(
    connect: Connector, broker: Broker, source: TokenSource, name: str
) -> None:
    fire = connect.fire(broker, token=source.name)
    subscription = fire.subscribe(fire.declare(name))
    source.expire(fire)
    source.returns(token(aud="another broker", iat=0))
    source.wait_for_calls(2)
    publish = fire.publish(name, b"waited")
    source.returns(token())
    publish.ok()
    has(subscription.next(), body=b"waited")


@pytest.mark.smoke
def test_the_first_login(connect: Connector, broker: Broker, source: TokenSource) -> None:
    connect.fire(broker, token=source.name).close().ok()
    both = connect.start_fire(broker, login="ada:secret", token=source.name)
    assert "ambiguous" in both.connecting.error("other")["message"]
    source.returns(token(aud="another broker"))
    connect.start_fire(broker, token=source.name).connecting.error("server", 403)
