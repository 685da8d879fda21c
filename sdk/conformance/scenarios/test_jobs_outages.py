"""Named jobs during outages: lost deliveries, silent hosts, and a proxy's errors."""

from contextlib import closing
from urllib.parse import urlsplit

import pytest

from suite.checks import LONG_MS, has, now_ms
from suite.driver import failed
from suite.http_peer import http_peer
from suite.jobs import url_of
from suite.proxy import Proxy

first_use = pytest.mark.parametrize("role", ["sender", "worker"])


def use(role, jobs, other, name):
    """Makes the first requests of `jobs`, which include reading the settings and creating the queue."""
    for it in (jobs, other):
        it.define("a", name)
    if role == "sender":
        jobs.send("a", track=True)
    else:
        worker = jobs.start("a")
        other.send("a")
        worker.run()
    jobs.call("close").ok()


@pytest.mark.parametrize("outage", ["cut", "restart"])
def test_a_lost_delivery_uses_no_attempt(jobs, open_jobs, broker, http_proxy, name, outage):
    broker.api(f"tanda/queues/{name}/settings", "POST", {"visibility-timeout": LONG_MS})
    remote = open_jobs(url_of(http_proxy.port))
    for it in (jobs, remote):
        it.define("a", name, attempts=1)
    worker = remote.start("a", concurrency=2)
    jobs.send("a", "running")
    running = worker.next()
    http_proxy.drops_replies = True
    jobs.send("a", "lost")
    jobs.call("close").ok()
    broker.wait_for(name, in_flight=2)
    http_proxy.take_down()
    if outage == "restart":
        broker.restart()
    http_proxy.is_up = True

    lost = worker.next()
    has(lost, attempt=1)
    has(lost["args"], text="lost")
    listed = broker.api(f"tanda/running?queue={name}")["jobs"]
    assert len(listed) == 2
    assert listed[0]["connection"] == listed[1]["connection"] is not None
    for run in (running, lost):
        worker.finish(run)
    broker.wait_for(name, depth=0, delayed=0, in_flight=0)
    broker.wait_for(f"{name}.dlq", depth=0)
    assert len(worker.runs()) == 2


@first_use
def test_a_silent_first_host_is_overtaken(jobs, open_jobs, broker, http_proxy, name, role):
    http_proxy.drops_requests = True
    started = now_ms()
    use(role, open_jobs(url_of(http_proxy.port, broker)), jobs, name)
    assert now_ms() - started < 10_000, "a request has waited for its timeout"


@first_use
def test_a_proxys_502_and_504_are_outlasted(jobs, open_jobs, broker, name, role):
    with http_peer((502, {}), (504, {})) as (url, requests):
        failing = iter([urlsplit(url).port] * 2)
        with closing(Proxy(lambda: next(failing, broker.ports["http"]))) as proxy:
            # With `addresses`, no upgrade takes one of the errors.
            addresses = [f"127.0.0.1:{broker.ports['fila']}"]
            use(role, open_jobs(url_of(proxy.port), addresses=addresses), jobs, name)
    assert len(requests) == 2


@pytest.mark.tcp_only
@pytest.mark.parametrize("status", [502, 504])
def test_after_a_proxys_error_only_a_get_has_a_known_outcome(connect, status):
    with http_peer((status, {}), (status, {})) as (url, _):
        manage = connect.management(url)
        manage("controls", "q").error("http", status=status, retryable=True, outcome_unknown=False)
        manage("ensure_queue", "q").error("http", status=status, retryable=True, outcome_unknown=True)


@pytest.mark.parametrize("track", [False, True], ids=["plain", "tracked"])
def test_a_send_to_a_silent_broker_waits_for_a_limited_time(open_jobs, http_proxy, name, track):
    http_proxy.drops_requests = True
    jobs = open_jobs(url_of(http_proxy.port), wait_ms=100)
    jobs.define("a", name)
    # The SDKs' own timeouts are 10 s or longer.
    failed(jobs.try_send("a", track=track).outcome(timeout_s=8))
    http_proxy.take_down()


@pytest.mark.parametrize("status", [403, 426])
def test_a_refused_upgrade_names_the_option_addresses(open_jobs, broker, http_proxy, name, status):
    http_proxy.upgrade_refusal = status
    plain = open_jobs(url_of(http_proxy.port))
    direct = open_jobs(url_of(http_proxy.port), addresses=[f"127.0.0.1:{broker.ports['fila']}"])
    for it in (plain, direct):
        it.define("a", name)
    message = plain.try_send("a").error()["message"]
    assert "addresses" in message.lower()
    assert "WebSocket" in message
    direct.send("a")
