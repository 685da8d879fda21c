"""The code of docs/guides/schedules.md."""

from datetime import timedelta
from queue import SimpleQueue

import tanda
from tanda.jobs import Cron

jobs = tanda.Jobs()
runs: SimpleQueue[str] = SimpleQueue()


@jobs.define("report", queue="reports")
def report(job: tanda.Job, kind: str) -> None:
    schedule = job.delivery.headers["x-schedule"]
    runs.put(f"the schedule {schedule} sent the {kind} report of {job.tenant}")


with jobs:
    report.options(tenant="acme").schedule("acme-live", timedelta(seconds=1), kind="live")
    jobs.start()
    print(runs.get())
    jobs.management.delete_schedule("reports", "acme-live")

    weekdays = Cron("0 9 * * mon-fri", "Europe/Berlin")
    report.options(tenant="acme").schedule("acme-daily", weekdays, kind="daily")

    jobs.set_schedules("shop", [report.schedule_entry("old", "@daily", kind="old")])
    schedules = [
        report.schedule_entry("sales", "@daily", kind="sales"),
        report.schedule_entry("stock", "@hourly", kind="stock"),
    ]
    deleted = jobs.set_schedules("shop", schedules)
    print("deleted:", *deleted)

    for it in jobs.management.schedules("reports"):
        print(f"{it.name} runs at {it.cron} in {it.time_zone}")
