"""Encodes arguments as JSON, decodes them by their annotations, and compares both ends.

In this package, `sent` is a value that the sender passed, and `plain` is its parsed JSON.
No error or warning quotes a value or a key of a `dict`, because either may be a secret.
"""

from .base import Mismatch
from .check import Check
from .encoding import encode
from .hints import Codecs
from .records import Fields

__all__ = ["Check", "Codecs", "Fields", "Mismatch", "encode"]
