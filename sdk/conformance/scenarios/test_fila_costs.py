"""Throttles that count costs, and the limits of one bucket."""

import pytest

from suite.checks import LONG_MS
from suite.http_peer import http_peer


def test_a_bucket_has_its_own_limit_until_that_is_cleared(fila, manage, broker, name):
    limit = {"max_deliveries": 30, "window_ms": LONG_MS}
    throttle = {"name": name, "key": ["fairness-key"], "counts": "cost", **limit}
    settings = {"cost-header": "tokens", "fairness": "cost", "throttles": [throttle]}
    assert [manage("ensure_queue", name, settings=settings).ok()["created"] for _ in "12"] == [True, False]
    bucket = {"throttle": name, "bucket": ["acme"]}
    manage("set_bucket_limits", **bucket, limits=[limit | {"max_deliveries": 10}]).ok()
    for tenant in ("acme", "other"):
        fila.fill(name, [b"x"] * 4, fairness_key=tenant, headers={"tokens": "10"})
    fila.subscribe(name)
    broker.wait_for(name, in_flight=4, throttled=4)
    manage("set_bucket_limits", **bucket, limits=[]).ok()
    broker.wait_for(name, in_flight=6, throttled=2)


@pytest.mark.tcp_only
def test_bucket_limits_reach_the_clients_virtual_host(connect):
    limits = [{"max_deliveries": 5, "window_ms": 1500}, {"max_deliveries": 9, "window_ms": 60_000}]
    bodies = [{"bucket": ["a", "b"], "limits": limits}, {"bucket": [], "limits": []}]
    with http_peer(*[(200, {})] * 2) as (url, requests):
        for body in bodies:
            connect.management(url, vhost="v &+")("set_bucket_limits", throttle="a/b", **body).ok()
    assert requests == [("PUT", "/api/tanda/throttles/a%2Fb/limits", {"vhost": "v &+"}, it) for it in bodies]
