"""Topics: in a binding key, `*` matches one word and `#` matches any number."""

import os

from tanda import firemq

URL = os.environ.get("TANDA_FIREMQ_URL", "fire://127.0.0.1")

with firemq.Client(URL) as client:
    client.declare_exchange("python.events", "topic")
    queues = {pattern: client.temporary_queue() for pattern in ("order.*", "#.failed")}
    for pattern, queue in queues.items():
        client.bind("python.events", queue, pattern)

    for key in ("order.created", "order.payment.failed", "user.created"):
        client.publish(firemq.Message(key, b"", exchange="python.events"))

    for pattern, queue in queues.items():
        while delivery := client.get(queue, auto_ack=True):
            print(pattern, "matches", delivery.routing_key)
