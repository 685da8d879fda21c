"""Measures the attention list with many stuck queues, and its effect on deliveries."""

import argparse
import statistics
import sys
import time
from concurrent.futures import ProcessPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.request import urlopen

import pika

from broker import TARGET, Broker

TARGET_MS = 200
REQUEST_PAUSE_S = 0.1
MESSAGE_PAUSE_S = 0.002
LISTING_TIMEOUT_S = 600


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--queues", type=int, default=100_000)
    parser.add_argument("--seconds", type=float, default=65, help="of each phase; over one round")
    parser.add_argument("--threshold", default="1m", help="below 10s, rounds are more frequent")
    options = parser.parse_args()
    with ExitStack() as stack:
        directory = Path(stack.enter_context(TemporaryDirectory(dir=TARGET)))
        broker = Broker(
            directory,
            f"--attention-threshold={options.threshold}",
            f"--limits-queues-max={options.queues + 10}",
        )
        stack.callback(broker.kill)
        broker.wait_until_ready()
        print("| measurement | count | p50 ms | p99 ms | p99.9 ms | max ms |")
        print("|---|---:|---:|---:|---:|---:|")
        report("Delivery, no other queue", deliveries(broker, options.seconds))
        add_stuck_queues(broker, options.queues)
        report(f"Delivery, {options.queues:,} stuck queues", deliveries(broker, options.seconds))
        # A thread would compete with the consumer for the interpreter's lock.
        with ProcessPoolExecutor(1) as pool:
            polled = pool.submit(poll, broker.ports["http"], options.seconds)
            report("Delivery, while the list is polled", deliveries(broker, options.seconds))
        report("Attention list", polled.result())
        if max(polled.result()) > TARGET_MS:
            sys.exit(f"the slowest response missed the target of {TARGET_MS} ms")


def connect(broker: Broker) -> pika.BlockingConnection:
    return pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", broker.ports["amqp"]))


def add_stuck_queues(broker: Broker, count: int) -> None:
    """Every queue is listed, which is the most work for a round and for a request."""
    with connect(broker) as connection:
        channel = connection.channel()
        for number in range(count):
            channel.queue_declare(f"stuck-{number}")
            channel.basic_publish("", f"stuck-{number}", b"x")
    deadline = time.monotonic() + LISTING_TIMEOUT_S
    while (stuck := broker.api("GET", "attention?limit=0")["counts"]["stuck"]) < count:
        if time.monotonic() > deadline:
            sys.exit(f"only {stuck} of {count} queues are listed")
        time.sleep(1)


def deliveries(broker: Broker, seconds: float) -> list[float]:
    """Milliseconds from each publish to its delivery. Transient messages leave out the disk."""
    times: list[float] = []
    with connect(broker) as connection:
        channel = connection.channel()
        channel.queue_declare("probe")
        messages, end = channel.consume("probe", auto_ack=True), time.monotonic() + seconds
        while (start := time.monotonic()) < end:
            channel.basic_publish("", "probe", b"x")
            next(messages)
            times.append((time.monotonic() - start) * 1000)
            time.sleep(MESSAGE_PAUSE_S)
    # The first delivery includes the subscription.
    return times[1:]


def poll(port: int, seconds: float) -> list[float]:
    times: list[float] = []
    end = time.monotonic() + seconds
    while (start := time.monotonic()) < end:
        with urlopen(f"http://127.0.0.1:{port}/api/tanda/attention") as response:
            response.read()
        times.append((time.monotonic() - start) * 1000)
        time.sleep(REQUEST_PAUSE_S)
    return times


def report(title: str, times: list[float]) -> None:
    cuts = statistics.quantiles(times, n=1000, method="inclusive")
    cells = " | ".join(f"{it:.2f}" for it in (cuts[499], cuts[989], cuts[998], max(times)))
    print(f"| {title} | {len(times):,} | {cells} |", flush=True)


if __name__ == "__main__":
    main()
