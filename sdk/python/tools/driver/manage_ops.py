"""The `manage.*` commands."""

import ssl
from base64 import b64decode, b64encode
from dataclasses import asdict
from datetime import datetime, timedelta
from typing import Any

from tanda.management import (
    AsyncManagement,
    Controls,
    FinalJob,
    JobBatch,
    Management,
    MessageInfo,
    Removal,
    RemovalList,
    RemovalStatus,
    Schedule,
)

from .arguments import to_limits, to_message
from .context import Context, in_seconds, unix_ms

_DURATIONS = "every", "spread", "catch_up", "ttl"


async def run(context: Context, op: str, manager: str, **fields: Any) -> dict[str, Any]:
    if op == "open":
        if "tls" in fields:
            fields["tls"] = ssl.create_default_context(cafile=fields["tls"]["ca"])
        context.handles[manager] = (Management if context.blocking else AsyncManagement)(**fields)
        return {}
    if "duration_ms" in fields:
        fields["duration"] = fields.pop("duration_ms") / 1000
    if op == "set_schedule":
        message = fields.pop("message", {})
        fields = in_seconds(fields | message | {"payload": b64decode(message.get("payload", ""))})
    names = [fields.pop(it) for it in ("queue", "message", "removal") if it in fields]
    if "limits" in fields:
        fields["limits"] = to_limits(fields["limits"])
    if then := fields.get("then"):
        fields["then"] = FinalJob(**then | {"payload": b64decode(then.get("payload", ""))})
    if op == "send_job_batch":
        names.insert(0, context.handles[fields.pop("client")].producer)
        fields["messages"] = (to_message(**it) for it in fields["messages"])
    match await context.call(getattr(context.handles[manager], op), *names, **fields):
        case bool(created):
            return {"created": created}
        case int(purged):
            return {"purged": purged}
        case Controls() | JobBatch() | Removal() | RemovalList() | RemovalStatus() as record:
            return asdict(record)
        case MessageInfo(id, queue, message, history, had_left, outcome):
            state = message and message["state"]
            ending = {"had_left": had_left, "outcome": outcome and asdict(outcome)}
            return {"id": str(id), "queue": queue, "state": state, **ending, **asdict(history)}
        case Schedule() as schedule:
            return asdict(schedule, dict_factory=_fields_json)
        case list(batches) if op == "job_batches":
            return {"batches": [asdict(it) for it in batches]}
        case list(schedules):
            return {"schedules": [asdict(it, dict_factory=_fields_json) for it in schedules]}
    return {}


def _fields_json(fields: list[tuple[str, object]]) -> dict[str, object]:
    return {f"{name}_ms" if name in _DURATIONS else name: _value_json(it) for name, it in fields}


def _value_json(value: object) -> object:
    match value:
        case bytes():
            return b64encode(value).decode()
        case timedelta():
            return value // timedelta(milliseconds=1)
        case datetime():
            return unix_ms(value)
        case list():
            return [_value_json(it) for it in value]
    return value
