"""Delays the send of a task until the open database transactions have committed."""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, NamedTuple

from django.core.exceptions import ImproperlyConfigured
from django.db import connections
from django.db.transaction import TransactionManagementError

from .._errors import TandaError


class OnCommit:
    """The option `on_commit` of the backend `alias`."""

    def __init__(self, alias: str, option: object) -> None:
        if not isinstance(option, bool | None) and option not in list(connections):
            raise ImproperlyConfigured(
                f"the option on_commit of TASKS[{alias!r}] is {option!r}; "
                f"use True, False or one of the databases {list(connections)}"
            )
        self._alias = alias
        self._databases = [it for it in connections if option in (None, True, it)]

    def open_transactions(self, task: str) -> list[Any]:
        """Return the connections for whose commits the task must wait."""
        selected = [connections[it] for it in self._databases]
        for it in selected:
            if not _has_autocommit(it):
                raise TransactionManagementError(
                    f"the task {task} cannot wait for a commit, because autocommit is off in the "
                    f"database {it.alias!r}; set the option on_commit of TASKS[{self._alias!r}] to "
                    "False, and enqueue after your commit"
                )
        return [it for it in selected if not all(b._from_testcase for b in it.atomic_blocks)]


class DeferredSend:
    """Runs at the last commit. A rollback discards a callback, so that the send never runs."""

    def __init__(self, task: str, result_id: str, send: Callable[[], object]) -> None:
        self._task = task
        self._result_id = result_id
        self._send = send
        self._uncommitted: set[str] = set()
        self.error: TandaError | None = None

    def wait_for(self, transactions: Sequence[Any]) -> None:
        for it in transactions:
            self._uncommitted.add(it.alias)
            it.on_commit(_Callback(self, it))
            it.run_and_clear_commit_hooks = partial(_run_commit_hooks, it)

    def holds(self, result_id: str) -> bool:
        return result_id == self._result_id and bool(self._uncommitted)

    def on_commit(self, connection: Any) -> None:
        if connection.alias not in self._uncommitted:
            return
        self._uncommitted.remove(connection.alias)
        if self._uncommitted:
            return
        try:
            self._send()
        except Exception as error:
            what = f"the task {self._task} with the ID {self._result_id}"
            text = f"the transaction has committed, but the send of {what} failed: {error}"
            self.error = TandaError(text)
            self.error.outcome_unknown = getattr(error, "outcome_unknown", False)
            self.error.__cause__ = error
            if connection.in_atomic_block:  # A `TestCase` runs the callbacks by itself.
                raise self.error from error


def awaits_commit(result_id: str) -> bool:
    """Whether an open transaction of this thread will send the task."""
    opened = connections.all(initialized_only=True)
    return any(send.holds(result_id) for it in opened for send in _sends(it))


class _Callback(NamedTuple):
    send: DeferredSend
    connection: Any

    def __call__(self) -> None:
        self.send.on_commit(self.connection)


def _sends(connection: Any) -> list[DeferredSend]:
    return [it.send for _, it, _ in connection.run_on_commit if isinstance(it, _Callback)]


def _run_commit_hooks(connection: Any) -> None:
    """Django drops the callbacks after one that raises, and has no hook that follows them all."""
    sends = _sends(connection)
    try:
        type(connection).run_and_clear_commit_hooks(connection)
    finally:
        for it in sends:
            it.on_commit(connection)
        if errors := [it.error for it in sends if it.error]:
            for other in errors[1:]:
                errors[0].add_note(str(other))
            raise errors[0]


def _has_autocommit(connection: Any) -> bool:
    """`get_autocommit` would connect, and is false in every atomic block."""
    if connection.in_atomic_block:
        return bool(connection.commit_on_exit)
    if connection.connection is None:
        return bool(connection.settings_dict["AUTOCOMMIT"])
    return bool(connection.autocommit)
