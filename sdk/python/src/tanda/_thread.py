"""Runs a blocking call in the background."""

import contextvars
import threading
from collections.abc import Callable


def start_thread(function: Callable[[], object], name: str = "tanda-request") -> None:
    """Call `function` on a daemon thread, or on this thread if no other can start."""
    run = contextvars.copy_context().run
    try:
        threading.Thread(target=run, args=[function], name=name, daemon=True).start()
    except RuntimeError:  # The interpreter is exiting, or has too many threads.
        function()
