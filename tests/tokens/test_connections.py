"""Login, renewal and expiry on each protocol."""

import time

import pytest

from broker import ADMIN_KEY, Broker
from checks import until
from connections import FORBIDDEN, PROTOCOLS, UNAUTHORIZED, Amqp, Connection, FireMq, Refused, http
from signing import token

INVALID = [
    (token(exp=time.time() - 1), "has expired"),
    (token(exp=None), "exp claim"),
    (token(exp="never"), "exp claim"),
    (token(nbf=time.time() + 3000), "nbf claim"),
    (token(aud="other"), "aud claim"),
    (token(aud=None), "aud claim"),
    (token(sub=None), "no user name"),
    (token(alg="none"), "not in oauth.algorithms"),
    (token(alg="HS256", kid="rsa"), "not in oauth.algorithms"),
    (token(alg="RS512", kid="rsa"), "not in oauth.algorithms"),
    (token(kid="other"), "no signing key"),
    (token(kid="ec"), "no signing key"),
    (token().rpartition(".")[0] + ".", "signature"),
    (token(padding="x" * 9500), "exceeds"),
    (token("read:*/" + "{big}" * 20, big="x" * 1000), "exceeds"),
]
ALGORITHMS = {"RS256": "rsa", "PS256": "rsa", "ES256": "ec", "EdDSA": "ed"}


def consumers(broker: Broker, queue: str) -> int:
    return http(broker, ADMIN_KEY, f"queues/%2F/{queue}")["consumers"]


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_only_a_valid_token_logs_in(broker: Broker, queue: str, protocol: str) -> None:
    connect = PROTOCOLS[protocol]
    connect(broker, token(padding="x" * 8800, nbf=time.time() + 30, exp=1e18)).consume(queue)
    for invalid, reason in INVALID:
        with pytest.raises(Refused, match=f"401.*{reason}" if protocol == "http" else UNAUTHORIZED):
            connect(broker, invalid)
    with pytest.raises(Refused, match=f"530|{UNAUTHORIZED}"):
        connect(broker, token("read:other/*")).consume(queue)


@pytest.mark.parametrize(("alg", "kid"), ALGORITHMS.items())
def test_each_algorithm_checks_the_signature(broker: Broker, alg: str, kid: str) -> None:
    assert http(broker, token(alg=alg, kid=None), "whoami")["name"] == "app"
    valid, other = (token(alg=alg, kid=kid, sub=it).split(".") for it in ("app", "root"))
    with pytest.raises(Refused, match="signature"):
        http(broker, ".".join([*other[:2], valid[2]]), "whoami")


def test_a_token_as_the_user_name_is_not_logged(broker: Broker) -> None:
    with pytest.raises(Refused, match="403"):
        Amqp(broker, "password", user=token("", aud=None, exp=None))


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_a_renewal_replaces_the_scopes(broker: Broker, queue: str, protocol: str) -> None:
    connection = PROTOCOLS[protocol](broker, token())
    connection.consume(queue)
    before = consumers(broker, queue)
    connection.renew(token(f"read:%2F/{queue} tag:management"))
    assert consumers(broker, queue) == before
    connection.renew(token("write:*/* tag:management"))
    until(lambda: consumers(broker, queue) == 0, "the consumer is cancelled")
    with pytest.raises(Refused, match=FORBIDDEN):
        connection.consume(queue)


@pytest.mark.parametrize("protocol", [it for it in PROTOCOLS if it != "http"])
def test_a_refused_renewal_closes_only_amqp(broker: Broker, queue: str, protocol: str) -> None:
    for refused in (token(sub="other"), token("read:other/*"), token(alg="none")):
        connection = PROTOCOLS[protocol](broker, token())
        with pytest.raises(Refused, match="530" if protocol == "amqp" else UNAUTHORIZED):
            connection.renew(refused)
        if protocol != "amqp":
            connection.consume(queue)


def test_renewals_under_load_lose_and_repeat_nothing(broker: Broker, queue: str) -> None:
    publisher, consumer = Amqp(broker, token()), FireMq(broker, token())
    consumer.client.subscribe(1, queue, 1000)
    for number in range(500):
        publisher.channel.basic_publish("", queue, str(number).encode())
        if number % 25 == 0:
            publisher.renew(token())
            consumer.renew(token())
    publisher.connection.close()
    assert [int(consumer.client.next().payload) for _ in range(500)] == list(range(500))


def connect_briefly(
    broker: Broker, queue: str, seconds: int = 1
) -> list[tuple[str, Connection, Connection]]:
    """Two connections of each protocol with a short token, which the second has renewed."""
    expiry, pairs = time.time() + seconds, []
    short = token("read:*/* tag:administrator", exp=expiry)
    try:
        for protocol, connect in PROTOCOLS.items():
            expiring, renewed = connect(broker, short), connect(broker, short)
            expiring.consume(queue)
            renewed.renew(token())
            pairs.append((protocol, expiring, renewed))
    except Refused, ConnectionError:
        if time.time() < expiry:
            raise
        return connect_briefly(broker, queue, seconds * 2)
    return pairs


def test_access_ends_at_expiry_unless_the_token_was_renewed(broker: Broker, queue: str) -> None:
    pairs = connect_briefly(broker, queue)
    until(lambda: consumers(broker, queue) == 0, "the idle consumers are cancelled")
    for protocol, expiring, renewed in pairs:
        renewed.consume(queue)
        if protocol == "amaquet upgraded":
            assert expiring.client.read_to_end() == b""
        elif isinstance(expiring, FireMq):
            assert expiring.client.receive().header == {"code": 320, "msg": "credential expired"}
        else:
            error = "320.*credential expired" if protocol == "amqp" else UNAUTHORIZED
            with pytest.raises(Refused, match=error):
                expiring.consume(queue)
        if protocol in ("amaquet", "amaquet published"):
            expiring.renew(token())
            expiring.consume(queue)
