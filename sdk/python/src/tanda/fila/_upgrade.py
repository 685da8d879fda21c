"""Switches a connection to the broker's HTTP listener to Fila. It does no I/O."""

import json
import re

from .._errors import ConnectionLostError, ProtocolError, TandaError, connection_closed
from .._options import Upgrade
from ._wire import ErrorCode, server_error

_MAX_RESPONSE_SIZE = 65536
_STATUS = re.compile(rb"HTTP/1\.[01] (\d{3})")
_CONTENT_LENGTH = re.compile(rb"\r\ncontent-length: *(\d{1,9})", re.IGNORECASE)
_NEED_ADDRESS = "upgrades_disabled", "protocol_disabled", "tls_required"
_USE_ADDRESSES = "pass the address of the Fila listener as `addresses`"


class UpgradeExchange:
    """One request and its response."""

    protocol = "fila"

    def __init__(self, upgrade: Upgrade, address: str, *, secure: bool) -> None:
        self._upgrade = upgrade
        # A proxy's virtual host may not match a name with the default port.
        self._host = address.removesuffix(":443" if secure else ":80")
        self._address = address
        self._input = b""

    def request(self, key: str | None) -> bytes:
        """`key` is an API key or a token."""
        lines = [
            f"GET {self._upgrade.path} HTTP/1.1",
            f"Host: {self._host}",
            "Connection: upgrade",
            f"Upgrade: {self.protocol}",
        ]
        if authorization := f"Bearer {key}" if key else self._upgrade.authorization:
            lines.append(f"Authorization: {authorization}")
        return "\r\n".join([*lines, "", ""]).encode()

    def feed(self, data: bytes) -> bytes | None:
        """Return what follows the response once it is complete, or raise the refusal."""
        self._input += data
        head, complete, rest = self._input.partition(b"\r\n\r\n")
        status = _STATUS.match(head)
        if len(self._input) > _MAX_RESPONSE_SIZE or (not status and (complete or len(head) > 12)):
            raise ProtocolError(f"{self._address} is not the broker's HTTP listener; check the URL")
        if not complete or not status:
            return None
        if status[1] == b"101":
            return rest
        if (length := _CONTENT_LENGTH.search(head)) and len(rest) < int(length[1]):
            return None
        raise self._refusal(int(status[1]), rest)

    def _refusal(self, status: int, body: bytes) -> TandaError:
        try:
            error = json.loads(body)["error"]
            code, reason = error["code"], error["message"]
            advice = error.get("hint") or "check the URL"
        except ValueError, LookupError, TypeError, RecursionError:
            code, reason, advice = None, f"HTTP {status}", "check the URL and any proxy"
        if code in _NEED_ADDRESS:
            advice = _USE_ADDRESSES
        elif status == 426 or (status in (400, 403) and not code):
            advice = f"a proxy may pass only WebSocket upgrades, so {_USE_ADDRESSES}"
        text = f"{self._address} refused the upgrade to Fila: {reason}; {advice}"
        if status == 401:
            return server_error(ErrorCode.UNAUTHORIZED, text)
        # A proxy can answer with any status while the broker restarts.
        if status == 403 or (code and status < 500 and status != 429):
            return server_error(ErrorCode.FORBIDDEN, text)
        return (connection_closed if status in (502, 503, 504) else ConnectionLostError)(text)
