import os
import sys
import warnings

import celery

from cpu_job import compute

warnings.filterwarnings("ignore", "(?s).*superuser privileges")
app = celery.Celery(broker=f"redis://{os.environ['ADDRESS']}")
app.conf.update(task_acks_late=True, task_ignore_result=True, task_time_limit=60)
job = app.task(compute)

if __name__ == "__main__":
    for _ in range(int(sys.argv[1])):
        job.delay()
