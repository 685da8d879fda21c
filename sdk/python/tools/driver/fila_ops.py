"""The `fila.*` and `worker.*` commands."""

import asyncio
import os
import time
from base64 import b64encode
from collections.abc import Callable
from concurrent.futures import Future, wait
from typing import Any

from tanda import fila

from . import trace_ops
from .arguments import to_limits, to_message
from .context import emit, in_seconds, results_json, unix_ms


def key_parts(parts):
    return [fila.KeyPart(**part) for part in parts or ()]


def to_throttle(limits, key=None, **fields):
    return fila.Throttle(limits=to_limits(limits), key=key_parts(key), **fields)


def _receipt_json(receipt):
    return {"id": str(receipt.id), "duplicate": receipt.duplicate}


def _delivery_json(delivery):
    plain = "queue", "headers", "fairness_key", "weight", "attempt", "redrives"
    times = "enqueued_at", "leased_at", "lease_expires_at"
    return {
        "id": str(delivery.id),
        "payload": b64encode(delivery.payload).decode(),
        **{name: getattr(delivery, name) for name in plain},
        **{f"{name}_ms": unix_ms(getattr(delivery, name)) for name in times},
    }


async def connect(context, client, addresses, tracing=False, **options):
    if tracing:
        options["tracer_provider"] = trace_ops.provider(client)
    await context.connect(fila, client, addresses, **options)


async def send(context, client, message):
    return _receipt_json(await context.call(client.producer.send, to_message(**message)))


async def send_batch(context, client, messages):
    results = await context.call(client.producer.send_batch, [to_message(**it) for it in messages])
    return results_json(results, _receipt_json)


async def send_many(context, client, messages):
    messages = [to_message(**it) for it in messages]
    return await context.pipeline(client.producer.submit, messages, _receipt_json)


async def subscribe(context, client, sub, throttles=(), **fields):
    throttles = [to_throttle(**it) for it in throttles]
    subscription = await context.call(client.consumer.subscribe, throttles=throttles, **fields)
    context.handles[sub] = subscription, _delivery_json


async def ack(context, delivery):
    await context.call(delivery.ack)


async def nack(context, delivery, **fields):
    await context.call(delivery.nack, **in_seconds(fields))


async def reject(context, delivery, error):
    await context.call(delivery.reject, error)


async def postpone(context, delivery, **fields):
    await context.call(_Later("postpone", **fields), delivery)


async def cool_down(context, delivery, **fields):
    await context.call(_Later("cool_down", **fields), delivery)


async def extend(context, delivery, by_ms):
    return {"lease_expires_at_ms": unix_ms(await context.call(delivery.extend, by_ms / 1000))}


class _Later:
    """A call of a delivery's `postpone` or `cool_down`."""

    def __init__(self, later: str, delay_ms: int, text: str | None = None) -> None:
        self._method = later
        self._arguments = [delay_ms / 1000] if text is None else [delay_ms / 1000, text]

    def __call__(self, delivery: fila.Delivery | fila.AsyncDelivery) -> Any:
        return getattr(delivery, self._method)(*self._arguments)


class _Job(Future):
    def __init__(self, context, worker, delivery, json):
        super().__init__()
        seen = {
            "json": delivery.json(permanent=True) if json else None,
            "span_id": trace_ops.current_span_id(),
        }
        self.set_running_or_notify_cancel()
        self.names = {"worker": worker, "job": next(context.numbers)}
        context.jobs[self.names["job"]] = self
        emit({"event": "job", **self.names, **seen, "message": _delivery_json(delivery)})

    def finish(self, outcome):
        if not self.done():
            self.set_result(outcome)

    def report_cancelled(self, delivery):
        emit({"event": "cancelled", **self.names, "cause": delivery.cancel_cause})


def _blocking_handler(path: str, is_async: bool) -> Callable[[Any], object]:
    def block(delivery: fila.Delivery | fila.AsyncDelivery) -> None:
        while delivery.payload == b"block" and os.path.exists(path):
            time.sleep(0.01)

    async def block_loop(delivery: fila.AsyncDelivery) -> None:
        block(delivery)

    return block_loop if is_async else block


async def worker_start(context, client, worker, queue, json=False, ignore_cancel=False, **options):
    def handle_blocking(delivery):
        job = _Job(context, worker, delivery, json)
        while wait([job], timeout=0.01).not_done:
            if delivery.cancelled.is_set():
                job.report_cancelled(delivery)
                if not ignore_cancel:
                    return
                break
        if isinstance(outcome := job.result(), _Later):
            outcome(delivery)
        elif outcome:
            raise outcome

    async def handle(delivery):
        job = _Job(context, worker, delivery, json)
        try:
            outcome = await asyncio.wrap_future(job)
        except asyncio.CancelledError:
            job.report_cancelled(delivery)
            outcome = ignore_cancel and await asyncio.wrap_future(job)
        if isinstance(outcome, _Later):
            await outcome(delivery)
        elif outcome:
            raise outcome

    handler = handle_blocking if context.blocking else handle
    if path := options.pop("block_while", None):
        handler = _blocking_handler(path, is_async=not context.blocking)
    work = client.consumer.work
    context.handles[worker] = await context.call(work, queue, handler, **in_seconds(options))


async def worker_finish(
    context, job, error=None, permanent=False, cause=None, members=None, **later
):
    kind = fila.PermanentError if permanent else RuntimeError
    failure = (
        ExceptionGroup(error, [kind(it) for it in members]) if members else error and kind(error)
    )
    if cause:
        failure.__cause__ = OSError(cause)
    context.jobs[job].finish(_Later(**later) if later else failure)


async def worker_stop(context, worker, timeout_ms):
    context.handles[worker].stop(timeout_ms / 1000)
    await context.call(context.handles[worker].wait)
