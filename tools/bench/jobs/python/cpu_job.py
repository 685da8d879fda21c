"""The job of ../cpu.py. Each `cpu_LIBRARY` module defines it, and sends it when run as a script."""

import time

CPU_SECONDS = 0.01


def compute() -> None:
    end = time.thread_time() + CPU_SECONDS
    while time.thread_time() < end:
        sum(range(1000))
