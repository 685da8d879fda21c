"""A client's HTTP connections: their number, their reuse, and those that the broker closes."""

import time
from contextlib import closing

import pytest

from suite.checks import has, until
from suite.jobs import url_of
from suite.proxy import Proxy

CONNECTIONS_MAX = 8
# A client replaces a connection that was idle for this long, as one can be on a busy machine.
IDLE_MAX_S = 2
# More than the broker's HTTP listener holds.
BURST = 300


@pytest.fixture
def http_proxy(connect, new_broker):
    """The shared broker may keep no connection alive, because of other scenarios' idle ones."""
    return connect.proxy(new_broker, {"tcp": "http"})


def test_concurrent_calls_share_a_few_connections(open_jobs, new_broker, http_proxy, name):
    sender = open_jobs(url_of(new_broker), api_key=None)
    sender.define("a", name)
    first = sender.send("a", track=True)["handle"]
    handles = [it.ok()["handle"] for it in [sender.try_send("a", track=True) for _ in range(BURST)]]
    jobs = open_jobs(url_of(http_proxy.port), api_key=None)
    assert jobs.state(first) == "waiting"
    before, began = http_proxy.accepted, time.monotonic()

    http_proxy.passes_replies.clear()
    cancels = [jobs.call("cancel", handle=it) for it in handles]
    until(lambda: http_proxy.connections >= CONNECTIONS_MAX, "the client uses all its connections")
    cancels[-1].assert_pending()
    assert http_proxy.accepted - before <= CONNECTIONS_MAX
    http_proxy.passes_replies.set()
    for reply in cancels:
        has(reply.ok(), cancelled=True)
    assert http_proxy.accepted - before <= CONNECTIONS_MAX * (1 + (time.monotonic() - began) // IDLE_MAX_S)
    for reply in [jobs.call("status", handle=it) for it in handles]:
        has(reply.ok(), state="cancelled")

    # A change does not fail on a connection that was closed while idle. The other client's call makes the
    # driver poll its sockets, because no client can avoid a close at the moment of its request.
    http_proxy.cut()
    assert sender.state(first) == "waiting"
    has(jobs.call("cancel", handle=first).ok(), cancelled=True)

    # A change that may have arrived is not repeated, although its connection was a reused one.
    last = sender.send("a", track=True)["handle"]
    http_proxy.drops_replies = True
    cancel = jobs.call("cancel", handle=last)
    sender.wait_for(last, "cancelled")
    http_proxy.cut()
    cancel.error(outcome_unknown=True)


@pytest.mark.parametrize("track", [False, True], ids=["plain", "tracked"])
def test_a_first_send_outlasts_closed_connections(open_jobs, broker, name, track):
    # The proxy closes a connection if it finds no port for it.
    listeners = iter(["none"] * 2)
    with closing(Proxy(lambda: broker.ports[next(listeners, "http")])) as proxy:
        jobs = open_jobs(url_of(proxy.port))
        jobs.define("a", name)
        jobs.send("a", track=track)
        jobs.call("close").ok()
    broker.wait_for(name, depth=1)
