"""Fila: the capability `RESUME`, graceful stops, and leases during an outage."""

import struct
from concurrent.futures import ThreadPoolExecutor

import pytest

from suite.checks import LONG_MS, TIMEOUT_S, has, now_ms
from suite.clients import RECONNECT
from suite.fila_consume import QUEUE, Consume, answer
from suite.fila_peer import CREDIT, RESUME, Code, Op, string

pytestmark = pytest.mark.tcp_only

with_and_without_resume = pytest.mark.parametrize("resumes", [True, False], ids=["resume", "plain"])


def accept(peer, resumes=True):
    server = peer.accept()
    offered = server.welcome(capabilities=CREDIT | RESUME if resumes else CREDIT)
    assert offered == CREDIT | RESUME
    return server


def scripted(connect, peer, resumes=True):
    """A client, and the scripted server's end of its connection."""
    fila = connect.start_fila(peer.port)
    server = accept(peer, resumes)
    fila.connecting.ok()
    return fila, server


def subscribe(fila, server):
    subscription, subscribing = fila.start_subscribe(QUEUE)
    consume = Consume(server).accept()
    subscribing.ok()
    return subscription, consume


def start_worker(connect, fila, server):
    # Some drivers reply only when the worker has subscribed.
    with ThreadPoolExecutor() as pool:
        consume = pool.submit(lambda: Consume(server).accept())
        worker = connect.worker(fila, QUEUE, concurrency=2, renew_interval_ms=LONG_MS)
    return worker, consume.result()


def settle(fila, server, op, delivery, **arguments):
    """Returns the body of the request."""
    reply = fila.settle(op, delivery, **arguments)
    body = answer(server, server.expect(Op.ACK, Op.NACK, Op.EXTEND_LEASE))
    reply.ok()
    return body


@with_and_without_resume
def test_requests_have_trailers_only_with_the_capability(connect, fila_peer, resumes):
    fila, server = scripted(connect, fila_peer, resumes)
    subscription, consume = subscribe(fila, server)
    _, other = subscribe(fila, server)
    if resumes:
        assert (consume.epoch, consume.held) == (other.epoch, other.held) == (1, [])
        assert len({0, consume.worker, other.worker}) == 3
    else:
        assert consume.trailer == b""
    for op, arguments, fields in [
        ("ack", {}, b""),
        ("nack", {"error": "no", "retry_after_ms": 9}, string("no") + struct.pack(">BQ", 1, 9)),
        ("extend", {"by_ms": LONG_MS}, struct.pack(">Q", LONG_MS)),
    ]:
        lease, delivery = consume.deliver(), subscription.next()
        trailer = lease.trailer(consume.worker) if resumes else b""
        assert settle(fila, server, op, delivery, **arguments) == lease.item + fields + trailer
    settle(fila, server, "ack", delivery)


@with_and_without_resume
def test_each_consume_has_a_new_epoch_and_names_the_unsettled_deliveries(connect, fila_peer, resumes):
    """Only the first connection may lack the capability."""
    fila, server = scripted(connect, fila_peer, resumes)
    subscription, first = subscribe(fila, server)
    _, held = first.deliver(), first.deliver()._replace(epoch=1)
    acked, delivery = subscription.take(2)
    settle(fila, server, "ack", acked)
    server.close()

    server = accept(fila_peer)
    unanswered = Consume(server)
    assert (unanswered.epoch, unanswered.held) == (2, [held])
    assert first.worker == (unanswered.worker if resumes else 0)
    server.close()

    server = accept(fila_peer)
    third = Consume(server).accept()
    assert (third.worker, third.epoch, third.held) == (unanswered.worker, 3, [held])
    later = third.deliver()
    assert settle(fila, server, "ack", subscription.next()) == later.item + later.trailer(third.worker)
    assert settle(fila, server, "ack", delivery) == held.item + held.trailer(third.worker)


def test_an_interrupted_subscription_resumes_on_its_connection(connect, fila_peer):
    fila, server = scripted(connect, fila_peer)
    subscription, first = subscribe(fila, server)
    taken, settling = first.deliver(), first.deliver()
    deliveries = subscription.take(2)
    acking, ack = fila.settle("ack", deliveries[1]), server.expect(Op.ACK)
    send, enqueue = fila.send(QUEUE), server.expect(Op.ENQUEUE)
    buffered = first.deliver()

    second = first.interrupt().accept()
    assert (second.worker, second.epoch) == (first.worker, 2)
    assert second.held == sorted([taken, settling, buffered])
    answer(server, ack)
    server.confirm(enqueue)
    acking.ok()
    send.ok()
    assert settle(fila, server, "ack", subscription.next()) == buffered.item + buffered.trailer(first.worker)
    settle(fila, server, "ack", deliveries[0])
    assert fila.states() == []


def test_a_delivery_is_named_after_its_lease_has_passed_on_the_clients_clock(connect, fila_peer):
    """A new leader grants the lease again, and would return an unnamed delivery as unsent."""
    fila, server = scripted(connect, fila_peer)
    subscription, first = subscribe(fila, server)
    lease = first.deliver()
    settle(fila, server, "extend", subscription.next(), by_ms=1)
    subscription.assert_quiet()
    assert first.interrupt().accept().held == [lease]


