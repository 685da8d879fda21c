"""The transactional outbox: a job reaches the broker if, and only if, its transaction commits."""

import logging
from concurrent.futures import ThreadPoolExecutor

import tanda
from psycopg import Connection
from psycopg.types.json import Jsonb
from tanda.fila import Message

BATCH_SIZE = 100

log = logging.getLogger(__name__)


def enqueue(db: Connection, job: Message) -> None:
    """Add a job to the caller's transaction."""
    db.execute(
        "INSERT INTO outbox (queue, tenant, headers, payload) VALUES (%s, %s, %s, %s)",
        (job.queue, job.fairness_key, Jsonb(job.headers), job.payload),
    )


def send_batch(db: Connection, jobs: tanda.Jobs) -> int:
    """Move the oldest jobs to the broker, and return how many it has confirmed."""
    # Concurrent sends share their requests to the broker.
    with db.transaction(), ThreadPoolExecutor(BATCH_SIZE) as threads:
        rows = db.execute(
            """SELECT id, queue, tenant, headers, payload FROM outbox WHERE send_at <= now()
               ORDER BY send_at LIMIT %s FOR UPDATE SKIP LOCKED""",
            (BATCH_SIZE,),
        ).fetchall()
        if not rows:
            return 0
        sends = {}
        for key, queue, tenant, headers, payload in rows:
            job = Message(queue, payload, headers=headers, fairness_key=tenant, idempotency_key=key)
            sends[key] = threads.submit(jobs.send_message, job)
        errors = {key: it.exception() for key, it in sends.items() if it.exception()}
        confirmed = [key for key in sends if key not in errors]
        db.execute("DELETE FROM outbox WHERE id = ANY(%s)", (confirmed,))
        if errors:
            log.warning("%d jobs stay in the outbox: %s", len(errors), next(iter(errors.values())))
            # A job that the broker always refuses must not block the jobs behind it.
            db.execute(
                "UPDATE outbox SET send_at = clock_timestamp() + '5 s' WHERE id = ANY(%s)",
                (list(errors),),
            )
        return len(confirmed)
