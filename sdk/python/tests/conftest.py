import threading

import pytest

from tanda._log import flush_log
from tanda.jobs._queues import Queues, QueueSettings
from tanda.management._http import decode_record


@pytest.fixture(autouse=True)
def no_thread_is_left():
    before = threading.enumerate()
    yield
    # `close` does not wait for a handler that has timed out, an abandoned request or the log.
    unawaited = "tanda-worker", "tanda-request", "tanda-log", "tanda-callbacks"
    for thread in set(threading.enumerate()) - set(before):
        if thread.name.startswith(unawaited):
            thread.join(30)
    assert threading.enumerate() == before


@pytest.fixture
def caplog(caplog, monkeypatch):
    """Another thread writes the lines of an event loop, so each read waits for them."""
    read = pytest.LogCaptureFixture.handler.fget

    def handler(self):
        flush_log()
        return read(self)

    monkeypatch.setattr(pytest.LogCaptureFixture, "handler", property(handler))
    return caplog


@pytest.fixture
def known_settings(monkeypatch: pytest.MonkeyPatch) -> None:
    """Lets a test of named jobs do without the HTTP request for a queue's settings."""
    monkeypatch.setattr(Queues, "_read", lambda *_: decode_record(QueueSettings, {}))
