"""Compares the settings of an existing queue with the requested ones."""

from collections.abc import Mapping
from typing import Any

from .._errors import ManagementError
from .._options import PRIORITY_HEADER, TTL_HEADER
from ._http import encode

DEFAULTS = {"priority-header": PRIORITY_HEADER, "ttl-header": TTL_HEADER}
_SCRIPTS = ("on-enqueue", "on-failure")


def changes(queue: Any, settings: Mapping[str, object], update: bool) -> dict[str, object]:
    """Return what the queue lacks. Without `update`, that may only be an unset default."""
    patch, conflicts = {}, []
    for name, wanted in {**DEFAULTS, **settings}.items():
        found = queue["settings"].get(name, {})
        if _matches(found, wanted):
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


def _matches(found: Any, wanted: object) -> bool:
    # `queue_value` is the queue's own value, where a policy overrides it.
    own = found.get("queue_value", found["value"] if found.get("source") == "queue" else None)
    return encode(wanted) in (encode(own), encode(found.get("value")))
