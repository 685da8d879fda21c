"""Encodes arguments as JSON, decodes them by their annotations, and compares both ends.

In this package, `sent` is a value that the sender passed, and `plain` is its parsed JSON.
No error quotes a value or a key of a `dict`, because either may be a secret.
"""

from .base import Memo, Mismatch, UnknownField
from .check import check_arguments
from .encoding import encode, encode_value
from .hints import Codecs, evaluate
from .records import Fields

__all__ = [
    "Codecs",
    "Fields",
    "Memo",
    "Mismatch",
    "UnknownField",
    "check_arguments",
    "encode",
    "encode_value",
    "evaluate",
]
