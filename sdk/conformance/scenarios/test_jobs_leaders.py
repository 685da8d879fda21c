"""Named jobs in a cluster: a client uses a queue's leader if its URL names that node."""

import pytest

from suite.checks import LONG_MS, has, until
from suite.jobs import url_of

# Larger than all other traffic of a client during one job.
TEXT = "x" * 50_000


class Queue:
    """A queue with the job of its own name, which has one attempt."""

    def __init__(self, cluster, direct, name, leader):
        self.cluster, self.direct, self.name = cluster, direct, name
        cluster.nodes[0].api(f"tanda/queues/{name}/settings", "POST", {"visibility-timeout": LONG_MS})
        self.move_to(leader)
        self.define(direct)

    def define(self, jobs):
        jobs.define(self.name, self.name, attempts=1)

    def move_to(self, index):
        self.cluster.place(self.name, self.cluster.nodes[index])
        self.leader = self.cluster.proxies[index]

    def is_sent_to_leader(self, jobs):
        before = self.leader.request_bytes
        jobs.send(self.name, TEXT)
        return self.leader.request_bytes - before >= len(TEXT)

    def is_delivered_by_leader(self, worker):
        before = self.leader.reply_bytes
        self.direct.send(self.name, TEXT)
        has(worker.run(), attempt=1)
        return self.leader.reply_bytes - before >= len(TEXT)

    def wait_until_done(self):
        self.cluster.nodes[0].wait_for(self.name, depth=0, delayed=0, in_flight=0)
        self.cluster.nodes[0].wait_for(f"{self.name}.dlq", depth=0)


@pytest.fixture
def proxied(proxied_cluster):
    proxied_cluster.repair()
    for proxy in proxied_cluster.proxies:
        proxy.cut()
        proxy.is_up = True
    return proxied_cluster


@pytest.fixture
def create(open_jobs, proxied):
    direct = open_jobs(url_of(proxied.nodes[0]))
    return lambda name, leader: Queue(proxied, direct, name, leader)


@pytest.fixture
def client(open_jobs, proxied):
    """Opens a client whose URL has the advertised addresses of these nodes."""

    def open_one(indexes, *queues):
        jobs = open_jobs(url_of(*(proxied.proxies[it].port for it in indexes)))
        for queue in queues:
            queue.define(jobs)
        return jobs

    return open_one


def test_a_sender_moves_to_the_leader(create, client, name):
    queue = create(name, leader=2)
    jobs = client([0, 1, 2], queue)
    until(lambda: queue.is_sent_to_leader(jobs), "jobs go straight to the leader")


def test_a_worker_follows_the_leader_without_using_an_attempt(create, client, name):
    queue = create(name, leader=2)
    queue.direct.send(name, "held")
    worker = client([0, 1, 2], queue).start(name, concurrency=2)
    held = worker.next()
    for leader in (2, 1, 0):
        queue.move_to(leader)
        until(lambda: queue.is_delivered_by_leader(worker), f"the worker is at node {leader}")
    worker.finish(held)
    queue.wait_until_done()
    assert [it["args"]["text"] for it in worker.runs()].count("held") == 1


def test_a_worker_follows_an_elected_leader(proxied, create, client, name):
    cluster, queue = proxied, create(name, leader=2)
    worker = client([0, 1, 2], queue).start(name)
    until(lambda: queue.is_delivered_by_leader(worker), "the worker is at the leader")
    queue.wait_until_done()
    cluster.nodes[2].kill()
    elected = until(lambda: cluster.leader(name), "another node leads")
    queue.leader = cluster.proxies[cluster.nodes.index(elected)]
    until(lambda: queue.is_delivered_by_leader(worker), "the worker is at the new leader")
    queue.wait_until_done()


def test_workers_of_one_client_use_different_leaders(proxied, create, client, name):
    proxied.spread_leaders()
    queues = [create(f"{name}-{leader}", leader) for leader in (1, 2)]
    jobs = client([0, 1, 2], *queues)
    # The first node delivers these while the subscriptions move.
    for queue in queues * 2:
        queue.direct.send(queue.name)
    workers = [(queue, jobs.start(queue.name, concurrency=2)) for queue in queues]
    for _, worker in workers * 2:
        has(worker.run(), attempt=1)

    def are_at_their_leaders():
        return all(queue.is_delivered_by_leader(worker) for queue, worker in workers)

    until(are_at_their_leaders, "each worker is at its leader")
    for queue in queues:
        queue.wait_until_done()


def run_jobs(jobs, queue):
    worker = jobs.start(queue.name)
    for _ in range(5):
        jobs.send(queue.name)
        has(worker.run(), attempt=1)
    queue.wait_until_done()


def test_a_leader_that_the_url_lacks_gets_no_connection(create, client, name):
    queue = create(name, leader=2)
    before = queue.leader.accepted
    run_jobs(client([0, 1], queue), queue)
    assert queue.leader.accepted == before


@pytest.mark.parametrize("fault", ["closes", "silent"])
def test_an_unreachable_leader_leaves_the_client_at_its_node(create, client, name, fault):
    queue = create(name, leader=2)
    queue.leader.is_up = fault != "closes"
    queue.leader.drops_requests = fault == "silent"
    before = queue.leader.accepted
    run_jobs(client([0, 1, 2], queue), queue)
    until(lambda: queue.leader.accepted > before, "the client has tried the leader")
