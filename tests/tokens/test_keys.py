"""The formats of signing keys, and the limits on fetching them."""

import json
import time
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from threading import Thread

import pytest
import trustme
from cryptography.hazmat.primitives.serialization import load_pem_private_key

import signing
from conftest import running, wait_for_log
from connections import Refused, http
from signing import ED, RSA, encode, token

JWK = {"kty": "OKP", "crv": "Ed25519", "x": encode(ED.public_key().public_bytes_raw())}
PADDED_MODULUS = encode(RSA.public_key().public_numbers().n.to_bytes(257))
KEYS = [
    {"kty": "future", "kid": "unknown"},
    {"kty": "RSA", "kid": "padded", "alg": "RS256", "n": PADDED_MODULUS, "e": "AQAB"},
    JWK | {"kid": "encryption", "use": "enc"},
    JWK | {"kid": "fetched"},
]


class KeySet(BaseHTTPRequestHandler):
    fetches = 0

    def do_GET(self) -> None:
        KeySet.fetches += 1
        self.send_response(302 if self.path == "/moved" else 200)
        self.send_header("Location", "/")
        self.end_headers()
        body = json.dumps({"keys": KEYS}).encode()
        self.wfile.write(body.ljust(2**20 + 1) if self.path == "/large" else body)


@pytest.fixture
def jwks_flag() -> Iterator[str]:
    KeySet.fetches = 0
    with HTTPServer(("127.0.0.1", 0), KeySet) as server:
        Thread(target=server.serve_forever, args=[0.01]).start()
        yield f"--oauth-jwks-uri=http://127.0.0.1:{server.server_port}"
        server.shutdown()


def test_unusable_keys_are_skipped_and_cause_few_fetches(jwks_flag: str, tmp_path: Path) -> None:
    with running(tmp_path, jwks_flag) as broker:
        start = time.monotonic()
        for valid in (token(kid="fetched"), token(alg="RS256", kid="padded")):
            assert http(broker, valid, "whoami")["name"] == "app"
        for _ in range(3):
            with pytest.raises(Refused, match="401.*no signing key"):
                http(broker, token(kid="missing"), "whoami")
        unusable = [token(kid=it) for it in ("unknown", "encryption", None)]
        for invalid in [*unusable, token(alg="PS256", kid="padded")]:
            with pytest.raises(Refused, match="signing key") as refused:
                http(broker, invalid, "whoami")
            assert "503" in str(refused.value) or KeySet.fetches > 2
        assert 2 <= KeySet.fetches <= 2 + (time.monotonic() - start) // 10


@pytest.mark.parametrize(("path", "cause"), [("/moved", "302 Found"), ("/large", "length limit")])
def test_limits_of_a_fetch(jwks_flag: str, tmp_path: Path, path: str, cause: str) -> None:
    with running(tmp_path, jwks_flag + path) as broker:
        with pytest.raises(Refused, match="503"):
            http(broker, token(kid="fetched"), "whoami")
        wait_for_log(broker, cause)


def test_jwks_uri_works_although_discovery_fails(jwks_flag: str, tmp_path: Path) -> None:
    issuer = jwks_flag.partition("=")[2]
    sign_on = ["--oauth-client-id=ui", "--oauth-public-url=http://mq.test"]
    with running(tmp_path, jwks_flag, f"--oauth-issuer={issuer}", *sign_on) as broker:
        assert http(broker, token(kid="fetched", iss=issuer), "whoami")["name"] == "app"
        with pytest.raises(Refused, match="iss claim"):
            http(broker, token(kid="fetched"), "whoami")


def test_key_files_and_lenient_options(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    ca = trustme.CA()
    monkeypatch.setattr(signing, "EC", load_pem_private_key(ca.private_key_pem.bytes(), None))
    monkeypatch.setitem(signing.PUBLIC_KEYS, "ec", ca.cert_pem.bytes())
    monkeypatch.setitem(signing.PUBLIC_KEYS, "ed", json.dumps(JWK).encode())
    flags = ["--oauth-default-key=ed", "--oauth-verify-aud=false", "--oauth-scope-prefix="]
    with running(tmp_path, *flags) as broker:
        for alg, kid in (("ES256", "ec"), ("EdDSA", None)):
            signed = token(alg=alg, kid=kid, aud="other", scope="tag:monitoring")
            assert http(broker, signed, "whoami")["tags"] == ["monitoring"]
        with pytest.raises(Refused, match="no signing key"):
            http(broker, token(alg="ES256", kid=None), "whoami")
