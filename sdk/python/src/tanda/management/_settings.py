"""Compares the settings of an existing queue with the requested ones."""

from collections.abc import Mapping
from datetime import timedelta
from typing import Any

from .._arguments import to_millis
from .._errors import ManagementError
from .._options import PRIORITY_HEADER, TTL_HEADER
from ._http import encode

DEFAULTS = {"priority-header": PRIORITY_HEADER, "ttl-header": TTL_HEADER}
_SCRIPTS = ("on-enqueue", "on-failure")


def normalize(settings: Mapping[str, object]) -> dict[str, object]:
    """Write durations and whole numbers as the broker does, so that equal values encode equally."""
    return {name: _normal(name, value) for name, value in settings.items()}


def changes(queue: Any, settings: Mapping[str, object], update: bool) -> dict[str, object]:
    """Return what the queue lacks. Without `update`, that may only be an unset default."""
    patch, conflicts = {}, []
    for name, wanted in {**DEFAULTS, **settings}.items():
        found = queue["settings"].get(name, {})
        # An application that restarts must not undo an operator's update.
        if _among(wanted, _current(found) + ([] if update else found.get("replaced", []))):
            continue
        patch[name] = wanted
        if name in _SCRIPTS:
            conflicts.append(f"{name} differs")
        elif name in settings or found.get("value") is not None:
            conflicts.append(f"{name} is {encode(found.get('value'))}, not {encode(wanted)}")
    if conflicts and not update:
        text = f"the queue {queue['name']!r} has other settings: {'; '.join(conflicts)}"
        raise ManagementError(f"{text}; pass update=True to change them", 409, "settings_differ")
    return patch


def own_value(found: Any) -> Any:
    """Return a setting's value without the policies, which may override or extend it."""
    return found.get("queue_value", found["value"] if found.get("source") == "queue" else None)


def _current(found: Any) -> list[object]:
    return [own_value(found), found.get("value")]


def _among(wanted: object, values: list[object]) -> bool:
    # Python's `==` would take True for 1.
    return any(encode(wanted) == encode(_normal("", it)) for it in values)


def _normal(name: str, value: object) -> object:
    match value:
        case timedelta():
            return to_millis(name, value)
        case float() if value.is_integer():
            return int(value)
        case Mapping():
            return normalize(value)
        case list() | tuple():
            return [_normal(name, it) for it in value]
    return value
