"""The messages between the supervisor and a worker process, and their pipes."""

import os
import pickle
import struct
from typing import NamedTuple

from ..fila._observer import Run
from ..fila._owner import OwnerId

_LENGTH = struct.Struct(">I")
_READ_SIZE = 1 << 16


class Stop(NamedTuple):
    """The supervisor's only order: take no more jobs, and cancel the others after `grace`."""

    grace: float


class Alive(NamedTuple):
    """The process has imported the application, and can still run Python code."""


class Subscribed(NamedTuple):
    queue: str
    owner: OwnerId


class Started(NamedTuple):
    number: int
    run: Run


class Cancelled(NamedTuple):
    number: int
    stack: str
    """Where the coroutine was."""


class Handled(NamedTuple):
    number: int


class Finished(NamedTuple):
    number: int


class Leaving(NamedTuple):
    """The process starts no more jobs, and exits after those that are running."""

    reason: str
    grace: float


class Failed(NamedTuple):
    """The worker has stopped with an error that a new process would get too."""

    error: str


type Report = Alive | Subscribed | Started | Cancelled | Handled | Finished | Leaving | Failed


def send(pipe: int, message: Stop | Report) -> None:
    """The message is in the kernel on return, so it arrives even if the process then crashes."""
    body = pickle.dumps(message)
    data = _LENGTH.pack(len(body)) + body
    try:
        while data:
            data = data[os.write(pipe, data) :]
    except BrokenPipeError:
        pass  # Each side has another way to notice the death of the other.


class Receiver[T]:
    def __init__(self, pipe: int) -> None:
        os.set_blocking(pipe, False)
        self.pipe = pipe
        self._buffer = b""

    def receive(self) -> list[T]:
        """Return the messages that have arrived, without waiting."""
        data, start, messages = self._buffer, 0, []
        try:
            while chunk := os.read(self.pipe, _READ_SIZE):
                data += chunk
        except BlockingIOError:
            pass
        while (body := start + _LENGTH.size) <= len(data):
            if (end := body + _LENGTH.unpack_from(data, start)[0]) > len(data):
                break
            messages.append(pickle.loads(data[body:end]))
            start = end
        self._buffer = data[start:]
        return messages
