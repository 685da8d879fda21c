"""Counters, leases, locks, barriers, semaphores and rate limits."""

import socket

import pytest

from checks import (
    HOUR_MS,
    IN_AN_HOUR,
    RECENT,
    UNSET_TIME,
    assert_waiting,
    check,
    elapse,
    fails,
    now_ms,
    shows,
    time_after,
    until,
)
from client import CANCEL

I64_MAX = 2**63 - 1
FREE = {"owner": "", "expires_at": UNSET_TIME}
MINE = {"owner": "me", "token": "mine"}
YOURS = {"owner": "you", "token": "yours"}

leases_and_locks = pytest.mark.parametrize(
    ("type", "acquire", "release"),
    [("lease", "ACQUIRE", "RELEASE"), ("lock", "TRY_LOCK", "UNLOCK")],
)


def cancel(client, waiter):
    assert_waiting(client, waiter)
    client.request(CANCEL, request_id=waiter)
    with fails("ERROR"):
        client.result(waiter)


def test_atomic_counter(new):
    check(new("atomic_counter"), ("LOAD", {}, 0), shows(0))
    check(new("atomic_counter", initial="7"), shows(7))
    check(
        new("atomic_counter", initial=-5),
        ("ADD", {"delta": 7}, 2),
        ("CAS", {"old": 1, "new": 9}, False),
        ("LOAD", {}, 2),
        ("CAS", {"old": 2, "new": I64_MAX}, True),
        ("ADD", {"delta": 1}, -I64_MAX - 1),
        ("ADD", {"delta": -1}, I64_MAX),
        shows(I64_MAX),
    )


@pytest.mark.parametrize("type", ["atomic_counter", "integer"])
def test_concurrent_additions_are_atomic(new, type):
    assert sorted(new(type, value=0).repeat(50, "ADD", delta=1)) == list(range(1, 51))


@leases_and_locks
def test_only_the_token_renews_and_releases(new, type, acquire, release):
    key = new(type)
    check(
        key,
        shows(FREE),
        ("RENEW", MINE, False),
        (release, MINE, False),
        *((acquire, {**MINE, "ttl_ms": ttl}, False) for ttl in (0, -1)),
        (acquire, {**MINE, "ttl_ms": 2 * HOUR_MS}, True),
        (acquire, MINE, False),
        (acquire, YOURS, False),
        ("RENEW", YOURS, False),
        (release, YOURS, False),
        ("RENEW", {"token": "mine", "ttl_ms": "1h"}, True),
        shows({"owner": "me", "expires_at": IN_AN_HOUR}),
    )
    assert key.call("TTL") == -1
    check(key, (release, {"token": "mine"}, True), shows(FREE), (acquire, YOURS, True))


@leases_and_locks
def test_the_default_duration_is_30_seconds(new, type, acquire, release):
    key, start_ms = new(type), now_ms()
    for operation in (acquire, "RENEW"):
        assert key.op(operation, **MINE) is True
        assert key.value()["expires_at"] == time_after(start_ms, 30_000)
        key.op("RENEW", token="mine", ttl_ms=HOUR_MS)
    assert key.op(release, token="mine") is True


@leases_and_locks
def test_an_expired_holder_can_release_but_not_renew(client, new, type, acquire, release):
    released, taken = new(type), new(type)
    for key in (released, taken):
        key.op(acquire, **MINE, ttl_ms=10)
    elapse(client, 30)
    check(
        released,
        ("RENEW", MINE, False),
        shows({"owner": "me", "expires_at": RECENT}),
        (release, MINE, True),
        shows(FREE),
    )
    check(taken, (acquire, YOURS, True), (release, MINE, False))
    check(taken, ("RENEW", MINE, False), ("RENEW", YOURS, True), (release, YOURS, True))


@leases_and_locks
def test_an_empty_token_holds_nothing(new, type, acquire, release):
    key = new(type)
    key.op(acquire, owner="me", token="")
    check(
        key,
        ("RENEW", {"token": ""}, False),
        (acquire, YOURS, True),
        (release, {"token": ""}, False),
    )


def test_held(new):
    key = new("lease")
    check(
        key,
        ("HELD", {}, False),
        ("ACQUIRE", MINE, True),
        ("HELD", {}, True),
        ("RELEASE", MINE, True),
        ("HELD", {}, False),
        ("ACQUIRE", {**MINE, "ttl_ms": 10}, True),
    )
    until(lambda: key.op("HELD") is False, "the lease expires")


