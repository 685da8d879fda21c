"""Fila: sending, credit, leases and scheduling."""

import random

import pytest

from suite.broker import FILA_FRAME_BYTES_MAX
from suite.checks import has, now_ms, sleep_until
from suite.driver import failed
from suite.fila_peer import Code

BY_TENANT = [{"kind": "header", "name": "tenant"}]


@pytest.mark.smoke
def test_delivery_keeps_every_field(fila, broker, name):
    fila.create(name, visibility_timeout_ms=45_000)
    fields = {"headers": {"a": "1", "ü": "🐎", "empty": ""}, "fairness_key": "acme", "weight": 3}
    before = now_ms()
    receipt = fila.send(name, bytes(range(256)), **fields).ok()
    has(receipt, duplicate=False)
    delivery = fila.subscribe(name).next()
    has(delivery, id=receipt["id"], queue=name, payload=bytes(range(256)), attempt=1, redrives=0, **fields)
    assert before - 1000 <= delivery["enqueued_at_ms"] <= delivery["leased_at_ms"] <= now_ms() + 1000
    assert delivery["lease_expires_at_ms"] == delivery["leased_at_ms"] + 45_000
    assert [it["id"] for it in broker.api(f"tanda/queues/{name}/messages")["messages"]] == [receipt["id"]]
    fila.ack(delivery)
    broker.wait_for(name, depth=0, in_flight=0)
    fila.settle("ack", delivery).error("server", Code.MESSAGE_NOT_FOUND, retryable=False)


def test_mixed_batch_answers_per_item(connect, fila, broker, name):
    forbidden = fila.create(f"other-{name}")
    fila.create(name)
    key = broker.api("tanda/keys", "POST", {"name": name, "grants": [{"kind": "produce", "pattern": "t*"}]})
    messages = [{"queue": queue, "payload": b"x"} for queue in (name, f"{name}-missing", forbidden, name)]
    producer = connect.fila(broker, api_key=key["key"])
    first, missing, refused, last = producer.call("send_batch", messages=messages).ok()["results"]
    failed(missing, "server", Code.QUEUE_NOT_FOUND, retryable=False, outcome_unknown=False)
    failed(refused, "server", Code.FORBIDDEN)
    assert [it["id"] for it in fila.subscribe(name).take(2)] == [first["ok"]["id"], last["ok"]["id"]]
    broker.wait_for(forbidden, depth=0)
    producer.start_subscribe(name)[1].error("server", Code.FORBIDDEN)


def test_concurrent_sends_get_their_own_results(fila, name):
    fila.create(name)
    messages = [{"queue": name if n % 10 else f"{name}-missing", "payload": b"%d" % n} for n in range(60)]
    results = fila.call("send_many", messages=messages).ok()["results"]
    for result in results[::10]:
        failed(result, "server", Code.QUEUE_NOT_FOUND)
    sent = {result["ok"]["id"]: b"%d" % n for n, result in enumerate(results) if n % 10}
    assert {it["id"]: it["payload"] for it in fila.subscribe(name).take(54)} == sent


def test_automatic_batches_stay_within_the_request_limit(connect, small_body_broker, name):
    fila = connect.fila(small_body_broker)
    messages = [{"queue": fila.create(name), "payload": bytes(20_000)}] * 100
    assert all(it.get("ok") for it in fila.call("send_many", messages=messages).ok()["results"])
    small_body_broker.wait_for(name, depth=100)


def test_bodies_above_the_frame_limit(fila, name):
    subscription = fila.subscribe(fila.create(name))
    for payload in (random.randbytes(3 * FILA_FRAME_BYTES_MAX + 17), b""):
        fila.send(name, payload).ok()
        has(subscription.next(), payload=payload)


def test_credit_is_per_subscription(fila, broker, name):
    other = fila.create(f"{name}-other")
    fila.fill(fila.create(name), [b"0", b"1", b"2"])
    fila.fill(other, [b"x"] * 3)
    subscription = fila.subscribe(name, prefetch=2)
    first, _ = subscription.take(2)
    subscription.assert_quiet()
    fila.ack(*fila.subscribe(other, prefetch=3).take(3))
    broker.wait_for(name, depth=1, in_flight=2)
    fila.ack(first)
    has(subscription.next(), payload=b"2")


