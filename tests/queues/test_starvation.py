"""The status and the explanation of a queue that is starved at a shared throttle."""

import json

from checks import having, until
from clients import Clients

CODE = "throttle_starvation"
# The broker reports a wait of 30 seconds, and the throttle serves one job a second.
JOBS_BEFORE_REPORT = 28
BACKLOG = 90
STUCK = 5


def test_a_queue_with_a_hung_worker_is_reported_as_starved(start_broker):
    broker = start_broker("--shards=1", "--attention-threshold=1s")
    with Clients(broker) as clients:
        connection = clients.amqp.connection
        received = {"hung": [], "served": []}

        def wait_for_jobs(queue, count):
            def has_jobs():
                connection.process_data_events()
                return len(received[queue]) >= count

            until(has_jobs, f"{queue} has delivered {count} jobs")

        def starved_items():
            connection.process_data_events()
            items = broker.api("GET", "attention")["items"]
            return [it for it in items if CODE in [it["code"], *it.get("other_codes", [])]]

        for queue, jobs in received.items():
            broker.tanda("queue", "create", queue, "--throttle=api=1/1s")
            for _ in range(BACKLOG):
                clients.send(queue, "job")
            worker = connection.channel()
            worker.basic_qos(prefetch_count=1)
            worker.basic_consume(
                queue, lambda *it, jobs=jobs: jobs.append(it), auto_ack=queue == "served"
            )
            wait_for_jobs(queue, 1)
        for count in range(JOBS_BEFORE_REPORT):
            wait_for_jobs("served", count + 1)

        (item,) = until(starved_items, "the starved queue is listed")
        assert item["queue"] == "hung"
        assert 'starved at throttle "api"' in item["cause"]
        assert "No worker of the queue was free" in item["cause"]
        assert "`tanda message running hung`" in item["advice"]
        # The hung job also makes the queue stuck, which decides the exit status.
        until(lambda: starved_items()[0]["state"] == "stuck", "the hung job is overdue")
        assert 'starved at throttle "api"' in broker.tanda("status", status=STUCK)

        assert f"warning [{CODE}]" in broker.tanda("queue", "explain", "hung")
        findings = json.loads(broker.tanda("queue", "explain", "hung", "--json"))["findings"]
        assert having(code=CODE, object={"kind": "throttle", "name": "api"}) in findings
        assert CODE not in broker.tanda("queue", "explain", "served")
        assert len(received["hung"]) == 1

        clients.update("hung", {"max-wait": 3_600_000})
        until(lambda: not starved_items(), "max-wait allows the wait")
