"""Which signals count."""

import signal

import pytest

from tanda import _signals
from tanda._signals import StopSignals


@pytest.fixture
def clock(monkeypatch):
    def sleep(seconds):
        now[0] += seconds

    now = [0.0]
    monkeypatch.setattr(_signals, "monotonic", lambda: now[0])
    monkeypatch.setattr(_signals.time, "sleep", sleep)
    return now


@pytest.fixture(autouse=True)
def handlers():
    previous = {it: signal.getsignal(it) for it in (signal.SIGTERM, signal.SIGHUP)}
    yield
    for number, handler in previous.items():
        signal.signal(number, handler)


def test_a_repeat_within_half_a_second_counts_once(clock):
    stops = []
    signal.signal(signal.SIGTERM, lambda *_: stops.append("usual"))
    with StopSignals(stops.append):
        for now, expected in (0, [None]), (0.4, []), (0.5, [0]), (0.9, []), (1, ["usual"]):
            clock[0] = now
            stops.clear()
            signal.raise_signal(signal.SIGTERM)
            assert stops == expected


def test_the_handlers_stay_until_no_repeat_can_follow(clock):
    with StopSignals(bool):
        signal.raise_signal(signal.SIGTERM)
    assert clock == [0.5]


@pytest.mark.usefixtures("clock")
@pytest.mark.parametrize("handler", [signal.SIG_DFL, signal.SIG_IGN, lambda *_: None])
def test_sighup_stops_only_a_program_that_it_would_kill(handler):
    stops = []
    signal.signal(signal.SIGHUP, handler)
    with StopSignals(stops.append):
        signal.raise_signal(signal.SIGHUP)
    assert stops == ([None] if handler == signal.SIG_DFL else [])
    assert signal.getsignal(signal.SIGHUP) == handler