@pytest.mark.parametrize(
    ("type", "acquire"), [("lease", "ACQUIRE"), ("lock", "TRY_LOCK"), ("semaphore", "TRY_ACQUIRE")]
)
def test_one_contender_wins_and_a_disconnect_releases_nothing(connect, new, type, acquire):
    key, holder = new(type), connect()
    assert key.through(holder).repeat(10, acquire, **MINE).count(True) == 1
    holder.socket.shutdown(socket.SHUT_WR)
    holder.read_to_end()
    assert key.op(acquire, **YOURS) is False


def test_a_barrier_of_one_does_not_wait(new):
    check(new("barrier"), shows({"target": 1}), ("WAIT", {}, True), ("WAIT", {}, True))


def test_a_barrier_releases_its_waiters_together_and_resets(client, connect, new):
    barrier = new("barrier", target=3)
    last = barrier.through(connect())
    for _ in range(2):
        waiters = [barrier.start("WAIT"), barrier.start("WAIT")]
        assert_waiting(client, *waiters)
        assert last.op("WAIT") is True
        assert all(client.result(it) is True for it in waiters)
    assert barrier.value() == {"target": 3}


def test_a_cancelled_waiter_of_a_barrier_stops_counting(client, new):
    barrier = new("barrier", target=2)
    cancel(client, barrier.start("WAIT"))
    waiter = barrier.start("WAIT")
    assert_waiting(client, waiter)
    assert barrier.op("WAIT") is True and client.result(waiter) is True


def test_semaphore(new):
    check(new("semaphore"), shows({"limit": 1, "in_use": 0}))
    check(
        new("semaphore", limit=2),
        ("RELEASE", {}, False),
        ("ACQUIRE", {}, True),
        ("TRY_ACQUIRE", {}, True),
        ("TRY_ACQUIRE", {}, False),
        ("STATS", {}, {"limit": 2, "in_use": 2}),
        ("RELEASE", {}, True),
        shows({"limit": 2, "in_use": 1}),
        ("RELEASE", {}, True),
        ("RELEASE", {}, False),
    )


def test_a_released_permit_passes_to_a_waiter_that_was_not_cancelled(client, connect, new):
    semaphore = new("semaphore")
    semaphore.op("ACQUIRE")
    cancel(client, semaphore.start("ACQUIRE"))
    waiter = semaphore.start("ACQUIRE")
    assert_waiting(client, waiter)
    assert semaphore.through(connect()).op("RELEASE") is True
    assert client.result(waiter) is True
    check(semaphore, ("RELEASE", {}, True), shows({"limit": 1, "in_use": 0}))


def test_rate_limit_bucket(new):
    check(
        new("rate_limit_bucket"), shows({"capacity": 100, "tokens": 100, "refill_per_second": 10})
    )
    check(
        new("rate_limit_bucket", capacity=10, refill_per_second=0),
        ("ALLOW", {}, True),
        ("ALLOW", {"cost": 2.5}, True),
        ("ALLOW", {"cost": 7}, False),
        ("ALLOW", {"cost": -5}, True),
        ("REMAINING", {}, 6.5),
        ("ALLOW", {"cost": 6.5}, True),
        ("ALLOW", {"cost": 0}, True),
        shows({"capacity": 10, "tokens": 0, "refill_per_second": 0}),
    )


def test_negative_options_of_a_bucket_mean_0(new):
    key = new("rate_limit_bucket", capacity=-1, refill_per_second=-1)
    check(key, ("ALLOW", {}, False), shows({"capacity": 0, "tokens": 0, "refill_per_second": 0}))


def test_a_bucket_refills_continuously(new):
    key = new("rate_limit_bucket", capacity=1, refill_per_second=0.001)
    key.op("ALLOW")
    assert 0 < until(lambda: key.op("REMAINING"), "the bucket refills") < 1


@pytest.mark.parametrize("refill", [200, 1e308])
def test_a_bucket_refills_only_to_its_capacity(client, new, refill):
    key = new("rate_limit_bucket", capacity=2, refill_per_second=refill)
    assert key.op("ALLOW", cost=2) is True
    elapse(client, 30)
    check(key, ("REMAINING", {}, 2.0), ("ALLOW", {"cost": 3}, False), ("ALLOW", {"cost": 2}, True))
