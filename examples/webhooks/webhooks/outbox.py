"""The transactional outbox: a job reaches the broker if, and only if, its transaction commits."""

import logging
from collections.abc import Sequence

import tanda
from psycopg import Connection
from psycopg.types.json import Jsonb
from tanda.fila import Message
from tanda.jobs import SendManyError, Sent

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
    with db.transaction():
        rows = db.execute(
            """SELECT id, queue, tenant, headers, payload FROM outbox WHERE send_at <= now()
               ORDER BY send_at LIMIT %s FOR UPDATE SKIP LOCKED""",
            (BATCH_SIZE,),
        ).fetchall()
        if not rows:
            return 0
        results: Sequence[Sent | BaseException]
        try:
            results = jobs.send_many(
                Message(queue, payload, headers=headers, fairness_key=tenant, idempotency_key=key)
                for key, queue, tenant, headers, payload in rows
            )
        except SendManyError as error:
            results = error.results
        # A row without a result was not sent, and stays.
        sends = {row[0]: result for row, result in zip(rows, results, strict=False)}
        errors = {key: it for key, it in sends.items() if not isinstance(it, Sent)}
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
