"""The `manage.*` commands."""

import ssl
from dataclasses import asdict
from typing import Any

from tanda.management import AsyncManagement, Management, MessageInfo, Removal

from .context import Context


async def run(context: Context, op: str, manager: str, **fields: Any) -> dict[str, Any]:
    if op == "open":
        if "tls" in fields:
            fields["tls"] = ssl.create_default_context(cafile=fields["tls"]["ca"])
        context.handles[manager] = (Management if context.blocking else AsyncManagement)(**fields)
        return {}
    if "duration_ms" in fields:
        fields["duration"] = fields.pop("duration_ms") / 1000
    names = [fields.pop(it) for it in ("queue", "message") if it in fields]
    match await context.call(getattr(context.handles[manager], op), *names, **fields):
        case bool(created):
            return {"created": created}
        case Removal() as removal:
            return asdict(removal)
        case MessageInfo(id, queue, message, history):
            state = message and message["state"]
            return {"id": str(id), "queue": queue, "state": state, **asdict(history)}
    return {}
