"""Runs pdoc, and has it document the members that a class inherits from a private base."""

from typing import Any

from pdoc.__main__ import cli
from pdoc.doc import Class, Doc


def sdk_members(cls: Class) -> list[Doc[Any]]:
    return [it for it in cls.members.values() if it.taken_from[0].startswith("tanda")]


Class.own_members = property(sdk_members)  # type: ignore[assignment]
Class.inherited_members = {}  # type: ignore[assignment, method-assign]
cli()
