"""The log says why the broker refuses a client certificate."""

import datetime
import socket
import ssl
import subprocess
from contextlib import suppress

import pytest
import trustme

from checks import until
from client import TIMEOUT_S

AUTHORITY = trustme.CA()


def version_1(directory):
    AUTHORITY.private_key_pem.write_to_path(directory / "ca.key")
    script = """openssl req -new -newkey rsa:2048 -nodes -keyout key -subj /CN=anna |
        openssl x509 -req -CA ca.pem -CAkey ca.key -text && cat key"""
    pem = subprocess.run(script, shell=True, cwd=directory, check=True, capture_output=True).stdout
    if b"Version: 1" not in pem:
        pytest.skip("this OpenSSL issues no certificate of version 1")
    return pem


def expired(_directory):
    issued = AUTHORITY.issue_cert(
        "anna", not_after=datetime.datetime(2001, 1, 1, tzinfo=datetime.UTC)
    )
    return issued.private_key_and_cert_chain_pem.bytes()


def foreign(_directory):
    return trustme.CA().issue_cert("anna").private_key_and_cert_chain_pem.bytes()


@pytest.mark.parametrize(
    ("issue", "cause"),
    [(version_1, "version 1"), (expired, "expired"), (foreign, "no CA"), (None, "sent none")],
)
def test_a_refused_certificate_is_logged_with_its_cause(start_broker, tmp_path, issue, cause):
    AUTHORITY.cert_pem.write_to_path(tmp_path / "ca.pem")
    AUTHORITY.issue_cert("localhost").private_key_and_cert_chain_pem.write_to_path(tmp_path / "own")
    context = ssl.create_default_context(cafile=tmp_path / "ca.pem")
    if issue:
        (tmp_path / "client").write_bytes(issue(tmp_path))
        context.load_cert_chain(tmp_path / "client")
    files = ["--tls-certificate=own", "--tls-key=own", "--tls-client-ca=ca.pem"]
    others = [f"--no-{it}-tls" for it in ("fila", "firemq", "amaquet", "http")]
    broker = start_broker(*files, *others, "--amqp-tls=127.0.0.1:0")
    plain = socket.create_connection(("127.0.0.1", broker.ports["amqp tls"]), TIMEOUT_S)
    with plain, suppress(OSError), context.wrap_socket(plain, server_hostname="localhost") as link:
        link.recv(1)

    def warnings():
        lines = (tmp_path / "log").read_text().splitlines()
        return [it for it in lines if "WARN" in it and "refused a client certificate" in it]

    (warning,) = until(warnings, "the refusal is logged")
    assert cause in warning
