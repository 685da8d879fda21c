"""The schedules of the HTTP management client."""

from uuid import UUID

import pytest

from suite.broker import Broker
from suite.checks import LONG_MS, has, now_ms
from suite.clients import Connector, Fila, Management
from suite.http_peer import http_peer

AWKWARD = "eu/a b+c&d=%2F?#é"


def test_a_scheduled_message_reaches_a_worker(
    connect: Connector, fila: Fila, manage: Management, name: str
) -> None:
    worker = connect.worker(fila, fila.create(name), concurrency=1)
    message = {"payload": b"\xff\x00", "fairness_key": "acme", "headers": {"task_name": "report"}}
    created = manage("set_schedule", name, name="tick", every_ms=1000, id_header="id", message=message).ok()
    has(created, every_ms=1000, cron=None)
    has(created["message"], **message)
    delivery = worker.next()["message"]
    has(delivery, payload=message["payload"], fairness_key="acme")
    has(delivery["headers"], task_name="report", **{"x-schedule": "tick"})
    assert UUID(delivery["headers"]["id"])
    [listed] = manage("schedules", name).ok()["schedules"]
    manage("delete_schedule", name, name="tick").ok()
    assert listed["last_time"] >= int(delivery["headers"]["x-scheduled-at"])


def test_an_unchanged_set_changes_nothing(fila: Fila, manage: Management, broker: Broker, name: str) -> None:
    times = {"cron": "0 9 29 2 *", "time_zone": "Europe/Berlin", "spread_ms": 1500, "catch_up_ms": LONG_MS}
    message = {
        "payload": "é".encode(),
        "content_type": "text/plain",
        "ttl_ms": 2500,
        "weight": 3,
        "priority": 7,
    }
    created = manage("set_schedule", fila.create(name), name="leap", **times, message=message).ok()
    has(created, name="leap", **times, paused=False, last_time=None, missed=None)
    has(created["message"], **message)
    path = f"tanda/queues/{name}/schedules/leap"
    has(broker.api(path), **times, next_times=created["next_times"])
    assert len(created["next_times"]) == 3
    assert created["next_times"][0] > now_ms()
    assert manage("set_schedule", name, name="leap", **times, message=message).ok() == created
    broker.api(f"{path}/pause", "POST")
    paused = broker.api(path)
    has(manage("set_schedule", name, name="leap", **times, message=message).ok(), paused=True, next_times=[])
    assert broker.api(path) == paused


def test_only_replace_changes_the_tenant(fila: Fila, manage: Management, name: str) -> None:
    first, second = ({"name": "a", "cron": "@yearly", "message": {"fairness_key": it}} for it in "ag")
    manage("set_schedule", fila.create(name), **first).ok()
    manage("set_schedule", name, **second).error("http", "schedule_taken", status=409, retryable=False)
    has(manage("set_schedule", name, **second, replace=True).ok()["message"], fairness_key="g")


def test_a_wrong_schedule_is_refused_with_the_cause(fila: Fila, manage: Management, name: str) -> None:
    manage("set_schedule", name, name="a", cron="@daily").error("http", "queue_not_found", status=404)
    fila.create(name)
    for times, cause in (({"cron": "61 * * * *"}, "61"), ({"cron": "@daily", "time_zone": "Mars"}, "Mars")):
        error = manage("set_schedule", name, name="a", **times).error("http", status=400, retryable=False)
        assert cause in error["message"]
    manage("set_schedule", name, name="..", cron="@daily").error("other")
    manage("delete_schedule", name, name="a").error("http", "schedule_not_found", status=404)
    has(manage("schedules", name).ok(), schedules=[])


def test_a_misleading_pattern_has_a_warning(
    connect: Connector, fila: Fila, manage: Management, name: str
) -> None:
    assert not manage("set_schedule", fila.create(name), name=name, cron="0 9 * * 1").ok().get("warnings")
    for refused in ("*/90 * * * *", "0 9 1-7 * tue"):
        manage("set_schedule", name, name=name, cron=refused).error("http", "bad_request", status=400)
    cron = "15 10 ? * 6L"
    [warning] = manage("set_schedule", name, name=name, cron=cron).ok()["warnings"]
    assert "Quartz" in warning
    has(manage("schedules", name).ok()["schedules"][0], cron=cron, warnings=[warning])
    connect.driver.logged("check the cron pattern", name, "Quartz")


def test_names_and_keys_may_have_any_character(fila: Fila, manage: Management, name: str) -> None:
    def listed(**selection: str) -> list[str]:
        return [it["name"] for it in manage("schedules", name, **selection).ok().get("schedules") or []]

    fila.create(name)
    for schedule, key in ((AWKWARD, AWKWARD), ("keyless", ""), ("other", "acme")):
        reply = manage(
            "set_schedule", name, name=schedule, cron="@daily", paused=True, message={"fairness_key": key}
        )
        has(reply.ok(), name=schedule, paused=True)
    assert listed() == [AWKWARD, "keyless", "other"]
    assert listed(fairness_key=AWKWARD) == [AWKWARD]
    assert listed(fairness_key="") == ["keyless"]
    manage("delete_schedule", name, name=AWKWARD).ok()
    assert listed() == ["keyless", "other"]


def test_a_list_continues_after_an_empty_page(
    connect: Connector, fila: Fila, broker: Broker, name: str
) -> None:
    first = broker.api(f"tanda/queues/{fila.create(name)}/schedules/a", "PUT", {"cron": "@yearly"})
    missed = {"time": 1_700_000_000_001, "cause": "refused", "error": "the queue is full"}
    pages = [([first], AWKWARD), ([], "b"), ([first | {"name": "c", "missed": missed}], None)]
    responses = [(200, {"schedules": page, "next_cursor": cursor, "total": 9}) for page, cursor in pages]
    with http_peer(*responses) as (url, requests):
        found = connect.management(url)("schedules", name, fairness_key="acme").ok()["schedules"]
    assert [(it["name"], it.get("missed")) for it in found] == [("a", None), ("c", missed)]
    assert [it.query.get("cursor") for it in requests] == [None, AWKWARD, "b"]
    assert [it.query.get("fairness_key") for it in requests] == ["acme"] * 3


@pytest.mark.parametrize(("status", "code"), [(409, "needs_finalize"), (429, "too_many_schedules")])
def test_a_refusal_has_its_code(connect: Connector, status: int, code: str) -> None:
    with http_peer((status, {"error": {"code": code, "message": "refused"}})) as (url, _):
        connect.management(url)("set_schedule", "q", name="a", cron="@daily").error(
            "http", code, status=status
        )
