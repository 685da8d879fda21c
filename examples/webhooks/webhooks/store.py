"""The service's tables. Each function is one transaction."""

import os
from dataclasses import dataclass
from datetime import datetime
from functools import cache
from importlib.resources import files
from uuid import UUID

from psycopg.rows import class_row
from psycopg_pool import ConnectionPool


@dataclass(frozen=True)
class Webhook:
    id: UUID
    url: str
    body: bytes


@dataclass(frozen=True)
class Result:
    status: str
    requests: int
    last_error: str | None


@cache
def pool() -> ConnectionPool:
    url, check = os.environ["DATABASE_URL"], ConnectionPool.check_connection
    return ConnectionPool(url, min_size=1, max_size=4, check=check, open=True)


def create_tables() -> None:
    with pool().connection() as db:
        db.execute(files("webhooks").joinpath("schema.sql").read_bytes())


def set_tenant(name: str, url: str) -> None:
    _execute(
        """INSERT INTO tenants (name, url) VALUES (%s, %s)
           ON CONFLICT (name) DO UPDATE SET url = excluded.url""",
        (name, url),
    )


def pending(webhook_id: UUID) -> Webhook | None:
    with pool().connection() as db, db.cursor(row_factory=class_row(Webhook)) as cursor:
        return cursor.execute(
            """SELECT id, url, body FROM webhooks JOIN tenants ON tenant = name
               WHERE id = %s AND status = 'pending'""",
            (webhook_id,),
        ).fetchone()


def result(tenant: str, webhook_id: UUID) -> Result | None:
    with pool().connection() as db, db.cursor(row_factory=class_row(Result)) as cursor:
        return cursor.execute(
            "SELECT status, requests, last_error FROM webhooks WHERE id = %s AND tenant = %s",
            (webhook_id, tenant),
        ).fetchone()


def record_success(webhook_id: UUID) -> None:
    _execute(
        """UPDATE webhooks SET status = 'delivered', requests = requests + 1,
           finished_at = now() WHERE id = %s""",
        (webhook_id,),
    )


def record_error(webhook_id: UUID, error: str) -> None:
    _execute(
        "UPDATE webhooks SET requests = requests + 1, last_error = %s WHERE id = %s",
        (error, webhook_id),
    )


def mark_failed(webhook_id: UUID) -> None:
    _execute(
        """UPDATE webhooks SET status = 'failed', finished_at = now()
           WHERE id = %s AND status = 'pending'""",
        (webhook_id,),
    )


def create_report(tenant: str, until: datetime) -> None:
    """Count the webhooks that finished in the 24 hours before `until`."""
    _execute(
        """INSERT INTO reports (tenant, until, delivered, failed)
           SELECT %(tenant)s, %(until)s,
                  count(*) FILTER (WHERE status = 'delivered'),
                  count(*) FILTER (WHERE status = 'failed')
           FROM webhooks WHERE tenant = %(tenant)s
           AND finished_at >= %(until)s - interval '24 hours' AND finished_at < %(until)s
           ON CONFLICT DO NOTHING""",
        {"tenant": tenant, "until": until},
    )


def _execute(query: str, values: tuple[object, ...] | dict[str, object]) -> None:
    with pool().connection() as db:
        db.execute(query, values)
