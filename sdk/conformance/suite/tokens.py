"""Signs access tokens, and sets what a driver's token callback returns."""

import base64
import json
import time
import uuid
from contextlib import suppress
from pathlib import Path
from typing import Any

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from .checks import until
from .clients import Client
from .driver import Driver

_KEY = Ed25519PrivateKey.generate()
# Every token starts with this text.
HEADER = base64.urlsafe_b64encode(b'{"alg":"EdDSA","kid":"k1"}').decode().rstrip("=")


def broker_flags(directory: Path) -> list[str]:
    path = directory / "token-key.pem"
    path.write_bytes(_KEY.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo))
    return ["--oauth-resource-server-id=tanda", f"--oauth-signing-keys=k1={path}"]


def token(configure: str = "*", lifetime_s: int = 3600, **claims: Any) -> str:
    """A token that a client renews after 0.5 s, because of its `iat`. It stays valid for much longer,
    so a slow machine cannot make the renewal late."""
    expiry = int(time.time()) + lifetime_s
    scope = f"tanda.read:*/* tanda.write:*/* tanda.configure:*/{configure} tanda.tag:management"
    defaults = {"sub": "app", "aud": "tanda", "iat": expiry - 1, "exp": expiry, "scope": scope}
    signed = f"{HEADER}.{_encode(json.dumps(defaults | {'jti': uuid.uuid4().hex} | claims).encode())}"
    return f"{signed}.{_encode(_KEY.sign(signed.encode()))}"


def _encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


class TokenSource:
    """A token callback in the driver."""

    def __init__(self, driver: Driver) -> None:
        self._driver = driver
        self.name = driver.handle("source")
        self.returns(token())

    @property
    def calls(self) -> int:
        return len(self._driver.select("token", source=self.name))

    def returns(self, value: str) -> None:
        self._driver.call("token.set", source=self.name, value=value).ok()

    def fails(self, error: str) -> None:
        self._driver.call("token.set", source=self.name, error=error).ok()

    def hangs(self) -> None:
        self._driver.call("token.set", source=self.name).ok()

    def wait_for_calls(self, count: int) -> None:
        total = self.calls + count
        until(lambda: self.calls >= total, "the SDK calls the token callback")

    def expire(self, client: Client) -> None:
        """Supplies a short token and no successor, and waits until the client loses its login."""
        # On a slow machine, a token can expire before the client has sent it.
        for lifetime_s in (2, 4, 16):
            self.returns(token(lifetime_s=lifetime_s))
            with suppress(AssertionError):
                until(client.states, "", lifetime_s + 3)
                break
        client.wait_for_states("reconnecting")
