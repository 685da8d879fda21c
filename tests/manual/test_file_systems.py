"""Data directories on file systems that report or reserve space in unusual ways."""

import os
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from pathlib import Path

import pika
import pytest

from broker import Broker
from checks import until

Start = Callable[..., Broker]
PROBE = "command -v mkfs.btrfs && grep -w btrfs /proc/filesystems && losetup --find"
HAS_BTRFS = subprocess.run(PROBE, shell=True, capture_output=True, check=False).returncode == 0


@pytest.fixture
def start_on(tmp_path: Path) -> Iterator[Start]:
    """Starts a broker on the file system that `mount` creates with these arguments."""

    def start(*arguments: str) -> Broker:
        (tmp_path / "data").mkdir()
        subprocess.run(["mount", *arguments, tmp_path / "data"], check=True)
        stack.callback(subprocess.run, ["umount", tmp_path / "data"], check=True)
        broker = Broker(tmp_path)
        stack.callback(broker.kill)
        broker.wait_until_ready()
        return broker

    with ExitStack() as stack:
        yield start


def connect(broker: Broker) -> pika.BlockingConnection:
    return pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", broker.ports["amqp"]))


def send(broker: Broker, count: int) -> None:
    with connect(broker) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare("jobs", durable=True)
        for _ in range(count):
            channel.basic_publish("", "jobs", b"x", pika.BasicProperties(delivery_mode=2))


@pytest.mark.parametrize("kind", [["ramfs"], ["tmpfs", "-o", "size=0"]], ids=["ramfs", "tmpfs"])
def test_a_file_system_without_a_size_is_not_full(start_on: Start, kind: list[str]) -> None:
    broker = start_on("-t", *kind, "none")
    send(broker, 1)
    assert broker.api("GET", "health")["status"] == "ok"


@pytest.mark.skipif(not HAS_BTRFS, reason="needs mkfs.btrfs, Btrfs in the kernel and loop devices")
def test_a_full_btrfs_volume_drains(start_on: Start, tmp_path: Path) -> None:
    image = tmp_path / "image"
    image.touch()
    os.truncate(image, 400 << 20)
    subprocess.run(["mkfs.btrfs", "-q", image], check=True, capture_output=True)
    broker = start_on("-o", "loop", str(image))
    image.unlink()
    send(broker, 50)
    with (tmp_path / "data/other").open("wb") as other:
        for step in (8 << 20, 1 << 20, 1 << 16, 1 << 12):
            with suppress(OSError):
                while True:
                    os.posix_fallocate(other.fileno(), os.fstat(other.fileno()).st_size, step)
        os.fsync(other.fileno())
    until(lambda: broker.api("GET", "health")["status"] != "ok", "the broker sees the full disk")
    with connect(broker) as connection:
        channel = connection.channel()
        for _ in range(50):
            channel.basic_ack(channel.basic_get("jobs")[0].delivery_tag)
            channel.queue_declare("jobs", passive=True)
    broker.restart()
    assert broker.api("GET", "queues/jobs")["counts"]["depth"] == 0
