"""Reads signatures whose annotations may name types that do not exist at run time."""

import inspect
from annotationlib import Format
from functools import partial

signature_of = partial(inspect.signature, annotation_format=Format.FORWARDREF)
