"""The driver's handles, and the one place that tells the blocking client from the asyncio one."""

import asyncio
import functools
import itertools
import json
import ssl
import threading
from concurrent.futures import ThreadPoolExecutor

import tanda

_KINDS = (
    (tanda.JobFailedError, "job_failed"),
    (tanda.JobCancelledError, "job_cancelled"),
    (tanda.NoResultError, "no_result"),
    (tanda.BatchCancelledError, "batch_cancelled"),
    (tanda.UnroutableError, "unroutable"),
    (tanda.NackedError, "nacked"),
    (tanda.ManagementError, "http"),
    (tanda.ServerError, "server"),
    (tanda.ClosedError | tanda.ConnectionLostError, "closed"),
    (NotImplementedError | TypeError, "unsupported"),
    (Exception, "other"),
)
_output = threading.Lock()


class Context:
    def __init__(self, blocking, commands):
        self.blocking = blocking
        self.commands = commands
        self.handles = {}
        self.clients = []
        self.jobs = {}
        self.numbers = itertools.count(1)
        self.threads = ThreadPoolExecutor(1024)

    def number(self, value):
        number = next(self.numbers)
        self.handles[number] = value
        return number

    async def in_thread(self, function, /, *args, **kwargs):
        call = functools.partial(function, *args, **kwargs)
        return await asyncio.get_running_loop().run_in_executor(self.threads, call)

    async def call(self, method, /, *args, **kwargs):
        if self.blocking:
            return await self.in_thread(method, *args, **kwargs)
        return await method(*args, **kwargs)

    async def iterate(self, items):
        if not self.blocking:
            async for it in items:
                yield it
            return
        while (it := await self.in_thread(next, items, ...)) is not ...:
            yield it

    async def connect(self, module, name, target, /, tls=None, reconnect=None, **options):
        if tls is not None:
            options["tls"] = ssl.create_default_context(cafile=tls.get("ca"))
            if tls.get("cert"):
                options["tls"].load_cert_chain(tls["cert"], tls["key"])
        if reconnect is False:
            options["reconnect"] = False
        elif reconnect:
            options["reconnect_delay"] = reconnect["initial_ms"] / 1000, reconnect["max_ms"] / 1000
            options["reconnect_wait"] = reconnect["wait_ms"] / 1000
        options["on_state"] = lambda state: emit({"event": "state", "client": name, "state": state})
        if self.blocking:
            client = await self.in_thread(module.Client, target, **options)
        else:
            client = await module.AsyncClient(target, **options).connect()
        self.handles[name] = client
        self.clients.append(client)

    async def pipeline(self, submit, messages, to_json):
        """Submit the messages in order, and only then wait for their results."""
        if self.blocking:
            # A change of threads for each message would let the SDK's writer keep up.
            futures = await self.in_thread(list, (_attempt(submit, it) for it in messages))
        else:
            futures = [await self._outcome(submit(it)) for it in messages]
        return results_json([await self._outcome(it) for it in futures], to_json)

    async def _outcome(self, future):
        if isinstance(future, Exception):
            return future
        try:
            return await (self.in_thread(future.result) if self.blocking else future)
        except tanda.TandaError as error:
            return error


def _attempt(submit, message):
    try:
        return submit(message)
    except tanda.TandaError as error:
        return error


def emit(value):
    with _output:
        print(json.dumps(value), flush=True)


def error_json(error):
    return {
        "kind": next(kind for types, kind in _KINDS if isinstance(error, types)),
        "message": str(error),
        **{
            name: getattr(error, name, None)
            for name in ("status", "code", "retryable", "outcome_unknown", "metadata")
        },
    }


def results_json(results, to_json):
    return {
        "results": [
            {"error": error_json(it)} if isinstance(it, Exception) else {"ok": to_json(it)}
            for it in results
        ]
    }


def in_seconds(arguments):
    """Convert each `NAME_ms` to `NAME` in seconds."""
    return {
        name.removesuffix("_ms"): value / 1000 if name.endswith("_ms") else value
        for name, value in arguments.items()
        if value is not None
    }


def unix_ms(time):
    return round(time.timestamp() * 1000) if time else 0
