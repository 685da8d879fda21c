"""Python's supervisor returns the jobs of a dead process while nodes of a cluster are down."""

import os
import signal
from contextlib import ExitStack
from pathlib import Path

import pytest
import tanda
from worker.deployment import Deployment

from servers import PATIENCE_S, Servers
from suite.broker import API_KEY
from suite.checks import until
from suite.jobs import url_of


@pytest.fixture(scope="module")
def servers(tmp_path_factory):
    with ExitStack() as cleanup:
        yield Servers(3, tmp_path_factory.mktemp("nodes"), cleanup)


@pytest.fixture
def app(servers, tmp_path, monkeypatch):
    """Its leases last an hour, so only the supervisor can return a job in time."""
    servers.wait_until_ready()
    monkeypatch.setenv("TANDA_URL", url_of(*servers.ports))
    monkeypatch.setenv("TANDA_API_KEY", API_KEY)
    monkeypatch.setenv("PYTHONPATH", str(Path(tanda.__file__).parents[1]))
    yield (deployment := Deployment(tmp_path))
    deployment.close()


def leader_first(servers, queue):
    def leaders():
        return [it for it in range(3) if queue in servers.led_queues(it)]

    [index, *_] = until(leaders, "the queue has a leader", PATIENCE_S)
    return servers.nodes[index:] + servers.nodes[:index]


@pytest.mark.parametrize("lost_nodes", [1, 2, 3])
def test_the_jobs_of_a_process_that_dies_in_an_outage_are_retried(servers, app, lost_nodes):
    app.start("app:jobs", "--processes=1")
    retried, dead = app.send("plain", gate="open"), app.send("once", gate="open")
    [pid] = {app.wait_for(it, "start")["pid"] for it in (retried, dead)}
    nodes = leader_first(servers, app.queue)[:lost_nodes]
    for node in nodes:
        node.kill()
    os.kill(pid, signal.SIGKILL)
    if lost_nodes == 1:
        app.wait_for(retried, "start", count=2)
    else:
        app.wait_for_log("waiting for the broker to return the jobs")
    for node in nodes:
        node.restart()
    servers.wait_until_ready()
    app.touch("open")
    assert app.wait_for(retried, "return")["attempt"] == 2
    app.wait_until_empty(dead_letters=1)
    [letter] = servers.get(f"tanda/queues/{app.queue}.dlq/messages")["messages"]
    assert letter["id"] == str(dead)
    assert "was ended by SIGKILL" in letter["dead_letter"]["error"]


def test_a_job_that_outlasts_the_grace_period_during_a_failover_keeps_its_attempt(servers, app):
    app.start("app:jobs", "--processes=1", "--grace=0")
    job = app.send("once", "sleep")
    pid = app.wait_for(job, "sleep")["pid"]
    leader = leader_first(servers, app.queue)[0]
    os.kill(pid, signal.SIGTERM)
    app.wait_for_log("killing the process")
    leader.kill()
    assert app.wait_for(job, "sleep", count=2)["attempt"] == 1
    leader.restart()
