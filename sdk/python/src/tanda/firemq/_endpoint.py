"""FireMQ URLs."""

import re
from dataclasses import dataclass, field
from urllib.parse import parse_qs, unquote, urlsplit

from .._errors import InvalidArgumentError

_PORTS = {"fire": 5673, "fires": 5674, "ws": 15672, "wss": 15671}


@dataclass(frozen=True)
class Endpoint:
    host: str
    port: int
    secure: bool
    websocket_path: str | None
    vhost: str
    user: str
    password: str = field(repr=False)

    @property
    def address(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


def parse_hosts(text: str) -> list[Endpoint]:
    """Return an endpoint for each of a URL's comma-separated hosts."""
    if re.search(r",\s*\w+://", text):
        raise InvalidArgumentError("the URL contains another URL; use SCHEME://HOST1,HOST2")
    if match := re.fullmatch(r"([^/]*//(?:[^/?#]*@)?)([^/?#]*)(.*)", text, re.DOTALL):
        return [parse_url(match[1] + host.strip() + match[3]) for host in match[2].split(",")]
    return [parse_url(text)]


def parse_url(text: str) -> Endpoint:
    try:
        url = urlsplit(text)
        port = url.port or _PORTS[url.scheme]
        # An unescaped character in the password would turn a part of it into the host.
        valid = url.scheme in _PORTS and "@" not in url.path + url.query + url.fragment
    except ValueError, KeyError:
        valid = False
    if not valid or not url.hostname:
        # The message omits the URL, because a malformed one may have its password anywhere.
        raise InvalidArgumentError(
            "the URL is not SCHEME://[USER:PASSWORD@]HOST[:PORT][,...][/PATH] with the scheme "
            "fire, fires, ws or wss; percent-encode special characters"
        )
    if url.scheme.startswith("ws"):
        path = url.path if url.path.strip("/") else "/fire"
        vhost = parse_qs(url.query).get("vhost", [""])[0]
    else:
        path, vhost = None, unquote(url.path[1:])
    return Endpoint(
        host=url.hostname,
        port=port,
        secure=url.scheme in ("fires", "wss"),
        websocket_path=path,
        vhost=vhost or "/",
        user=unquote(url.username or "guest"),
        password="guest" if url.password is None else unquote(url.password),
    )
