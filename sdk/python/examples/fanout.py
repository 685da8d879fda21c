"""Fanout: every subscriber's queue gets a copy of each message."""

import os

from tanda import firemq

URL = os.environ.get("TANDA_FIREMQ_URL", "fire://127.0.0.1")

with firemq.Client(URL) as client:
    client.declare_exchange("python.news", "fanout")
    queues = {reader: client.temporary_queue() for reader in ("alice", "bob")}
    for queue in queues.values():
        client.bind("python.news", queue)

    client.publish(firemq.Message("", "version 2 is out", exchange="python.news"))

    for reader, queue in queues.items():
        with client.subscribe(queue, auto_ack=True) as news:
            print(reader, "reads:", next(iter(news)).text())
