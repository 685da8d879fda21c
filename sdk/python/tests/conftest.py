import threading

import pytest


@pytest.fixture(autouse=True)
def no_thread_is_left():
    before = threading.enumerate()
    yield
    # `close` does not wait for a handler that has timed out, or for an abandoned request.
    for thread in set(threading.enumerate()) - set(before):
        if thread.name.startswith(("tanda-worker", "tanda-request")):
            thread.join(30)
    assert threading.enumerate() == before
