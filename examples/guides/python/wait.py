import os
import threading
import time
from collections.abc import Callable


def until(condition: Callable[[], object]) -> None:
    """Poll until the condition holds. The test's time limit ends a wait that never does."""
    while not condition():
        time.sleep(0.01)


def signal_when(condition: Callable[[], object], *signals: int) -> None:
    """Send signals to this process once the condition holds, to end a call of `run`."""

    def send() -> None:
        until(condition)
        for signal in signals:
            os.kill(os.getpid(), signal)
            time.sleep(2)  # Signals within half a second count once.

    threading.Thread(target=send, daemon=True).start()
