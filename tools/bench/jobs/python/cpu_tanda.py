import sys

import tanda

from cpu_job import compute

jobs = tanda.Jobs()


@jobs.define("compute", timeout=60)
def job(_: tanda.Job) -> None:
    compute()


if __name__ == "__main__":
    with jobs:
        for number in range(int(sys.argv[1])):
            job.options(tenant=number % 100).send()
