"""What FireMQ clients see of a broker that runs short of memory: `fire_alarm.py URL CHECK`.

Deduplication keys stay in memory, so enough of them get their queue restricted.
"""

import sys

from fire import Fire

URL = sys.argv[1]
# Many times what a memory limit of 8 MiB has room for.
ROUNDS_MAX = 5000


def publishers_wait():
    fire = Fire(URL)
    for queue in ("later", "now"):
        fire.queue(queue)
    fire.publish("", "now", b"before")
    refused = fire.confirmed()
    assert refused == {}, refused
    for _ in range(ROUNDS_MAX):
        for _ in range(200):
            once = {"x-idempotency-key": str(fire.seq)}
            fire.publish("", "later", b"", headers=once, persistent=True)
        fire.until(lambda: fire.flows or not fire.unsettled, "confirms or a pause")
        if fire.flows:
            break
    assert fire.flows == [True], fire.flows

    # Another publisher to that queue is paused as well, and is not read if it ignores that.
    other = Fire(URL)
    other.publish("", "later", b"")
    other.until(lambda: other.flows, "the pause")
    other.publish("", "now", b"meanwhile")
    consumer = Fire(URL)
    frame = consumer.get("now")
    assert frame.payload == b"before", frame
    consumer.ack(frame)
    assert consumer.get("now") is None
    consumer.subscribe(1, "now", 10)

    consumer.ask("delete_queue", name="later")
    for waiting in (fire, other):
        waiting.until(lambda: waiting.flows[-1] is False, "the end of the pause")
    assert fire.flows == [True, False] and other.flows == [True, False]
    frame = consumer.next()
    assert frame.payload == b"meanwhile", frame
    consumer.ack(frame)
    refused = other.confirmed()
    assert refused == {}, refused
    # What waited of the first one's messages goes on, to a queue that is gone.
    refused = fire.confirmed()
    assert refused == {}, refused
    for connection in (fire, other, consumer):
        connection.close()


globals()[sys.argv[2]]()
