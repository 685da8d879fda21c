"""Creates the tables, and sets the limit and schedule of each tenant. It can run again."""

import argparse
import tomllib
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path

from . import store
from .handlers import create_report, deliver, jobs


@dataclass(frozen=True)
class Tenant:
    name: str
    url: str
    # The most requests at once; by default, the queue's `max-in-flight-per-key`.
    concurrency: int | None = None


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tenants", type=Path, help="a TOML file with a table for each tenant")
    tables = tomllib.loads(parser.parse_args().tenants.read_text())
    tenants = [Tenant(name, **table) for name, table in tables.items()]

    with store.pool():
        store.create_tables()
        for tenant in tenants:
            store.set_tenant(tenant.name, tenant.url)
            configure_tenant(tenant)


def configure_tenant(tenant: Tenant) -> None:
    jobs.management.limit_key(deliver.queue, tenant.name, limit=tenant.concurrency)
    report = create_report.message()
    jobs.management.set_schedule(
        report.queue,
        tenant.name,
        cron="0 2 * * *",
        spread=timedelta(hours=1),  # Otherwise, all tenants' reports would be due together.
        fairness_key=tenant.name,
        headers=report.headers,
        payload=report.payload,
    )


if __name__ == "__main__":
    main()
