"""The broker that `crates/cli/tests/management.rs` starts for these checks."""

import os
import time

import amqpstorm

USER, PASSWORD = "admin", "admin-password"
HOST, HTTP_PORT = os.environ["HTTP"].split(":")
URL = f"http://{HOST}:{HTTP_PORT}"


def connect(**options):
    host, port = os.environ["AMQP"].split(":")
    return amqpstorm.Connection(host, USER, PASSWORD, port=int(port), **options)


def eventually(condition):
    """Returns the first true result of `condition`."""
    deadline = time.monotonic() + 60
    while not (result := condition()):
        assert time.monotonic() < deadline, "the condition never held"
        time.sleep(0.05)
    return result
