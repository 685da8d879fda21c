"""Signs tokens, also those that no provider would issue."""

import base64
import hmac
import json
import time
from typing import Any

from cryptography.hazmat.primitives.asymmetric import ec, ed25519, padding, rsa, utils
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

RSA = rsa.generate_private_key(65537, 2048)
EC = ec.generate_private_key(ec.SECP256R1())
ED = ed25519.Ed25519PrivateKey.generate()
PUBLIC_KEYS = {
    name: key.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)
    for name, key in {"rsa": RSA, "ec": EC, "ed": ED}.items()
}
EVERYTHING = "read:*/* write:*/* configure:*/* tag:management"


def encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def sign(algorithm: str, message: bytes) -> bytes:
    match algorithm:
        case "RS256":
            return RSA.sign(message, padding.PKCS1v15(), SHA256())
        case "PS256":
            return RSA.sign(message, padding.PSS(padding.MGF1(SHA256()), 32), SHA256())
        case "ES256":
            pair = utils.decode_dss_signature(EC.sign(message, ec.ECDSA(SHA256())))
            return b"".join(it.to_bytes(32) for it in pair)
        case "HS256":
            return hmac.digest(PUBLIC_KEYS["rsa"], message, "sha256")
        case "EdDSA":
            return ED.sign(message)
    return b""


def token(
    scopes: str = EVERYTHING, alg: str = "EdDSA", kid: str | None = "ed", **claims: Any
) -> str:
    """`scopes` lack their prefix. A claim that is `None` is left out."""
    scope = " ".join(f"mq.{it}" for it in scopes.split())
    claims = {"sub": "app", "aud": "mq", "exp": time.time() + 3600, "scope": scope} | claims
    parts = (
        {k: v for k, v in it.items() if v is not None} for it in ({"alg": alg, "kid": kid}, claims)
    )
    message = ".".join(encode(json.dumps(it).encode()) for it in parts)
    return f"{message}.{encode(sign(alg, message.encode()))}"
