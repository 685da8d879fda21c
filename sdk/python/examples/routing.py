"""Routing: a direct exchange selects messages by their exact key."""

import os

from tanda import firemq

URL = os.environ.get("TANDA_FIREMQ_URL", "fire://127.0.0.1")

with firemq.Client(URL) as client:
    client.declare_exchange("python.logs", "direct")
    alerts = client.temporary_queue()
    for severity in ("warning", "error"):
        client.bind("python.logs", alerts, severity)

    for severity in ("info", "warning", "error"):
        client.publish(firemq.Message(severity, "the disk is filling", exchange="python.logs"))

    while delivery := client.get(alerts, auto_ack=True):
        print(f"{delivery.routing_key}: {delivery.text()}")
