"""`tanda queue restore` reads the backups of every release."""

import json
from collections.abc import Callable
from pathlib import Path
from urllib.parse import quote

import pytest

from broker import Broker, Json, unpack

FIXTURES = ["format-1", "queues-0.1.1", "format-5-clock", "format-6-groups"]
FIELDS = ["id", "fairness_key", "payload", "headers"]


@pytest.mark.parametrize("fixture", FIXTURES)
def test_a_queue_restore_has_the_messages_of_a_whole_restore(
    start_broker: Callable[..., Broker], tmp_path: Path, fixture: str
) -> None:
    unpack(fixture, "backup", tmp_path)
    broker = start_broker("--clock-trust-after-reboot=false")

    def messages(name: str) -> list[Json]:
        page = broker.api("GET", f"queues/{quote(name)}/messages")
        return [{field: it[field] for field in FIELDS} for it in page["messages"]]

    def restore(name: str) -> Json:
        source = f"--from={tmp_path / 'backup.tanda'}"
        output = broker.tanda("queue", "restore", name, source, "--yes", "--json")
        return json.loads(output[output.index("{") : output.rindex("}") + 1])

    restored = 0
    for name in [it["name"] for it in broker.api("GET", "queues")["queues"]]:
        # A waiting dead letter would take the room that the purge frees in a full queue.
        if not name.startswith("full-") and (before := messages(name)):
            assert restore(name)["restored"] == 0, name
            broker.api("POST", f"queues/{quote(name)}/purge")
            counts = restore(name)
            restored += counts["restored"]
            # This broker has ignored the fixture's age, but the command follows the system clock.
            assert messages(name) == ([] if counts["expired"] == len(before) else before), name
    assert restored > 0
