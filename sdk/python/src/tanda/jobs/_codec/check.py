"""The sender's check that a worker decodes a payload into the arguments that were sent."""

import json
from typing import Any

from ..._log import Log
from .base import Codec, Memo, Mismatch
from .encoding import TOO_DEEP
from .records import Fields


class Check:
    def __init__(self, job: str, parameters: Fields) -> None:
        self._job = job
        self._codecs = parameters.codecs
        self._warned: set[str] = set()
        self._log = Log()

    def run(self, arguments: dict[str, Any], payload: bytes) -> None:
        """Raise Mismatch for an argument that must not be sent, and warn of one that changes."""
        plain = None
        for name, sent in arguments.items():
            if (codec := self._codecs.get(name)) is None or type(sent) in codec.safe_types:
                continue
            try:
                if not codec.is_safe(sent):
                    plain = plain or json.loads(payload.decode())
                    self._compare(name, codec, sent, plain[name])
            except RecursionError:
                raise Mismatch(TOO_DEEP, name) from None

    def _compare(self, name: str, codec: Codec, sent: object, plain: object) -> None:
        memo: Memo = {}
        try:
            codec.decode(plain, memo)
        except Mismatch as error:
            error.reason += (
                "; a worker could not decode this JSON, so correct the type or the value"
            )
            error.under(name)
            raise
        except RecursionError:
            raise
        except Exception as error:  # A constructor may raise anything.
            raise Mismatch(f"decoding it raised {type(error).__name__}", name) from error
        differences = codec.compare(sent, plain, memo)
        for it in differences:
            if it.refusal:
                raise Mismatch(it.refusal, name + "".join(it.path))
        for it in differences:
            if it.warning and name not in self._warned:
                self._warned.add(name)
                text = "an argument of the job %s does not arrive as it was sent: %s: %s"
                self._log.warning(text, repr(self._job), name + "".join(it.path), it.warning)
