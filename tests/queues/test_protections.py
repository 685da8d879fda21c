"""The status and the commands report each limit that does not work as it is set."""

import json

from checks import having, until
from clients import Clients, listed

HOUR_MS = 3_600_000


def throttle(**fields):
    return [{"name": "api", "max_deliveries": 10, "window_ms": HOUR_MS, **fields}]


def test_conflicts_and_dropped_limits_are_named_at_once(start_broker):
    broker = start_broker("--shards=2", "--attention-threshold=1s")
    by_cost = {"cost-header": "cost", "throttles": throttle(counts="cost")}
    with Clients(broker) as clients:
        clients.create("a", {"throttles": throttle()})
        clients.create("b", {"throttles": throttle(key=["fairness-key"])})
        assert listed(broker, "throttle_conflict")["subject"] == {"throttle": "api"}
        assert len(broker.api("GET", "throttles")["throttles"]) == 2
        clients.update("b", by_cost)
        listed(broker, "cost_conflict")
        assert "choose one with counts" in broker.tanda(
            "throttle", "limit", "api", "9/1h", status=1
        )
        clients.update("a", by_cost)
        until(lambda: broker.api("GET", "attention")["status"] == "ok", "the conflict has ended")
        assert "10 in 1h no longer applies" in broker.tanda("throttle", "limit", "api", "20/1s")


def test_apply_warns_of_conflicts_and_of_overrides_without_a_throttle(start_broker, tmp_path):
    broker = start_broker()

    def apply(settings_of_a, settings_of_b):
        queues = [("a", settings_of_a), ("b", settings_of_b)]
        limits = [{"max_deliveries": 1, "window_ms": HOUR_MS}]
        document = {
            "queues": [{"name": name, "type": "fila", "settings": it} for name, it in queues],
            "tanda_throttle_limits": [{"throttle": "api", "bucket": [], "limits": limits}],
        }
        (tmp_path / "file.json").write_text(json.dumps(document))
        return broker.tanda("definitions", "apply", "file.json", "--yes")

    plain = {"throttles": throttle()}
    by_cost = {"cost-header": "cost", "throttles": throttle(counts="cost")}
    assert "warning" not in apply(plain, plain)
    assert "another key than" in apply(plain, {"throttles": throttle(key=["fairness-key"])})
    assert "another value of counts than" in apply(plain, by_cost)
    assert "the key and unit of 1 override" in apply(by_cost, by_cost)
    renamed = {"throttles": throttle(name="other")}
    assert "the key and unit of 1 override" in apply(renamed, renamed)


def test_the_status_names_the_state_that_fills_a_virtual_host(start_broker):
    broker = start_broker("--memory-limit=48MiB", "--attention-threshold=1s")
    schedule = {"cron": "@yearly", "message": {"payload": "x" * 16_000}}
    broker.api("POST", "queues/q/settings", {})
    answers = (broker.http("PUT", f"queues/q/schedules/{it}", schedule) for it in range(2_000))
    assert "low on memory" in str(next(body for status, body in answers if status >= 300))
    (entry,) = until(lambda: broker.api("GET", "attention").get("quotas"), "the host is listed")
    assert entry == having(name="/", code="memory_share")
    assert "The memory holds: schedules" in broker.tanda("status", status=4)
