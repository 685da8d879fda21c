"""The URL of a broker's HTTP listener, or of those of a cluster's nodes."""

import re
from contextlib import suppress
from dataclasses import dataclass, field
from typing import NamedTuple, Self
from urllib.parse import unquote, urlsplit

_URL = re.compile(r"(https?)://(?:([^/?#]*)@)?([^/?#@]+)(/[^?#@]*)?", re.IGNORECASE)
_VISIBLE_ASCII = re.compile("[!-~]+")


class Host(NamedTuple):
    name: str
    port: int

    def __str__(self) -> str:
        return f"[{self.name}]:{self.port}" if ":" in self.name else f"{self.name}:{self.port}"


@dataclass(frozen=True)
class HttpUrl:
    """`http[s]://[USER:PASSWORD@]HOST[:PORT][,HOST[:PORT]...][/PREFIX]`"""

    secure: bool
    hosts: list[Host]
    prefix: str
    login: tuple[str, str] | None = field(repr=False)

    @classmethod
    def parse(cls, url: str) -> Self | None:
        """Return None for a malformed URL, which no error may quote: it can have a password."""
        if not _VISIBLE_ASCII.fullmatch(url) or not (match := _URL.fullmatch(url)):
            return None
        scheme, login, addresses, prefix = match.groups()
        secure = scheme.lower() == "https"
        hosts = [_host(it, 443 if secure else 80) for it in addresses.split(",")]
        if None in hosts:
            return None
        user, _, password = (login or "").partition(":")
        decoded = None if login is None else (unquote(user), unquote(password))
        return cls(secure, [it for it in hosts if it], (prefix or "").rstrip("/"), decoded)

    def without_login(self) -> str:
        scheme = "https" if self.secure else "http"
        return f"{scheme}://{','.join(map(str, self.hosts))}{self.prefix}"


def _host(address: str, default_port: int) -> Host | None:
    with suppress(ValueError):
        if (parts := urlsplit(f"//{address}")).hostname:
            return Host(parts.hostname, default_port if parts.port is None else parts.port)
    return None
