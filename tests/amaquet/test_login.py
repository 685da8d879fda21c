"""HELLO, the broker's identity, and AUTH."""

import base64
import hashlib

import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey

from broker import ADMIN_KEY, NATIVE
from checks import TEXT, A, fails, having
from client import AUTH, CANCEL, HELLO, UNSUBSCRIBE


def decode_unpadded(text):
    assert "=" not in text
    return base64.b64decode(text + "=" * (-len(text) % 4), validate=True)


def test_hello(connect, family):
    released = family.request(HELLO, nonce="A" * 43 + "=")
    hello = connect(None).request(HELLO)
    public_key = decode_unpadded(hello.pop("identity_public_key"))
    assert hello == {
        "name": "Amaquet",
        "version": released["version"],
        "protocol": 1,
        "selected_protocol": 1,
        "capabilities": ["cancel", "batch", "cas", "scan", "chunked_blob", "pubsub"],
        "auth_required": True,
        "identity_fingerprint": f"ed25519:{hashlib.sha256(public_key).hexdigest()}",
        "server": released["server"],
        "node_id": released["node_id"],
        "max_payload": 64 * 1024 * 1024,
    }
    # This key signs any text, so it must not be the key that proves the node's identity elsewhere.
    assert len(public_key) == 32 and public_key != base64.b64decode(released["public_key"])


@pytest.mark.parametrize("nonce", ["A+/b" * 10 + "xyz", "aZ09" * 16, 'not "base64": żółw\n'])
def test_the_signature_covers_the_nonce_as_sent(connect, nonce):
    hello = connect(None).request(HELLO, nonce=nonce)
    public_key = Ed25519PublicKey.from_public_bytes(decode_unpadded(hello["identity_public_key"]))
    public_key.verify(decode_unpadded(hello["nonce_signature"]), nonce.encode())


@pytest.mark.parametrize(
    "payload",
    [
        b"",
        b"{",
        {"nonce": ""},
        {"min_protocol": 0, "max_protocol": 0},
        {"min_protocol": 1, "max_protocol": 9},
    ],
    ids=str,
)
def test_hello_without_a_nonce_has_no_signature(client, payload):
    hello = client.result(client.send(HELLO, payload))
    assert hello["selected_protocol"] == 1 and "nonce_signature" not in hello


@pytest.mark.parametrize("bounds", [{"min_protocol": 2}, {"min_protocol": 2, "max_protocol": 3}])
def test_a_range_without_protocol_1_is_an_error(client, bounds):
    with fails("ERROR"):
        client.request(HELLO, **bounds)


def test_hello_is_allowed_before_and_after_auth(connect):
    client = connect(None)
    hello = client.request(HELLO, nonce="n")
    assert client.request(AUTH, api_key=ADMIN_KEY) == {
        "authenticated": True,
        "role": "admin",
        "key_id": TEXT,
        "name": "bootstrap",
        "superadmin": True,
    }
    assert client.request(HELLO, nonce="n") == hello
    assert client.call("PING") == "PONG"


@pytest.mark.parametrize(
    ("grants", "role"),
    [
        (["produce:x"], "developer"),
        (["admin:x"], "developer"),
        (["consume:*", "produce:*", "admin:*"], "developer"),
        (["consume:*"], "auditor"),
        ([], "auditor"),
    ],
)
def test_the_role_follows_from_the_grants(broker, connect, grants, role):
    created = broker.create_api_key(*grants)
    assert connect(None).request(AUTH, api_key=created["key"]) == having(
        authenticated=True, role=role, key_id=created["key_id"], superadmin=False
    )


def test_only_commands_and_subscriptions_need_a_login(connect, new):
    bus, anonymous = new("pubsub"), connect(None)
    for command in ("PING", "GET", "TYPES"):
        with fails("UNAUTHORIZED"):
            anonymous.call(command, key=bus.name)
    with fails("UNAUTHORIZED"):
        anonymous.subscribe(bus.name, "c")
    assert anonymous.request(CANCEL, request_id=99) == {"cancelled": False, "request_id": 99}
    assert anonymous.request(UNSUBSCRIBE, key=bus.name, channel="c") == {"unsubscribed": False}


def test_a_wrong_key_changes_nothing_and_locks_nobody_out(connect):
    client = connect(None)
    for _ in range(25):
        with fails("ERROR"):
            client.request(AUTH, api_key="wrong")
    with fails("UNAUTHORIZED"):
        client.call("PING")
    client.request(AUTH, api_key=ADMIN_KEY)
    with fails("ERROR"):
        client.request(AUTH, api_key="wrong")
    assert client.call("PING") == "PONG"


def test_a_revoked_key_stops_working_on_an_open_connection(broker, connect, name):
    created = broker.create_api_key("consume:*")
    client = connect(created["key"])
    assert client.call("EXISTS", key=name) is False
    broker.api("DELETE", f"keys/{created['key_id']}")
    with fails("UNAUTHORIZED"):
        client.call("EXISTS", key=name)
    with fails("ERROR"):
        client.request(AUTH, api_key=created["key"])


def test_without_authentication_every_connection_is_an_admin(start_broker):
    with start_broker(NATIVE).connect(None) as client:
        assert client.request(HELLO)["auth_required"] is False
        client.set("k", A)
        assert client.call("INFO")["keys"] == 1
        assert client.call("DEL", keys=["k"]) == 1
        assert client.request(AUTH, api_key="any") == having(authenticated=True, role="admin")
