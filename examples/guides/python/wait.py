import time
from collections.abc import Callable


def until(condition: Callable[[], object]) -> None:
    """Poll until the condition holds. The test's time limit ends a wait that never does."""
    while not condition():
        time.sleep(0.01)
