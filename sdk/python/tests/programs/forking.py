"""Uses clients across a fork. The arguments are the scenario, the address and the thread model."""

import sys

if sys.argv[3] == "gevent":
    from gevent import monkey

    monkey.patch_all()

import asyncio
import gc
import multiprocessing
import os
import threading
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor

import tanda
from tanda import fila, firemq
from tanda.management import Management, _hosts, _pool

ADDRESS = sys.argv[2]


def message(text: str) -> fila.Message:
    return fila.Message("jobs", text)


def in_child(run: Callable[[], object]) -> None:
    """The child exits normally, so that its finalizers and exit handlers run."""
    if (pid := os.fork()) == 0:
        run()
        gc.collect()
        sys.exit(0)
    assert os.waitpid(pid, 0)[1] == 0


def is_refused(call: Callable[[], object]) -> bool:
    try:
        call()
    except tanda.ClosedError:
        return True
    return False


def send() -> None:
    def child() -> None:
        assert client.state == tanda.State.RECONNECTING
        threads = [threading.Thread(target=send, args=[message("child")]) for _ in range(3)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        assert client.state == tanda.State.CONNECTED
        in_child(lambda: client.producer.submit(message("grandchild")).result())
        client.producer.send_batch([message("child")])

    with fila.Client(ADDRESS) as client:
        send = client.producer.send
        send(message("parent"))
        in_child(child)
        in_child(lambda: None)
        send(message("parent"))
    in_child(lambda: is_refused(lambda: send(message("closed"))) or sys.exit(1))


def consume() -> None:
    def child() -> None:
        assert all(map(is_refused, (subscription.receive, delivery.ack, worker.wait)))
        subscription.cancel()
        worker.stop(0)
        handled = threading.Event()
        client.consumer.work("jobs", lambda _: handled.set())
        handled.wait()

    def handle(_: fila.Delivery) -> None:
        started.set()
        release.wait()

    started, release = threading.Event(), threading.Event()
    with fila.Client(ADDRESS) as client:
        subscription = client.consumer.subscribe("jobs", prefetch=2)
        delivery = subscription.receive()
        worker = client.consumer.work("jobs", handle, renew_interval=0.001)
        started.wait()
        in_child(child)
        worker.stop()
        release.set()
        worker.wait()
        delivery.ack()


def outlive_parent() -> None:
    client = fila.Client(ADDRESS)
    if os.fork() == 0:
        sys.stdin.read()
        client.producer.send(message("child"))
    os._exit(0)


def publish() -> None:
    with firemq.Client(f"fire://{ADDRESS}") as client:
        in_child(lambda: client.publish(firemq.Message("jobs", "child")))
        client.publish(firemq.Message("jobs", "parent"))


def publish_async() -> None:
    async def parent() -> None:
        async with firemq.AsyncClient(f"fire://{ADDRESS}") as client:
            process = multiprocessing.get_context("fork").Process(
                target=lambda: asyncio.run(client.publish(firemq.Message("jobs", "child")))
            )
            process.start()
            await asyncio.to_thread(process.join)
            assert process.exitcode == 0
            await client.publish(firemq.Message("jobs", "parent"))

    asyncio.run(parent())


def send_async() -> None:
    async def child() -> None:
        async with unconnected:
            await unconnected.producer.send(message("child"))
        assert connected.state == tanda.State.RECONNECTING
        await asyncio.gather(send(message("inherited")), send(message("inherited")))
        assert connected.state == tanda.State.CONNECTED

    def run_child() -> None:
        asyncio.run(child())
        assert is_refused(lambda: asyncio.run(send(message("second loop"))))

    async def parent() -> None:
        async with connected:
            process = multiprocessing.get_context("fork").Process(target=run_child)
            process.start()
            await asyncio.to_thread(process.join)
            assert process.exitcode == 0
            await connected.producer.send(message("parent"))

    connected, unconnected = fila.AsyncClient(ADDRESS), fila.AsyncClient(ADDRESS)
    send = connected.producer.send
    asyncio.run(parent())


def send_from_pool(text: str) -> None:
    shared.producer.send(message(text))
    raise fila.PermanentError(text)


def pool() -> None:
    global shared
    context, done = multiprocessing.get_context("fork"), threading.Semaphore(0)

    def handle(_: fila.Delivery) -> object:
        future = processes.submit(send_from_pool, "child")
        done.release()
        return future

    with ProcessPoolExecutor(2, context) as processes, fila.Client(ADDRESS) as shared:
        shared.consumer.work("jobs", handle, concurrency=2)
        for _ in range(4):
            done.acquire()


def two_clients() -> None:
    """A name's look-up suspends one client's task while the other client runs."""

    def send() -> None:
        with fila.Client(ADDRESS.replace("127.0.0.1", "localhost")) as client:
            client.producer.send(message("parent"))

    threads = [threading.Thread(target=send) for _ in range(2)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


def manage() -> None:
    def read_twice() -> None:
        for _ in range(2):
            management.schedules("jobs")

    def child() -> None:
        read_twice()
        in_child(read_twice)

    _hosts._REPEAT_DELAY = _pool._IDLE_MAX = 3600
    management = Management(f"http://{ADDRESS}")
    read_twice()
    in_child(child)
    read_twice()


def burst() -> None:
    management = Management(f"http://{ADDRESS}")
    with ThreadPoolExecutor(200) as threads:
        list(threads.map(lambda name: management.delete_schedule("jobs", name), range(200)))


globals()[sys.argv[1]]()
