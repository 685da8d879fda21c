"""Compares confirmed, persistent 100-byte messages per second with pika on the same broker.

The clients run in turns, each on a new durable queue. All but pika's BlockingConnection, which
waits for each confirm, keep up to IN_FLIGHT messages unconfirmed. CPU time is this process's.
"""

import asyncio
import os
import statistics
import time
from collections import defaultdict, deque
from functools import partial

import pika

from tanda import fila, firemq

ADDR = os.environ.get("TANDA_ADDR", "127.0.0.1:5555")
FIREMQ_URL = os.environ.get("TANDA_FIREMQ_URL", "fire://127.0.0.1")
AMQP = pika.URLParameters(os.environ.get("TANDA_AMQP_URL", "amqp://127.0.0.1"))
MESSAGES = int(os.environ.get("MESSAGES", "20000"))
IN_FLIGHT = 1024
ROUNDS = 3
QUEUE = "python.bench"
BODY = bytes(100)
PERSISTENT = pika.BasicProperties(delivery_mode=2)


class Stopwatch:
    def __init__(self):
        self.wall, self.cpu = time.perf_counter(), time.process_time()

    def stop(self, count):
        """Return the count, the messages per second, and the CPU microseconds per message."""
        wall, cpu = time.perf_counter() - self.wall, time.process_time() - self.cpu
        return count, count / wall, cpu / count * 1e6


def pika_select():
    sent = confirmed = 0
    channel = watch = result = None

    def on_channel(opened):
        nonlocal channel
        channel = opened
        channel.confirm_delivery(on_confirm, callback=start)

    def start(_):
        nonlocal watch
        watch = Stopwatch()
        fill()

    def fill():
        nonlocal sent
        while sent < min(MESSAGES, confirmed + IN_FLIGHT):
            channel.basic_publish("", QUEUE, BODY, PERSISTENT)
            sent += 1

    def on_confirm(frame):
        nonlocal confirmed, result
        assert isinstance(frame.method, pika.spec.Basic.Ack), frame
        confirmed = frame.method.delivery_tag if frame.method.multiple else confirmed + 1
        fill()
        if confirmed == MESSAGES:
            result = watch.stop(MESSAGES)
            connection.close()

    connection = pika.SelectConnection(
        AMQP,
        on_open_callback=lambda it: it.channel(on_open_callback=on_channel),
        on_close_callback=lambda it, _: it.ioloop.stop(),
    )
    connection.ioloop.start()
    return result


def pika_blocking():
    with pika.BlockingConnection(AMQP) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        count, watch = MESSAGES // 100, Stopwatch()
        for _ in range(count):
            channel.basic_publish("", QUEUE, BODY, PERSISTENT)
        return watch.stop(count)


def blocking(module, target, batch):
    with module.Client(target, max_in_flight=IN_FLIGHT) as client:
        sender = client.producer if module is fila else client
        watch = Stopwatch()
        messages = (module.Message(QUEUE, BODY) for _ in range(MESSAGES))
        if batch:
            results = (sender.send_batch if module is fila else sender.publish_batch)(messages)
            assert not any(isinstance(it, Exception) for it in results)
        else:
            futures = deque()
            for message in messages:
                futures.append(sender.submit(message))
                if len(futures) == 2 * IN_FLIGHT:
                    futures.popleft().result()
            for future in futures:
                future.result()
        return watch.stop(MESSAGES)


async def with_asyncio(module, target):
    async with module.AsyncClient(target, max_in_flight=IN_FLIGHT) as client:
        sender = client.producer if module is fila else client
        watch = Stopwatch()
        futures = [await sender.submit(module.Message(QUEUE, BODY)) for _ in range(MESSAGES)]
        for future in futures:
            await future
        return watch.stop(MESSAGES)


def main():
    clients = {"pika SelectConnection": pika_select, "pika BlockingConnection": pika_blocking}
    for name, *args in ("Fila", fila, ADDR), ("FireMQ", firemq, FIREMQ_URL):
        clients[f"{name} asyncio, futures"] = lambda args=args: asyncio.run(with_asyncio(*args))
        clients[f"{name} blocking, batch"] = partial(blocking, *args, batch=True)
        clients[f"{name} blocking, futures"] = partial(blocking, *args, batch=False)

    samples = defaultdict(list)
    with firemq.Client(FIREMQ_URL) as admin:
        for _ in range(ROUNDS):
            for name, run in clients.items():
                admin.declare_queue(QUEUE)
                count, *sample = run()
                stored = admin.delete_queue(QUEUE)
                assert stored == count, f"{name} stored {stored} of {count} messages"
                samples[name].append(sample)

    medians = {
        name: list(map(statistics.median, zip(*it, strict=True))) for name, it in samples.items()
    }
    baseline = medians["pika SelectConnection"][0]
    print(f"{'client':<26}{'messages/s':>12}{'ratio':>8}{'CPU µs/message':>16}")
    for name, (rate, cpu) in medians.items():
        print(f"{name:<26}{rate:>12,.0f}{rate / baseline:>8.2f}{cpu:>16.1f}")


main()
