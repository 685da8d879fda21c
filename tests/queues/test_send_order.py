"""A quota that refuses some requests of `tanda send` does not reorder its jobs."""

import json
from collections.abc import Callable
from pathlib import Path

from broker import Broker

COUNT = 12_000


def test_a_publish_rate_keeps_the_order(
    start_broker: Callable[..., Broker], tmp_path: Path
) -> None:
    broker, file = start_broker(), tmp_path / "jobs.txt"
    broker.tanda("queue", "create", "ledger", "--ordering=queue")
    broker.tanda("quota", "set", "vhost", "/", "--max-publish-rate=3000")
    file.write_text("".join(f"{it}\n" for it in range(COUNT)))
    with file.open() as lines:
        url = f"--url=http://127.0.0.1:{broker.ports['http']}"
        broker.tanda("send", "ledger", "--quiet", url, stdin=lines.fileno())
    stored = json.loads(broker.tanda("--json", "queue", "peek", "ledger", f"--limit={COUNT}"))
    assert [int(it["payload"]) for it in stored["messages"]] == list(range(COUNT))
