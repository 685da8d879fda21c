"""The asyncio management client, a facade of the blocking one."""

import asyncio
import functools
import inspect
import ssl
import weakref
from collections.abc import Callable, Coroutine, Iterable
from typing import Any, Concatenate

from .._arguments import Duration, Key, invalid
from .._token import CALLBACK_TIMEOUT, TokenCallback
from ..fila import AsyncProducer, Message
from ._client import Management, poll_delays
lazy from ._job_batches import FinalJob, JobBatch, Submission
lazy from ._records import Filter, Removal
lazy from ._threads import RequestThreads


def _in_thread[**P, T](
    method: Callable[Concatenate[Management, P], T],
) -> Callable[Concatenate[AsyncManagement, P], Coroutine[Any, Any, T]]:
    @functools.wraps(method)
    async def call(self: AsyncManagement, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return await self._run(method, self._inner, *args, **kwargs)

    return call


class AsyncManagement:
    """`Management` for asyncio. Calls run in threads, so a cancelled one may still take effect."""

    _loop: asyncio.AbstractEventLoop
    """The loop of the latest call, which runs an asynchronous token callback."""

    def __init__(
        self,
        url: str,
        *,
        api_key: str | None = None,
        token: TokenCallback | None = None,
        username: str | None = None,
        password: str | None = None,
        vhost: str | None = None,
        tls: ssl.SSLContext | None = None,
        timeout: Duration = 30,
    ) -> None:
        self._inner = Management(
            url,
            api_key=api_key,
            token=functools.partial(self._call_from_thread, token) if callable(token) else token,
            username=username,
            password=password,
            vhost=vhost,
            tls=tls,
            timeout=timeout,
        )
        self._threads: weakref.WeakValueDictionary[asyncio.AbstractEventLoop, RequestThreads] = (
            weakref.WeakValueDictionary()
        )

    ensure_queue = _in_thread(Management.ensure_queue)
    pause = _in_thread(Management.pause)
    resume = _in_thread(Management.resume)
    limit_key = _in_thread(Management.limit_key)
    set_bucket_limits = _in_thread(Management.set_bucket_limits)
    controls = _in_thread(Management.controls)
    show = _in_thread(Management.show)
    cancel = _in_thread(Management.cancel)
    release = _in_thread(Management.release)
    removals = _in_thread(Management.removals)
    cancel_removal = _in_thread(Management.cancel_removal)
    purge = _in_thread(Management.purge)
    set_schedule = _in_thread(Management.set_schedule)
    delete_schedule = _in_thread(Management.delete_schedule)
    schedules = _in_thread(Management.schedules)
    close_job_batch = _in_thread(Management.close_job_batch)
    cancel_job_batch = _in_thread(Management.cancel_job_batch)
    job_batch = _in_thread(Management.job_batch)
    job_batches = _in_thread(Management.job_batches)

    async def send_job_batch(
        self,
        producer: AsyncProducer,
        queue: str,
        name: Key,
        messages: Iterable[Message],
        *,
        fairness_key: Key | None = None,
        then: FinalJob | None = None,
    ) -> JobBatch:
        """See `Management.send_job_batch`."""
        if not isinstance(producer, AsyncProducer):
            raise invalid("producer", producer, "use the producer of a fila.AsyncClient")
        path = functools.partial(self._inner._batch_path, queue, name, fairness_key)
        submission = Submission(queue, name, fairness_key, messages, then)
        header = await self._run(self._inner._batch_header, queue)
        for window in submission.windows(header):
            submission.record(await producer.send_batch(window))
        return await self._run(submission.close, self._inner._http, path)

    async def remove(
        self,
        queue: str,
        filter: Filter,
        *,
        count: int | None = None,
        rate: int | None = None,
        dry_run: bool = False,
        force: bool = False,
        forget_key: bool = False,
        before: str | None = None,
    ) -> Removal:
        """See `Management.remove`. The wait occupies no thread."""
        fields = {"count": count, "rate": rate, "before": before, "dry_run": dry_run}
        fields |= {"force": force, "forget_key": forget_key}
        job = await self._run(self._inner._start_removal, queue, filter, **fields)
        delays = poll_delays()
        while not (removal := await self._run(self._inner._poll_removal, job)):
            await asyncio.sleep(next(delays))
        return removal

    async def close(self) -> None:
        """See `Management.close`."""
        self._inner.close()

    async def _run[**P, T](
        self, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs
    ) -> T:
        """Run a function that makes HTTP requests."""
        self._loop = loop = asyncio.get_running_loop()
        threads = self._threads.setdefault(loop, RequestThreads(self._inner._http.patience))
        return await threads.run(functools.partial(function, *args, **kwargs))

    async def _wait_for_requests(self, timeout: float) -> None:
        if threads := self._threads.get(asyncio.get_running_loop()):
            await threads.wait(timeout)

    def _call_from_thread(self, callback: TokenCallback) -> str:
        result = callback()
        if not inspect.isawaitable(result):
            return result
        limited = asyncio.wait_for(result, CALLBACK_TIMEOUT)
        return asyncio.run_coroutine_threadsafe(limited, self._loop).result()
