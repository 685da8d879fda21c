"""Decides whether a task's send waits for a database transaction."""

import logging
from collections.abc import Callable

from django.core.exceptions import ImproperlyConfigured
from django.db import DEFAULT_DB_ALIAS, connections

_logger = logging.getLogger("tanda")


class OnCommit:
    """The option `on_commit` of the backend `alias`."""

    def __init__(self, alias: str, option: object) -> None:
        if not isinstance(option, bool | None) and option not in list(connections):
            raise ImproperlyConfigured(
                f"the option on_commit of TASKS[{alias!r}] is {option!r}; "
                f"use True, False or one of the databases {list(connections)}"
            )
        self._alias = alias
        self._database = DEFAULT_DB_ALIAS if option is True else option
        self._should_warn = option is None

    def must_wait(self, name: str) -> bool:
        """Return whether the task `name` needs `defer`. Warn once if the option is unset."""
        if self._database:
            return bool(connections[self._database].in_atomic_block)
        if self._should_warn and any(
            it.in_atomic_block for it in connections.all(initialized_only=True)
        ):
            self._should_warn = False
            _logger.warning(
                "the task %s was enqueued inside a transaction, so it can run before the commit "
                "or after a rollback; set the option on_commit of TASKS[%r] to True, or to False "
                "to send at once without this warning",
                name,
                self._alias,
            )
        return False

    def defer(self, what: str, send: Callable[[], object], on_sent: Callable[[], object]) -> None:
        def after_commit() -> None:
            try:
                send()
            except Exception:  # This log has no rate limit, because it is the task's only record.
                _logger.exception("the send of %s failed after the commit; it may be lost", what)
            else:
                on_sent()

        connections[self._database].on_commit(after_commit, robust=True)
