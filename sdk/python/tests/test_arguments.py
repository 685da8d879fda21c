"""The values that arguments accept, and the comparison of a queue's settings."""

import asyncio
import inspect
import re
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from typing import Any
from uuid import uuid4

import pytest
from queue_peer import queue_peer
from test_fila_codec import call_admin

import tanda
from tanda import fila, firemq
from tanda.fila._message import encode_message
from tanda.fila.testing import FakeDelivery
from tanda.management import Management
from tanda.management._http import Http, encode

MINUTE = timedelta(minutes=1)
ID = uuid4()


def encoded(queue: Any = "jobs", **fields: Any) -> bytes:
    return encode_message(fila.Message(queue, b"", **fields))


@pytest.mark.parametrize(
    ("name", "value", "plain"),
    [
        *[
            (name, it, str(it))
            for name in ("fairness_key", "idempotency_key")
            for it in (0, 42, ID)
        ],
        *[(name, it, 60) for name in ("delay", "ttl") for it in (MINUTE, Decimal(60))],
        ("delay", -0.002, 0),
        ("delay", -MINUTE, 0),
        ("delay", datetime(2020, 1, 1, tzinfo=UTC), 0),
    ],
)
def test_a_message_converts_common_values(name: str, value: object, plain: object) -> None:
    assert encoded(**{name: value}) == encoded(**{name: plain})


@pytest.mark.parametrize(
    ("call", "text"),
    [
        (lambda: encoded(queue=7), "queue is 7"),
        (lambda: encoded(fairness_key=1.5), "fairness_key is 1.5"),
        (lambda: encoded(fairness_key=True), "fairness_key is True"),
        (lambda: encoded(idempotency_key=b"a"), "idempotency_key is b'a'"),
        (lambda: encoded(delay="5"), "delay is '5'"),
        (lambda: encoded(delay=datetime.max), "give it a time zone"),
        (lambda: fila.Message.json("jobs", {1}), "has the type set; convert it"),
        (lambda: encoded(ttl=-MINUTE), "ttl is datetime.timedelta"),
        (lambda: encoded(weight="2"), "weight is '2'"),
        (lambda: encoded(priority="high"), "priority is 'high'"),
        (lambda: encoded(headers={"tenant": 7}), "header 'tenant' has the type int"),
        (lambda: encoded(headers=["a"]), "headers has the type list"),
        (lambda: FakeDelivery(b"").nack(KeyError()), "error is KeyError()"),
        (lambda: FakeDelivery(b"").nack(retry_after="1s"), "retry_after is '1s'"),
        (lambda: FakeDelivery(b"").extend(None), "seconds is None"),
        (lambda: fila.Limit(1, "1s"), "per is '1s'"),
        (lambda: fila.AsyncClient(request_timeout="5"), "request_timeout is '5'"),
        (lambda: fila.AsyncClient(reconnect_delay=1), "reconnect_delay is 1"),
        (lambda: fila.AsyncClient(max_in_flight="8"), "max_in_flight is '8'"),
        (lambda: firemq.AsyncClient(heartbeat="5"), "heartbeat is '5'"),
        (lambda: Management("http://broker.invalid", timeout=None), "timeout is None"),
    ],
)
def test_a_wrong_value_is_named(call: Callable[[], object], text: str) -> None:
    with pytest.raises(tanda.InvalidArgumentError, match=re.escape(text)):
        call()


def test_a_delay_can_be_a_time() -> None:
    millis = int.from_bytes(encoded(delay=datetime.now(UTC) + 60 * MINUTE)[-9:-1])
    assert 3_000_000 < millis <= 3_600_000


def test_json_has_a_uuid_as_text() -> None:
    assert FakeDelivery(fila.Message.json("jobs", {"id": ID})).json() == {"id": str(ID)}


def test_a_client_takes_a_timedelta_for_every_duration() -> None:
    names = "keepalive", "connect_timeout", "request_timeout", "reconnect_wait"
    with queue_peer() as peer:
        options = dict.fromkeys(names, MINUTE)
        client = fila.Client(peer.address, reconnect_delay=(MINUTE, MINUTE), **options)
        client.producer.submit(fila.Message("jobs", b"")).result(MINUTE)
        throttles = [fila.Throttle("api", [fila.Limit(1, MINUTE)])]
        assert client.consumer.subscribe("jobs", throttles=throttles).receive(timedelta()) is None
        durations = dict.fromkeys(("grace", "timeout", "renew_interval"), MINUTE)
        for name in durations:
            with pytest.raises(tanda.InvalidArgumentError, match=f"{name} is '5'"):
                client.consumer.work("jobs", print, **{name: "5"})
        worker = client.consumer.work("jobs", print, **durations)
        with pytest.raises(tanda.InvalidArgumentError, match="grace is '5'"):
            worker.stop("5")
        worker.stop(MINUTE)
        client.close(MINUTE)


@pytest.mark.parametrize("method", ["create_queue", "update_queue"])
def test_administration_takes_a_timedelta_for_every_duration(method: str) -> None:
    parameters = inspect.signature(getattr(fila.AsyncAdmin, method)).parameters
    names = [name for name, it in parameters.items() if "Duration" in str(it.annotation)]
    sent: list[object] = []
    for fields in (dict.fromkeys(names, MINUTE), dict.fromkeys(names, 60)):
        call_admin(lambda it, fields=fields: getattr(it, method)("jobs", **fields), bytes(3), sent)
    assert len(names) == 5 and sent[0] == sent[1]


