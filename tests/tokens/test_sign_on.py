"""Single sign-on while anonymous callbacks wait for the provider."""

import json
import threading
from collections.abc import Iterator
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

import pytest

from checks import until
from client import TIMEOUT_S
from conftest import running
from signing import token

CALLBACKS = 16


class Provider(ThreadingHTTPServer):
    """Never answers a request with the code `slow`."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.issuer = f"http://127.0.0.1:{self.server_port}"
        self.held: list[Handler] = []


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        fields = ["issuer", "jwks_uri", "authorization_endpoint", "token_endpoint"]
        self.reply(dict.fromkeys(fields, self.server.issuer) | {"keys": []})

    def do_POST(self) -> None:
        if b"code=slow" in self.rfile.read(int(self.headers["Content-Length"])):
            self.server.held.append(self)
            self.rfile.read()
        else:
            self.reply({"access_token": token("tag:management", iss=self.server.issuer)})

    def reply(self, body: object) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())


@pytest.fixture
def provider() -> Iterator[Provider]:
    with Provider() as server:
        threading.Thread(target=server.serve_forever).start()
        yield server
        server.shutdown()


def call_back(port: int, source: str, code: str) -> closing[HTTPConnection]:
    browser = HTTPConnection("127.0.0.1", port, TIMEOUT_S, (source, 0))
    browser.request("GET", "/api/tanda/oauth/login")
    redirect = browser.getresponse()
    redirect.read()
    (state,) = parse_qs(urlsplit(redirect.headers["Location"]).query)["state"]
    cookie = {"Cookie": redirect.headers["Set-Cookie"].split(";")[0]}
    browser.request("GET", f"/api/tanda/oauth/callback?state={state}&code={code}", None, cookie)
    return closing(browser)


def test_one_address_cannot_block_the_logins_of_others(provider: Provider, tmp_path: Path) -> None:
    options = [f"issuer={provider.issuer}", "client-id=ui", "public-url=http://localhost"]
    with running(tmp_path, *(f"--oauth-{it}" for it in options)) as broker, ExitStack() as stack:
        for _ in range(CALLBACKS):
            stack.enter_context(call_back(broker.ports["http"], "127.0.0.2", "slow"))
        until(lambda: provider.held, "the provider holds a request")
        with call_back(broker.ports["http"], "127.0.0.1", "valid") as browser:
            assert browser.getresponse().headers["Location"] == "http://localhost/"
        assert len(provider.held) < CALLBACKS
