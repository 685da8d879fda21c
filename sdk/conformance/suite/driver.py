"""A driver process, and the JSON-lines protocol that README.md specifies."""

import base64
import concurrent.futures
import itertools
import json
import os
import signal
import subprocess
import sys
import threading
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from .broker import CARGO_TARGET, ROOT
from .certificates import Certificates
from .checks import QUIET_S, TIMEOUT_S, Json, has, until

BUILT = ROOT / "target/sdk"
COMMANDS = {
    "rust": [os.environ.get("TANDA_RUST_DRIVER", f"{CARGO_TARGET}/debug/examples/conformance")],
    "go": [f"{BUILT}/go/driver"],
    "typescript": [f"{BUILT}/typescript/driver", "node"],
    "typescript-platform": [f"{BUILT}/typescript/driver", "platform"],
    "typescript-chromium": [f"{BUILT}/typescript/driver", "chromium"],
    "python": [f"{BUILT}/python/driver", "blocking"],
    "python-asyncio": [f"{BUILT}/python/driver", "asyncio"],
}
# A platform's WebSocket offers neither TCP nor TLS options.
WEBSOCKET_ONLY = ("typescript-platform", "typescript-chromium")
# An argument that is sent as null, whereas None omits it.
NULL = object()


class Reply:
    """The pending reply to one command."""

    def __init__(self, op: str) -> None:
        self.op = op
        self.future: concurrent.futures.Future[Json] = concurrent.futures.Future()

    def outcome(self, timeout_s: float = TIMEOUT_S) -> Json:
        """The whole reply, with `ok` or `error`."""
        try:
            reply = self.future.result(timeout_s)
        except concurrent.futures.TimeoutError:
            raise AssertionError(f"no reply to {self.op} within {timeout_s} s") from None
        assert (reply.get("error") or {}).get("kind") != "unsupported", f"{self.op}: {reply}"
        return reply

    def ok(self, timeout_s: float = TIMEOUT_S) -> Json:
        reply = self.outcome(timeout_s)
        assert not reply.get("error"), f"{self.op} failed: {reply['error']}"
        return reply.get("ok") or {}

    def error(self, kind: str | None = None, code: int | str | None = None, **fields: Any) -> Json:
        return failed(self.outcome(), kind, code, **fields)

    def assert_pending(self) -> None:
        concurrent.futures.wait([self.future], QUIET_S)
        assert not self.future.done(), f"{self.op} should still wait, but gave {self.future.result()!r:.500}"


def failed(outcome: Json, kind: str | None = None, code: int | str | None = None, **fields: Any) -> Json:
    """Asserts that a reply or an item of `results` is this error, and returns the error."""
    error: Json = outcome.get("error") or {}
    assert error, f"expected an error, got {outcome!r:.500}"
    has(error, **fields, **{name: value for name, value in (("kind", kind), ("code", code)) if value})
    return error


class Driver:
    """Collects events in `events` and copies its log to standard error, unless callbacks take them."""

    def __init__(
        self,
        sdk: str,
        certificates: Certificates | None = None,
        on_event: Callable[[Json], object] | None = None,
        on_log: Callable[[str], object] | None = None,
    ) -> None:
        self.sdk = sdk
        self.events: list[Json] = []
        self.log: list[str] = []
        self._on_event = on_event or self.events.append
        self._on_log = on_log
        self._ids = itertools.count(1)
        self._pending: dict[int, Reply] = {}
        command = COMMANDS[sdk]
        assert os.path.exists(command[0]), f"{command[0]} does not exist: run `make drivers`"
        trust = {}
        if certificates and sdk in WEBSOCKET_ONLY:
            trust = {"NODE_EXTRA_CA_CERTS": certificates.ca, "TANDA_TLS_SPKI": certificates.server_spki}
        self.process = subprocess.Popen(
            command,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            env=os.environ | trust,
            # A group of its own, so that `stop` also reaches a browser.
            start_new_session=True,
        )
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()
        threading.Thread(target=self._read_log, daemon=True).start()
        # The answer to an unknown command shows that the driver has started, which takes a browser long.
        self.call("unknown").future.result(6 * TIMEOUT_S)

    def call(self, op: str, **arguments: Any) -> Reply:
        """Sends a command without waiting. Arguments that are None are omitted."""
        assert self.process.stdin
        number = next(self._ids)
        reply = self._pending[number] = Reply(op)
        command = {"id": number, "op": op} | {k: v for k, v in arguments.items() if v is not None}
        line = json.dumps(command, default=lambda it: None if it is NULL else base64.b64encode(it).decode())
        self.process.stdin.write(line.encode() + b"\n")
        self.process.stdin.flush()
        return reply

    def handle(self, prefix: str) -> str:
        return f"{prefix}{next(self._ids)}"

    def select(self, event: str, **fields: Any) -> list[Json]:
        wanted = (fields | {"event": event}).items()
        return [it for it in self.events if wanted <= it.items()]

    def logged(self, *texts: str) -> list[str]:
        """Waits for lines of standard error that contain all of `texts`, and returns them."""
        return until(
            lambda: [line for line in self.log if all(it in line for it in texts)], f"the SDK logs {texts}"
        )

    def stop(self) -> int | None:
        """Ends the input, and returns the exit status, or None if the driver had to be killed."""
        assert self.process.stdin
        with suppress(BrokenPipeError):
            self.process.stdin.close()
        try:
            return self.process.wait(TIMEOUT_S)
        except subprocess.TimeoutExpired:
            os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()
            return None

    def wait_for_output(self) -> None:
        """Waits for the last events of a driver that has exited."""
        self._reader.join()

    def _read_log(self) -> None:
        assert self.process.stderr
        with self.process.stderr as lines:
            for line in lines:
                self.log.append(text := line.decode(errors="replace"))
                (self._on_log or sys.stderr.write)(text)

    def _read(self) -> None:
        assert self.process.stdout
        try:
            for line in self.process.stdout:
                message = json.loads(line, object_hook=decode_bytes)
                if "event" in message:
                    self._on_event(message)
                else:
                    self._pending.pop(message["id"]).future.set_result(message)
        finally:
            self.process.stdout.close()
            for reply in list(self._pending.values()):
                reply.future.set_exception(AssertionError(f"the driver's output ended during {reply.op}"))


def decode_bytes(value: Json) -> Json:
    for name in ("body", "payload"):
        if isinstance(value.get(name), str):
            value[name] = base64.b64decode(value[name], validate=True)
    return value
