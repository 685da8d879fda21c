"""Commands work through any node of a cluster, and their writes survive a leader's failure."""

import itertools

import pytest

from checks import A, assert_waiting, check, having, unique, until
from client import Failure
from cluster import Cluster, may_be_an_election
from operations import BROKER_QUEUES, OPERATIONS
from samples import SampleKeys


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    started = Cluster(tmp_path_factory.mktemp("cluster"))
    try:
        started.form()
        yield started
    finally:
        started.remove()


def read_after_failover(keys, client):
    def read():
        try:
            return keys.read(client)
        except Failure as failure:
            if not may_be_an_election(failure):
                raise

    return until(read, "the keys have a leader")


def test_clients_of_different_nodes_work_together(cluster, cleanup):
    def scenario():
        clients = [cleanup.enter_context(node.connect(None)) for node in cluster.nodes]
        for first, second in itertools.pairwise([*clients, clients[0]]):
            bus = first.create(unique(), "pubsub")
            subscription = second.subscribe(bus.name, "c")
            assert bus.op("PUBLISH", channel="c", value=A) == 1
            assert second.event(subscription)["payload"] == A

            for type, options, wait, wake, result in [
                ("blocking_queue", {}, "DEQUEUE", "ENQUEUE", A),
                ("barrier", {"target": 2}, "WAIT", "WAIT", True),
            ]:
                key = first.create(unique(), type, options)
                waiter = key.start(wait)
                assert_waiting(first, waiter)
                key.through(second).op(wake, value=A)
                assert first.result(waiter) == result

            queue = first.create(unique(), "reliable_queue")
            queue.op("ENQUEUE", id="m", value=A)
            assert queue.through(second).op("CLAIM") == having(id="m", value=A)
            check(queue, ("ACK", {"id": "m"}, True))

    cluster.run(scenario)


@pytest.mark.parametrize("queue_type", [None, *BROKER_QUEUES], ids=["keys", *BROKER_QUEUES])
def test_state_survives_the_failure_of_its_leader(cluster, queue_type):
    def scenario():
        with cluster.nodes[-1].connect(None) as client:
            keys = SampleKeys(client, [queue_type] if queue_type else OPERATIONS)
        leader = cluster.leader(keys.names.get(queue_type))
        leader.kill()
        first, second = (node for node in cluster.nodes if node is not leader)
        for survivor in (first, second):
            with survivor.connect(None) as client:
                assert read_after_failover(keys, client) == keys.written
        cluster.repair()
        with leader.connect(None) as client:
            keys.verify(client)

    cluster.run(scenario)
