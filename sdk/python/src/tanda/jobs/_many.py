"""The windows and the results of `send_many`."""

from collections.abc import Iterable, Iterator, Sequence

from .._errors import TandaError
from ..fila import Message
from ._sent import Sent

WINDOW_JOBS = 256


class SendManyError(TandaError):
    """A send of `send_many` has failed. The first error is the cause."""

    results: Sequence[Sent | BaseException] = ()
    """The outcome of each job, in order. The jobs beyond its end were not sent."""


class Windows:
    """Yields the messages in lists. Pass the outcomes of each list to `record`."""

    def __init__(self, messages: Iterable[Message]) -> None:
        self.sent: list[Sent] = []
        self._messages = messages

    def __iter__(self) -> Iterator[list[Message]]:
        window: list[Message] = []
        failure: list[Exception] = []
        try:
            for message in self._messages:
                window.append(message)
                if len(window) == WINDOW_JOBS:
                    yield window
                    window = []
        except Exception as error:  # noqa: BLE001 - It counts as the failure of the next job.
            failure.append(error)
        if window:
            yield window
        self.record(failure)

    def record(self, outcomes: Sequence[Sent | BaseException]) -> None:
        errors = [it for it in outcomes if isinstance(it, BaseException)]
        if errors:
            index = len(self.sent) + outcomes.index(errors[0])
            text = f"job {index} failed, and `results` says which jobs were stored: {errors[0]}"
            error = SendManyError(text)
            error.results = [*self.sent, *outcomes]
            error.outcome_unknown = any(getattr(it, "outcome_unknown", False) for it in errors)
            raise error from errors[0]
        self.sent += (it for it in outcomes if isinstance(it, Sent))
