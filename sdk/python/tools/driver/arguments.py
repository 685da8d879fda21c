"""The arguments that Fila commands and management commands share."""

from base64 import b64decode
from typing import Any

from tanda import fila

from .context import in_seconds


def to_limits(limits: list[dict[str, int]]) -> list[fila.Limit]:
    return [fila.Limit(it["max_deliveries"], per=it["window_ms"] / 1000) for it in limits]


def to_message(payload: str = "", json: object = None, **fields: Any) -> fila.Message:
    if json is not None:
        return fila.Message.json(value=json, **in_seconds(fields))
    return fila.Message(payload=b64decode(payload), **in_seconds(fields))
