"""Logs a client's connections in with tokens, and renews each login while its connection lasts."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

from ._errors import ConnectionLostError, ServerError, TandaError
from ._session import Session
from ._token import Token, TokenCache, TokenCallback


class TokenLogin:
    def __init__(self, callback: TokenCallback | None, refusal_code: int) -> None:
        self._tokens = None if callback is None else TokenCache(callback)
        self._refusal_code = refusal_code
        self._has_logged_in = False

    async def open[S: Session[Any]](self, dial: Callable[[str | None], Awaitable[S]]) -> S:
        """Call `dial` with a token, or with None if the client has no callback."""
        if self._tokens is None:
            return await dial(None)
        token = await self._tokens.current()
        try:
            session = await dial(token.text)
        except ServerError as error:
            if error.code != self._refusal_code:
                raise
            self._tokens.invalidate(token)
            if not self._has_logged_in:
                raise
            # Unlike a password, the next token may be accepted, so the client keeps reconnecting.
            raise ConnectionLostError(f"the broker refused the token: {error}") from error
        self._has_logged_in = True
        session.renewal = session.renewal or asyncio.create_task(
            _renew(session, self._tokens, token), name="tanda-token"
        )
        return session


async def _renew(session: Session[Any], tokens: TokenCache, accepted: Token) -> None:
    latest = accepted
    while not session.error:
        await asyncio.sleep(accepted.renewal_delay)
        tokens.invalidate(latest)
        try:
            if (latest := await tokens.current()) != accepted:
                await session.renew_token(latest.text)
                accepted = latest
        except TandaError as error:
            tokens.log.warning("cannot renew the token: %s", error)
