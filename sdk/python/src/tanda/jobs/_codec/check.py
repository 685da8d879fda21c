"""The sender's check that a worker decodes a payload into the arguments that were sent."""

import json
from typing import Any

from .base import Codec, Memo, Mismatch, UnknownField
from .containers import ANYTHING
from .encoding import TOO_DEEP
from .records import Fields


def check_arguments(parameters: Fields, arguments: dict[str, Any], payload: bytes) -> None:
    """Raise Mismatch for an argument that the handler would not get."""
    plain = None
    for name, sent in arguments.items():
        if type(sent) in (codec := parameters.codecs.get(name, ANYTHING)).safe_types:
            continue
        try:
            if not codec.is_safe(sent):
                plain = plain or json.loads(payload.decode())
                _compare(name, codec, sent, plain[name])
        except RecursionError:
            raise Mismatch(TOO_DEEP, name) from None


def _compare(name: str, codec: Codec, sent: object, plain: object) -> None:
    memo = Memo()
    try:
        codec.decode(plain, memo)
    except Mismatch as error:
        error.reason += "; a worker could not decode this JSON, so correct the type or the value"
        error.under(name)
        raise
    except UnknownField as error:
        text = f"it has fields that {error.record} lacks; add them, or annotate it with a union"
        raise Mismatch(text, f"{name}.{error.prefix}".removesuffix(".")) from None
    except RecursionError:
        raise
    except Exception as error:  # A constructor may raise anything.
        raise Mismatch(f"decoding it raised {type(error).__name__}", name) from error
    for it in codec.compare(sent, plain, memo):
        if it.refusal:
            raise Mismatch(it.refusal, name + "".join(it.path))
