"""Obtains and caches the tokens of the application's callback."""

import asyncio
import concurrent.futures
import contextvars
import inspect
import json
import math
import re
import threading
import time
from base64 import urlsafe_b64decode
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Self

from ._errors import ConnectionLostError, InvalidArgumentError
from ._log import Log

TokenCallback = Callable[[], str | Awaitable[str]]

CALLBACK_TIMEOUT = 10.0
_SHORTEST_DELAY, _LONGEST_DELAY = 0.5, 3600
_MAX_THREADS = 8
_JWT = re.compile(r"[\w-]+\.([\w-]+)\.[\w-]*", re.ASCII)


@dataclass(frozen=True)
class Token:
    """A JWT. The client reads its times, and leaves its verification to the broker."""

    text: str = field(repr=False)
    issued_at: float
    expires_at: float

    @classmethod
    def parse(cls, value: object) -> Self:
        if isinstance(value, str) and (match := _JWT.fullmatch(value.strip())):
            with suppress(ValueError, LookupError, TypeError, AttributeError, OverflowError):
                claims = json.loads(urlsafe_b64decode(match[1] + "=="))
                token = cls(match[0], float(claims.get("iat") or 0), float(claims["exp"]))
                if (ago := math.floor(time.time() - token.expires_at)) < 0:
                    return token
                raise ConnectionLostError(
                    f"the token expired {ago} s ago; renew it, or correct the clock"
                )
        raise ConnectionLostError("the token is not a JWT with exp; supply only the access token")

    @property
    def expired(self) -> bool:
        return time.time() >= self.expires_at

    @property
    def renewal_delay(self) -> float:
        """Half of the remaining lifetime. `iat` corrects for a local clock that is behind."""
        remaining = self.expires_at - max(time.time(), self.issued_at)
        return min(max(remaining / 2, _SHORTEST_DELAY), _LONGEST_DELAY)


class TokenCache:
    """Returns an unexpired token: the previous one if the callback fails."""

    def __init__(self, callback: TokenCallback) -> None:
        if not callable(callback):
            kind = type(callback).__name__
            raise InvalidArgumentError(f"token is a {kind}; pass a function that returns one")
        self.log = Log()
        self._callback = callback
        self._token: Token | None = None
        self._refresh_at = 0.0
        self._task_lock, self._thread_lock = asyncio.Lock(), threading.Lock()
        self._threads = threading.Semaphore(_MAX_THREADS)

    async def current(self) -> Token:
        deadline = asyncio.get_running_loop().time() + CALLBACK_TIMEOUT
        async with self._task_lock:
            if token := self._fresh():
                return token
            try:
                async with asyncio.timeout_at(deadline):
                    result = await self._call()
            except Exception as error:  # noqa: BLE001 - The callback is the application's.
                result = error
            return self._store(result)

    def current_blocking(self) -> Token:
        deadline = time.monotonic() + CALLBACK_TIMEOUT
        with self._thread_lock:
            if token := self._fresh():
                return token
            try:
                result = self._start_thread().result(deadline - time.monotonic())
            except Exception as error:  # noqa: BLE001 - The callback is the application's.
                result = error
            return self._store(result)

    def invalidate(self, token: Token) -> None:
        """Call the callback next time, unless the cache already has another token."""
        if token == self._token:
            self._refresh_at = 0

    def _fresh(self) -> Token | None:
        token = self._token
        return (
            token if token and not token.expired and time.monotonic() < self._refresh_at else None
        )

    async def _call(self) -> object:
        if inspect.iscoroutinefunction(self._callback):
            return await self._callback()
        result = await asyncio.wrap_future(self._start_thread())
        return await result if inspect.isawaitable(result) else result

    def _start_thread(self) -> concurrent.futures.Future[object]:
        # An executor's thread would block the program's exit while the callback hangs.
        if not self._threads.acquire(blocking=False):
            raise TimeoutError(f"{_MAX_THREADS} calls have not returned; give them a timeout")
        future: concurrent.futures.Future[object] = concurrent.futures.Future()
        future.set_running_or_notify_cancel()
        context = contextvars.copy_context()

        def run() -> None:
            try:
                future.set_result(context.run(self._callback))
            except Exception as error:  # noqa: BLE001 - `_store` reports it.
                future.set_result(error)
            finally:
                self._threads.release()

        threading.Thread(target=run, name="tanda-token", daemon=True).start()
        return future

    def _store(self, result: object) -> Token:
        try:
            if isinstance(result, Exception):
                raise ConnectionLostError(
                    f"the token callback failed: {_reason(result)}"
                ) from result
            self._token = Token.parse(result)
        except ConnectionLostError as error:
            if self._token is None or self._token.expired:
                raise
            self.log.warning("cannot renew the token: %s", error)
        self._refresh_at = time.monotonic() + self._token.renewal_delay
        return self._token


def _reason(error: Exception) -> str:
    if isinstance(error, TimeoutError) and not error.args:
        return f"no result within {CALLBACK_TIMEOUT:g} s"
    return re.sub(r"eyJ[\w.-]*", "(token)", f"{type(error).__name__}: {error}")
