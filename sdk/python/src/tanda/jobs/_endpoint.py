"""Derives the arguments of the Fila and management clients from one URL."""

import os
import ssl
from collections.abc import Sequence
from typing import Any

from .._errors import InvalidArgumentError
from .._options import Upgrade
from .._token import TokenCallback
from .._url import HttpUrl
from ..management._http import login, segment

_DEFAULT_URL = "http://127.0.0.1:15672"


def client_arguments(
    url: str | None,
    *,
    api_key: str | None,
    token: TokenCallback | None,
    vhost: str | None,
    addresses: str | Sequence[str] | None,
    tls: ssl.SSLContext | None,
) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return the keyword arguments of a Fila client and of a management client."""
    parsed = HttpUrl.parse(url or os.environ.get("TANDA_URL") or _DEFAULT_URL)
    if parsed is None:
        raise InvalidArgumentError(
            "the URL must be http(s)://[USER:PASSWORD@]HOST:PORT[,HOST:PORT...][/PREFIX]; "
            "percent-encode the login"
        )
    if addresses and vhost is not None:
        raise InvalidArgumentError(
            f"a Fila listener cannot select the virtual host {vhost!r}; remove addresses, or "
            "replace vhost with an API key that is bound to it"
        )
    username = password = None
    if api_key is None and token is None:
        if parsed.login and parsed.login[0]:
            username, password = parsed.login
        else:
            api_key = (parsed.login[1] if parsed.login else os.environ.get("TANDA_API_KEY")) or None
    fila: dict[str, Any] = {
        "addresses": addresses,
        "api_key": api_key,
        "token": token,
        "tls": tls or (ssl.create_default_context() if parsed.secure else None),
        "resend": True,
    }
    if not addresses:
        if tls and not parsed.secure:
            raise InvalidArgumentError("tls is set, but the URL's scheme is not https")
        query = "" if vhost is None else f"?vhost={segment(vhost)}"
        authorization = login(None, username, password).get("Authorization")
        fila["addresses"] = [str(it) for it in parsed.hosts]
        fila["upgrade"] = Upgrade(f"{parsed.prefix}/api/tanda/upgrade{query}", authorization)
    return fila, {
        "url": parsed.without_login(),
        "api_key": api_key,
        "token": token,
        "username": username,
        "password": password,
        "vhost": vhost,
        "tls": fila["tls"] if parsed.secure else None,
        "timeout": 10,
    }
