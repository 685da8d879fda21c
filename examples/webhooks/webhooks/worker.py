"""The process that runs the jobs. Several can run at once."""

import logging

from . import store
from .handlers import jobs


def main() -> None:
    logging.basicConfig(level=logging.INFO)
    with store.pool(), jobs:
        # The grace period is longer than a request, and shorter than the 30 s of Kubernetes.
        jobs.run(concurrency=16, timeout=120, grace=20)


if __name__ == "__main__":
    main()
