"""The command's log. Unlike a client's, it has no rate limit, and includes the level INFO."""

import logging

logger = logging.getLogger("tanda")


def configure_log() -> None:
    """Call it after the application's import, whose own configuration takes precedence."""
    if logger.level == logging.NOTSET:
        logger.setLevel(min(logger.getEffectiveLevel(), logging.INFO))
    if not logger.hasHandlers():
        handler = logging.StreamHandler()
        handler.setFormatter(
            logging.Formatter("%(asctime)s %(levelname)s [%(process)d] %(message)s")
        )
        logger.addHandler(handler)
