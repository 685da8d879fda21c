"""Recognizes a function whose body is only `...`, which declares a job without handling it."""

import ast
import inspect
from collections.abc import Callable


def is_stub(function: Callable[..., object]) -> bool:
    """Read the source, because `...` and `pass` compile to the same code."""
    code = getattr(inspect.unwrap(function), "__code__", None)
    if code is None or code.co_names or code.co_name == "<lambda>":
        return False
    try:
        source = inspect.getsource(code)
        # Unlike `dedent`, this also works if a string has a line that is not indented.
        tree = ast.parse("if True:\n" + source if source[0].isspace() else source)
    except OSError, SyntaxError:
        return False
    for node in ast.walk(tree):
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
            body = node.body if ast.get_docstring(node) is None else node.body[1:]
            return [ast.unparse(it) for it in body] == ["..."]
    return False