def test_firemq_writes_a_timedelta_in_milliseconds() -> None:
    def frame(duration: Any) -> bytearray:
        properties = firemq.Properties(expiration=duration)
        message = firemq.Message("jobs", b"", headers={"x-delay": duration}, properties=properties)
        return firemq.AsyncClient(heartbeat=MINUTE)._publisher.encode(message)

    assert frame(MINUTE) == frame(60_000)


class Api:
    """Replaces the HTTP requests. The queue exists, and has `settings`."""

    def __init__(self) -> None:
        self.settings: dict[str, Any] = {
            "priority-header": {"value": "tanda-priority", "source": "queue"},
            "ttl-header": {"value": "tanda-ttl-ms", "source": "queue"},
        }
        self.changes: list[object] = []
        self.management = Management("http://broker.invalid", vhost="/")

    def request(self, method: str, path: str, body: object = None) -> bytes:
        encode(body)
        if method == "POST":
            raise tanda.ManagementError("", 409, "queue_exists")
        if method != "GET":
            self.changes.append(body)
        return encode({"name": "jobs", "settings": self.settings}).encode()


@pytest.fixture
def api(monkeypatch: pytest.MonkeyPatch) -> Api:
    monkeypatch.setattr(Http, "request", (api := Api()).request)
    return api


def test_controls_convert_keys_and_durations(api: Api) -> None:
    api.management.pause("jobs", fairness_key=7, duration=MINUTE)
    api.management.resume("jobs", fairness_key=ID)
    api.management.limit_key("jobs", 0, limit=1)
    assert api.changes == [
        {"fairness_key": "7", "duration_ms": 60_000},
        {"fairness_key": str(ID)},
        {"fairness_key": "0", "limit": 1},
    ]


@pytest.mark.parametrize(
    ("wanted", "value"),
    [
        (90_000.0, 90_000),
        (timedelta(seconds=90), 90_000),
        (
            ({"window_ms": MINUTE, "max_deliveries": 5.0},),
            [{"max_deliveries": 5, "window_ms": 60_000}],
        ),
    ],
)
def test_a_current_or_replaced_value_changes_nothing(api: Api, wanted: Any, value: Any) -> None:
    for found in ({"value": value}, {"value": 2, "replaced": [3, value]}):
        api.settings["setting"] = {"source": "queue", **found}
        assert api.management.ensure_queue("jobs", {"setting": wanted}) is False
    assert api.changes == []
    api.management.ensure_queue("jobs", {"setting": wanted}, update=True)
    assert encode(api.changes) == encode([{"setting": value}])


@pytest.mark.parametrize("wanted", [8, 1.5, True])
@pytest.mark.parametrize("history", [{}, {"replaced": [1]}])
def test_a_value_that_the_queue_never_had_differs(api: Api, wanted: Any, history: Any) -> None:
    api.settings["max-in-flight"] = {"value": 2, "source": "queue", **history}
    with pytest.raises(tanda.ManagementError, match="max-in-flight is 2, not") as refusal:
        api.management.ensure_queue("jobs", {"max-in-flight": wanted})
    assert refusal.value.code == "settings_differ" and api.changes == []


def test_a_header_that_an_update_has_removed_stays_removed(api: Api) -> None:
    api.settings["ttl-header"] = {"value": None, "source": "default", "replaced": ["tanda-ttl-ms"]}
    api.management.ensure_queue("jobs")
    assert api.changes == []


LONG, MANY = "x" * 70_000, range(70_000)


def admin():
    return fila.AsyncClient().admin


def subscribe(queue="jobs", **options):
    return fila.AsyncClient().consumer.subscribe(queue, **options)


@pytest.mark.parametrize(
    ("call", "text"),
    [
        (lambda: encoded(headers=dict.fromkeys(map(str, MANY), "")), "message has 70000 headers"),
        (lambda: encoded(headers={"trace": LONG}), "the header 'trace' has 70000 bytes"),
        (lambda: encoded(headers={LONG: ""}), "a header's name has 70000 bytes"),
        (lambda: encoded(headers={"trace": "\ud800"}), "the header 'trace' has a surrogate"),
        (lambda: encoded(fairness_key=LONG), "fairness_key has 70000 bytes"),
        (lambda: encoded(idempotency_key=LONG), "idempotency_key has 70000 bytes"),
        (lambda: encoded(weight=-1), "weight is -1"),
        (lambda: subscribe(LONG), "queue has 70000 bytes"),
        (lambda: subscribe(prefetch=2**32), "prefetch is 4294967296"),
        (lambda: admin().create_queue(LONG), "name has 70000 bytes"),
        (lambda: admin().create_queue("jobs", max_attempts=-1), "max_attempts is -1"),
        (lambda: admin().update_queue("jobs", max_attempts=1.5), "max_attempts is 1.5"),
        (lambda: admin().update_queue("jobs", backoff="linear"), "backoff is 'linear'"),
        (lambda: admin().redrive("jobs.dlq", count=-1), "count is -1"),
        (lambda: admin().set_config("key", LONG), "value has 70000 bytes"),
        (lambda: admin().throttle_bucket("api", *map(str, MANY)), "values has 70000 items"),
        (lambda: admin().drain_node("2"), "node_id is '2'"),
    ],
)
def test_a_value_that_the_protocol_cannot_hold_is_named_with_advice(call, text):
    with pytest.raises(tanda.InvalidArgumentError, match=re.escape(text) + ".*; [a-z]"):
        asyncio.run(call())
