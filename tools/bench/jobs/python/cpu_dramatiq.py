import os
import sys

import dramatiq
from dramatiq.brokers.redis import RedisBroker

from cpu_job import compute

dramatiq.set_broker(RedisBroker(url=f"redis://{os.environ['ADDRESS']}"))
job = dramatiq.actor(compute, time_limit=60_000)

if __name__ == "__main__":
    for _ in range(int(sys.argv[1])):
        job.send()
