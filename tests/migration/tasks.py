"""A Celery application whose workers record each task's number in the file that DONE names."""

import os
from pathlib import Path

from celery import Celery

app = Celery("tasks")
app.conf.task_acks_late = True


@app.task(name="record")
def record(number: int) -> None:
    with Path(os.environ["DONE"]).open("a") as done:
        done.write(f"{number}\n")