def test_cancelling_keeps_leases(fila, broker, name):
    subscription = fila.subscribe(fila.create(name))
    fila.send(name).ok()
    delivery = subscription.next()
    subscription.assert_quiet()
    subscription.cancel()
    has(subscription.pull().ok(), end=True)
    broker.wait_for(name, active_consumers=0)
    fila.send(name).ok()
    broker.wait_for(name, depth=1, in_flight=1)
    fila.ack(delivery)
    broker.wait_for(name, depth=1, in_flight=0)


def test_deleting_the_queue_ends_the_subscription(fila, name):
    fila.start_subscribe(name)[1].error("server", Code.QUEUE_NOT_FOUND)
    subscription = fila.subscribe(fila.create(name))
    fila.admin("delete_queue", name=name).ok()
    subscription.pull().error("server", Code.QUEUE_NOT_FOUND)


def test_failures_count_attempts_and_redrive_keeps_the_id(fila, broker, name):
    [sent] = fila.fill(fila.create(name, max_attempts=3, backoff="none"), [b"x"])
    subscription = fila.subscribe(name)
    first = subscription.next()
    fila.settle("nack", first, error="failed").ok()
    second = subscription.next()
    # An extension also shortens a lease.
    fila.settle("extend", second, by_ms=1).ok()
    third = subscription.next()
    assert [(it["id"], it["attempt"]) for it in (first, second, third)] == [(sent, 1), (sent, 2), (sent, 3)]
    fila.settle("nack", third, error="failed").ok()
    broker.wait_for(f"{name}.dlq", depth=1)
    broker.wait_for(name, depth=0, in_flight=0)
    has(fila.admin("redrive", name=f"{name}.dlq", count=0, reclassify="all").ok(), redriven=1)
    has(subscription.next(), id=sent, attempt=1, redrives=1)


def test_nothing_arrives_before_a_delay_ends(fila, name):
    subscription = fila.subscribe(fila.create(name, backoff="fixed", backoff_initial_ms=60_000))
    fila.send(name, delay_ms=300).ok()
    first = subscription.next()
    assert first["leased_at_ms"] >= first["enqueued_at_ms"] + 300
    fila.settle("nack", first, error="later", retry_after_ms=300).ok()
    second = subscription.next()
    assert second["leased_at_ms"] >= first["leased_at_ms"] + 300
    # Zero is a delay too, and overrides the backoff.
    fila.settle("nack", second, error="now", retry_after_ms=0).ok()
    has(subscription.next(), attempt=3)


def test_extension_prevents_redelivery(fila, broker, name):
    subscription = fila.subscribe(fila.create(name, visibility_timeout_ms=1500, backoff="none"))
    fila.send(name).ok()
    delivery = subscription.next()
    expiry = fila.settle("extend", delivery, by_ms=60_000).ok()["lease_expires_at_ms"]
    assert delivery["leased_at_ms"] + 60_000 <= expiry <= now_ms() + 61_000
    sleep_until(delivery["lease_expires_at_ms"])
    subscription.assert_quiet()
    fila.ack(delivery)
    broker.wait_for(name, depth=0, in_flight=0)


def test_lost_lease_is_reported(fila, broker, name):
    fila.fill(fila.create(name, max_attempts=1), [b"x"])
    delivery = fila.subscribe(name).next()
    fila.settle("extend", delivery, by_ms=1).ok()
    broker.wait_for(f"{name}.dlq", depth=1)
    fila.settle("extend", delivery, by_ms=1000).error("server", Code.MESSAGE_NOT_FOUND)
    fila.settle("nack", delivery, error="late").error("server", Code.MESSAGE_NOT_FOUND)


def test_weights_decide_shares(fila, name):
    fila.fill(fila.create(name), [b"x"] * 30, fairness_key="light")
    fila.fill(name, [b"x"] * 30, fairness_key="heavy", weight=3)
    keys = [delivery["fairness_key"] for delivery in fila.subscribe(name, prefetch=20).take(20)]
    assert (keys.count("light"), keys.count("heavy")) == (5, 15)


def test_ordering_group_has_one_message_in_flight(fila, broker, name):
    fila.create(name, ordering="key", ordering_key=BY_TENANT)
    fila.fill(name, [b"a1", b"a2"], headers={"tenant": "a"})
    fila.fill(name, [b"b1"], headers={"tenant": "b"})
    fila.send(name).error("server", Code.ORDERING_KEY_MISSING)
    subscription = fila.subscribe(name)
    heads = {delivery["payload"]: delivery for delivery in subscription.take(2)}
    assert set(heads) == {b"a1", b"b1"}
    broker.wait_for(name, behind=1, in_flight=2)
    fila.ack(heads[b"a1"])
    has(subscription.next(), payload=b"a2")


