"""A throttle keeps its deliveries wherever its history is."""

from checks import until
from clients import Clients

SETTINGS = {"throttles": [{"name": "api", "max_deliveries": 9, "window_ms": 3_600_000}]}


def deliver(broker, queue: str, total: int) -> None:
    def counted() -> int:
        return broker.api("GET", "throttles/api")["buckets"][0]["counted"][0]

    with Clients(broker) as clients:
        clients.create(queue, SETTINGS)
        clients.publish(queue, "job")
        clients.get(queue, auto_ack=True)
    until(lambda: counted() == total, f"the throttle counts {total} deliveries")


def test_a_recall_and_a_restore_keep_the_deliveries_of_an_owner(start_broker, tmp_path):
    broker = start_broker("--shards=2")
    deliver(broker, "first", 1)
    broker.tanda("backup", "saved")
    deliver(broker, "second", 2)
    broker.kill()
    (tmp_path / "data").rename(tmp_path / "old")
    broker.tanda("restore", "saved", "--data-dir=data")
    deliver(start_broker(), "third", 2)
