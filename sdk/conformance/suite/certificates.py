"""A private CA with a server and a client certificate."""

import base64
import hashlib
import ssl
from pathlib import Path

import trustme
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat


class Certificates:
    def __init__(self, directory: Path) -> None:
        def write(name: str, blob: trustme.Blob) -> str:
            blob.write_to_path(directory / name)
            return str(directory / name)

        authority = trustme.CA()
        server = authority.issue_cert("127.0.0.1", "localhost")
        client = authority.issue_cert("client.test", common_name="guest")
        self.ca = write("ca.pem", authority.cert_pem)
        self.other_ca = write("other-ca.pem", trustme.CA().cert_pem)
        self.server_cert = write("server.pem", server.cert_chain_pems[0])
        self.server_key = write("server.key", server.private_key_pem)
        self.client_cert = write("client.pem", client.cert_chain_pems[0])
        self.client_key = write("client.key", client.private_key_pem)
        key = x509.load_pem_x509_certificate(server.cert_chain_pems[0].bytes()).public_key()
        digest = hashlib.sha256(key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)).digest()
        self.server_spki = base64.b64encode(digest).decode()

    def server_context(self) -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.server_cert, self.server_key)
        return context