def test_other_ordering_modes(fila, broker, name):
    whole = fila.create(f"{name}-whole", ordering="queue")
    fila.fill(whole, [b"x"] * 3)
    broker.wait_for(whole, ready=1, behind=2)
    fila.create(name, ordering="key", ordering_key=BY_TENANT, when_ordering_key_missing="unordered")
    fila.fill(name, [b"x"] * 3)
    broker.wait_for(name, ready=3, behind=0)


def test_duplicate_returns_the_first_id(fila, broker, name):
    first = fila.send(fila.create(name), b"1", idempotency_key="k").ok()
    has(fila.send(name, b"2", idempotency_key="k").ok(), id=first["id"], duplicate=True)
    broker.wait_for(name, depth=1)

    hashed = fila.create(f"{name}-hashed", dedup_key=[{"kind": "payload_hash"}, {"kind": "headers_hash"}])
    messages = [{"queue": hashed, "payload": payload} for payload in (b"a", b"b", b"a")]
    results = [it["ok"] for it in fila.call("send_batch", messages=messages).ok()["results"]]
    assert [bool(it.get("duplicate")) for it in results] == [False, False, True]
    assert results[2]["id"] == results[0]["id"]


def test_throttle_holds_across_consumers(connect, fila, broker, name):
    throttle = {"name": name, "limits": [{"max_deliveries": 2, "window_ms": 600_000}], "key": BY_TENANT}
    fila.subscribe(fila.create(name), throttles=[throttle])
    connect.fila(broker).subscribe(name)
    for tenant in "ab":
        fila.fill(name, [b"x"] * 5, headers={"tenant": tenant})
    broker.wait_for(name, in_flight=4, throttled=6, active_consumers=2)


def test_conflicting_and_invalid_throttles_fail(fila, name):
    throttle = {"name": name, "limits": [{"max_deliveries": 2, "window_ms": 1000}]}
    fila.subscribe(fila.create(name), throttles=[throttle])
    _, conflicting = fila.start_subscribe(name, throttles=[throttle | {"key": BY_TENANT}])
    conflicting.error("server", Code.THROTTLE_CONFLICT)
    invalid = {"name": f"{name}-zero", "limits": [{"max_deliveries": 0, "window_ms": 1000}]}
    fila.start_subscribe(name, throttles=[invalid])[1].error("server", Code.INVALID_THROTTLE)


CLASSIFY = """
function on_enqueue(msg)
    if msg.headers.bad then error("bad message") end
    return { fairness_key = msg.headers.tenant, weight = 4 }
end"""


def test_script_classifies_and_rejects(fila, name):
    fila.admin("create_queue", name=name, on_enqueue="not lua").error("server", Code.LUA_COMPILATION_ERROR)
    fila.create(name, on_enqueue=CLASSIFY)
    fila.send(name, headers={"bad": "1"}).error("server", Code.SCRIPT_ERROR, retryable=False)
    fila.send(name, headers={"tenant": "acme"}, fairness_key="claimed").ok()
    has(fila.subscribe(name).next(), fairness_key="acme", weight=4)


def test_script_parks_until_it_is_removed(fila, name):
    fila.create(name, on_enqueue=CLASSIFY, script_failure="park")
    [sent] = fila.fill(name, [b"x"], headers={"bad": "1"})
    stats = fila.admin("queue_stats", name=name).ok()
    has(stats, unclassified=1)
    assert abs(stats["oldest_unclassified_at_ms"] - now_ms()) < 60_000
    fila.admin("update_queue", name=name, on_enqueue="").ok()
    has(fila.subscribe(name).next(), id=sent)


def test_script_dead_letters_by_the_error_text(fila, name):
    script = 'function on_failure(msg) if msg.error == "fatal é" then return { action = "dlq" } end end'
    [sent] = fila.fill(fila.create(name, on_failure=script, backoff="none", max_attempts=9), [b"x"])
    subscription = fila.subscribe(name)
    fila.settle("nack", subscription.next(), error="transient").ok()
    fila.settle("nack", subscription.next(), error="fatal é").ok()
    has(fila.subscribe(f"{name}.dlq").next(), id=sent, queue=f"{name}.dlq")