@with_and_without_resume
def test_after_disconnect_the_client_only_reads(connect, fila_peer, resumes):
    fila, old = scripted(connect, fila_peer, resumes)
    answered, enqueue = fila.send(QUEUE, b"answered"), old.expect(Op.ENQUEUE)
    unanswered, repeatable = fila.send(QUEUE, b"unanswered"), old.expect(Op.ENQUEUE)
    old.send(Op.DISCONNECT, 0)
    new = fila_peer.accept()
    later = fila.send(QUEUE, b"later")
    later.assert_pending()
    [message_id] = old.confirm(enqueue)
    has(answered.ok(), id=message_id)
    assert Op.ENQUEUE not in old.finish()

    frames = []
    new.welcome(capabilities=CREDIT | RESUME)
    new.answer_in_background(lambda frame: (frames.append(frame), new.confirm(frame)))
    later.ok()
    if resumes:
        unanswered.ok()
    else:
        unanswered.error("closed", outcome_unknown=True)
    assert sum(it.items for it in frames) == 1 + resumes
    assert any(repeatable.body[4:] in it.body for it in frames) == resumes


def test_a_stopping_node_refuses_one_send_and_still_answers_another(connect, fila_peer):
    fila, old = scripted(connect, fila_peer)
    accepted, enqueue = fila.send(QUEUE, b"accepted"), old.expect(Op.ENQUEUE)
    refused = fila.send(QUEUE, b"refused")
    old.refuse(old.expect(Op.ENQUEUE), Code.NODE_NOT_READY)
    accepted.assert_pending()
    [message_id] = old.confirm(enqueue)
    old.send(Op.DISCONNECT, 0)
    old.finish()
    has(accepted.ok(), id=message_id)
    new = accept(fila_peer)
    [message_id] = new.confirm(new.expect(Op.ENQUEUE))
    has(refused.ok(), id=message_id)


def test_a_graceful_restart_fails_no_send(connect, broker, fila_proxy, name):
    def restart():
        broker.process.terminate()
        broker.process.wait(TIMEOUT_S)
        broker.restart()

    def send_another():
        sends.append(fila.send(name))
        sends[-16].ok()

    fila = connect.fila(fila_proxy.port)
    fila.create(name)
    sends = [fila.send(name) for _ in range(16)]
    for _ in range(32):
        send_another()
    with ThreadPoolExecutor() as pool:
        restarting = pool.submit(restart)
        while not restarting.done():
            send_another()
    restarting.result()
    assert len({it.ok()["id"] for it in sends}) == len(sends)
    broker.wait_for(name, depth=len(sends))


def test_a_repeated_nack_leaves_the_next_attempt_alone(connect, fila, broker, fila_proxy, name):
    fila.fill(fila.create(name, visibility_timeout_ms=LONG_MS), [b"x"])
    first = connect.fila(fila_proxy.port)
    subscription = first.subscribe(name)
    stale = subscription.next()
    subscription.cancel()
    broker.wait_for(name, active_consumers=0)
    fila_proxy.drops_replies = True
    nack = first.settle("nack", stale, error="failed", retry_after_ms=1)
    current = fila.subscribe(name).next()
    fila_proxy.cut()
    # The repeated nack finds no lease. The SDK may report success or an unknown outcome.
    if nack.outcome().get("error"):
        nack.error(outcome_unknown=True)
    first.send(name, delay_ms=LONG_MS).ok()
    has(broker.api(f"tanda/queues/{name}")["counts"], in_flight=1, delayed=1)
    assert [it["attempt"] for it in broker.api(f"tanda/running?queue={name}")["jobs"]] == [2]
    fila.ack(current)


def test_a_workers_ack_outlasts_the_wait_for_a_connection(connect, fila, broker, fila_proxy, name):
    fila.fill(fila.create(name, visibility_timeout_ms=LONG_MS), [b"x"])
    client = connect.fila(fila_proxy.port, reconnect=RECONNECT | {"wait_ms": 100})
    worker = connect.worker(client, name, concurrency=1)
    job = worker.next()
    fila_proxy.take_down()
    client.wait_for_states("reconnecting")
    worker.finish(job)
    # The first send may have begun to wait before the ack.
    for _ in range(2):
        client.send(name).error("closed")
    fila_proxy.is_up = True
    broker.wait_for(name, depth=0, in_flight=0)
    worker.assert_quiet()


def test_a_workers_ack_outlasts_the_lease_on_the_clients_clock(connect, fila_peer):
    """A restarted broker grants the lease again."""
    lease_ms = 2000
    fila, old = scripted(connect, fila_peer)
    worker, consume = start_worker(connect, fila, old)
    lease = consume.deliver(lease_ms)
    # The ack closes the connection.
    old.answer_in_background(lambda frame: answer(old, frame), Op.EXTEND_LEASE)
    worker.finish(worker.next())
    fila_peer.accept().close()
    passed_at = now_ms() + lease_ms
    while now_ms() <= passed_at:
        fila_peer.accept().close()

    new = accept(fila_peer)
    while (frame := new.expect(Op.ACK, Op.CONSUME, Op.EXTEND_LEASE)).op != Op.ACK:
        if frame.op == Op.CONSUME:
            assert Consume(new, frame).accept().held == [lease]
        else:
            answer(new, frame)
    assert answer(new, frame) == lease.item + lease.trailer(consume.worker)


@pytest.mark.parametrize("code", [0, Code.MESSAGE_NOT_FOUND], ids=["renewed", "ended"])
def test_an_old_delivery_starts_only_after_a_renewal(connect, fila_peer, code):
    """A delivery waits in the socket while its worker is suspended."""
    fila, server = scripted(connect, fila_peer)
    worker, consume = start_worker(connect, fila, server)

    def run(lease):
        job = worker.next()
        has(job["message"], id=str(lease.message))
        worker.finish(job)
        assert answer(server, server.expect(Op.ACK)) == lease.item + lease.trailer(consume.worker)

    old = consume.deliver(age_ms=2 * LONG_MS)
    renewal = server.expect(Op.EXTEND_LEASE)
    worker.assert_quiet()
    assert answer(server, renewal, code).startswith(old.item)
    if not code:
        run(old)
    run(consume.deliver())
    assert worker.started() == []
