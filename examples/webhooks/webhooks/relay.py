"""The process that moves jobs from the outbox to the broker. Several can run at once.

It needs no graceful shutdown: a row stays in the outbox until the broker has confirmed its job.
"""

import logging
import time

import psycopg

from . import outbox, store
from .handlers import jobs

POLL_INTERVAL_S = 0.2

log = logging.getLogger(__name__)


def main() -> None:
    logging.basicConfig(level=logging.INFO)
    with store.pool() as pool, jobs:
        while True:
            try:
                with pool.connection() as db:
                    sent = outbox.send_batch(db, jobs)
            except psycopg.Error as error:
                # PostgreSQL can also end a transaction that waits too long for the broker.
                log.warning("the jobs stay in the outbox after a database error: %s", error)
                sent = 0
            if sent < outbox.BATCH_SIZE:
                time.sleep(POLL_INTERVAL_S)


if __name__ == "__main__":
    main()
