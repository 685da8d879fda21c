"""The command's log. Unlike a client's, it has no rate limit, and includes the level INFO."""

import io
import logging
import sys

from .._log import Log, logger

log = Log(is_limited=False)


def configure_output() -> None:
    """Call it after the application's import, whose own configuration takes precedence."""
    if isinstance(sys.stdout, io.TextIOWrapper):  # A kill would lose the buffered lines.
        sys.stdout.reconfigure(line_buffering=True)
    if logger.level == logging.NOTSET:
        logger.setLevel(min(logger.getEffectiveLevel(), logging.INFO))
    if not logger.hasHandlers():
        handler = logging.StreamHandler()
        handler.setFormatter(
            logging.Formatter("%(asctime)s %(levelname)s [%(process)d] %(message)s")
        )
        logger.addHandler(handler)
