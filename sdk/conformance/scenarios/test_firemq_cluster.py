"""FireMQ on a cluster of three nodes."""

from suite.clients import FIRE_LISTENERS
from suite.proxy import Proxy


def test_client_behind_a_load_balancer_survives_its_node(connect, cluster, name):
    survivor, _, doomed = cluster.nodes
    listener = FIRE_LISTENERS[connect.transport]
    balancer = Proxy(lambda: (doomed.ports or survivor.ports)[listener])
    try:
        fire = connect.fire(balancer.port)
        cluster.place(fire.declare(name), survivor)
        bodies = [b"%d" % number for number in range(5)]
        fire.fill(name, bodies)
        subscription = fire.subscribe(name, prefetch=1)
        old = subscription.next()
        doomed.kill()
        fire.settle("ack", old).outcome()
        received = []
        for _ in bodies:
            delivery = subscription.next()
            received.append(delivery["body"])
            fire.ack(delivery)
        # The cluster requeues the first message only once it has noticed the failure.
        assert sorted(received) == bodies
        survivor.wait_for(name, depth=0, in_flight=0)
    finally:
        balancer.close()
