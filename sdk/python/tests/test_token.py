"""The token cache. The conformance suite covers logins and renewals."""

import asyncio
import json
import threading
import time
from base64 import urlsafe_b64encode

import pytest

from tanda import ConnectionLostError, _token
from tanda._token import Token, TokenCache


def jwt(seconds: float) -> str:
    claims = json.dumps({"sub": "ü?>~", "exp": time.time() + seconds})
    return f"eyJ9.{urlsafe_b64encode(claims.encode()).decode().rstrip('=')}.s3cret"


def test_a_token_is_renewed_after_half_of_its_lifetime_and_is_not_shown() -> None:
    token = Token.parse(jwt(1200))
    assert 540 < token.renewal_delay <= 600
    assert "s3cret" not in repr(token)


@pytest.mark.parametrize("blocking", [True, False])
def test_a_callback_that_hangs_is_called_again(
    monkeypatch: pytest.MonkeyPatch, blocking: bool
) -> None:
    text, started, released = jwt(1200), threading.Event(), threading.Event()
    threads: list[threading.Thread] = []

    def callback() -> str:
        threads.append(threading.current_thread())
        if not started.is_set():
            started.set()
            released.wait()
        return text

    def current() -> Token:
        return cache.current_blocking() if blocking else asyncio.run(cache.current())

    cache = TokenCache(callback)
    with monkeypatch.context() as patch:
        patch.setattr(_token, "CALLBACK_TIMEOUT", 0.01)
        with pytest.raises(ConnectionLostError, match="no result within"):
            current()
    started.wait()
    assert current().text == text
    released.set()
    for thread in threads:
        thread.join()


def test_a_lambda_may_return_an_awaitable() -> None:
    text = jwt(1200)
    assert asyncio.run(TokenCache(lambda: asyncio.sleep(0, text)).current()).text == text
