"""Reports the failures that no call can raise."""

import logging
import traceback
from dataclasses import dataclass
from time import monotonic

_BURST = 10
_WINDOW = 60
_MAX_LENGTH = 4096

_logger = logging.getLogger("tanda")


@dataclass
class _Window:
    ends_at: float = 0
    count: int = 0


class Log:
    """Logs each message at most `_BURST` times in `_WINDOW`, and the excess at the debug level."""

    def __init__(self) -> None:
        self._windows: dict[str, _Window] = {}

    def warning(self, message: str, *args: object) -> None:
        self._write(logging.WARNING, message, args, None)

    def error(self, message: str, *args: object, cause: BaseException | None = None) -> None:
        self._write(logging.ERROR, message, args, cause)

    def _write(
        self, level: int, message: str, args: tuple[object, ...], cause: BaseException | None
    ) -> None:
        window = self._windows.setdefault(message, _Window())
        if (now := monotonic()) >= window.ends_at:
            if window.count > _BURST:
                message += f" ({window.count - _BURST} similar lines were omitted)"
            window.ends_at, window.count = now + _WINDOW, 0
        window.count += 1
        if window.count == _BURST:
            message += " (similar lines are omitted for up to a minute)"
        elif window.count > _BURST:
            level = logging.DEBUG
        if _logger.isEnabledFor(level):
            texts = [_printable(str(it)) for it in args]
            _logger.log(level, message, *texts, exc_info=cause, stacklevel=3)


def _printable(text: str) -> str:
    return "".join(it if it.isprintable() else repr(it)[1:-1] for it in text[:_MAX_LENGTH])


def _escape_traceback(record: logging.LogRecord) -> bool:
    """An exception may quote a payload, which must not control a terminal or forge a record."""
    if record.exc_info and (error := record.exc_info[1]) is not None:
        chunks = [it[:_MAX_LENGTH].rstrip("\n") for it in traceback.format_exception(error)]
        lines = "\n".join(chunks).split("\n")
        record.exc_text = "\n".join("  " + _printable(it) for it in lines)
    return True


_logger.addFilter(_escape_traceback)
