"""What a definition says about its job, and the messages that follow from that."""

import inspect
import math
from collections.abc import Callable, Mapping, Sequence
from datetime import datetime
from typing import Any, Self, TypedDict, Unpack
from uuid import uuid4

from .._arguments import Duration, Key, invalid, to_key, to_millis, to_timeout
from .._options import PRIORITY_HEADER, TTL_HEADER
from ..fila import Message
from ..fila._message import check_headers
from ..fila._retries import Retries
from ._chain import SendChain
from ._format import (
    BATCH_HEADER,
    CONTINUED_HEADER,
    COST_HEADER,
    NAME_HEADER,
    ON_DEAD_LETTER_HEADER,
    TRACK_HEADER,
    UNIQUE_HEADER,
    Handle,
    scoped,
)
from ._job import current_tenant
from ._return_type import ReturnType
from ._signature import Signature
from ._stub import is_stub
from ._tenant_runs import TenantRuns
lazy from ._outgoing import TenantRule
lazy from ._schedules import ScheduleEntry, When

# The headers that a send cannot set, each with what sets it.
_OWN_HEADERS = {
    NAME_HEADER: "the definition",
    "content-type": "the definition",
    UNIQUE_HEADER: "the definition's `unique`",
    BATCH_HEADER: "`send_batch`",
    PRIORITY_HEADER: "the option `priority`",
    TTL_HEADER: "the option `ttl`",
    COST_HEADER: "the option `cost`",
    TRACK_HEADER: "the option `track`",
    ON_DEAD_LETTER_HEADER: "the definition's `on_dead_letter`",
    CONTINUED_HEADER: "the broker",
}


class DefineOptions(TypedDict, total=False):
    """The keyword arguments of `define` and `declare`."""

    queue: str
    """Default `jobs`."""
    attempts: int | None
    """The most runs of one job. It overrides `max-attempts`, unless an operator has set that."""
    backoff: tuple[Duration, Duration] | None
    """The first and the longest delay between attempts; by default, those of the queue."""
    timeout: Duration | None
    """How long the handler may run before its attempt fails; by default, the worker's `timeout`."""
    former_names: Sequence[str]
    """Earlier names, whose stored jobs the handler still runs."""
    former_arguments: Sequence[str]
    """Removed arguments, or fields such as `address.zip`, which a worker ignores in stored jobs."""
    unique: Callable[..., Key] | None
    """Derives a key from the arguments that it names, as in `lambda asset: asset`.

    A tenant's jobs with the same key run one at a time. Of those that wait, only the latest runs.
    """
    on_dead_letter: BaseDefinition[...] | None
    """A job of the same queue, which the broker sends whenever this one has failed for good.

    Its arguments are `name: str`, `args: dict[str, Any] | None` and `error: str`.
    """


class SendOptions(TypedDict, total=False):
    """The keyword arguments of `options`. None means that an option is not set."""

    tenant: Key | None
    """By default, the tenant of the running job. The empty string means no tenant."""
    delay: Duration | datetime | None
    priority: int | None
    """From 0 to 255. Higher priorities run first."""
    ttl: Duration | None
    """How long the job may wait before it expires."""
    cost: float | None
    """What the job counts in throttles and fairness by cost."""
    headers: Mapping[str, str] | None
    """The application's own headers, which a handler reads from `job.delivery.headers`."""
    idempotency_key: Key | None
    """Within the queue's `dedup-window`, a tenant's job with this name and key is stored once."""
    track: bool
    """Whether the broker keeps the job's progress, result and error; see `Sent.handle`."""


class Spec:
    def __init__(
        self,
        name: str,
        handler: Callable[..., Any],
        *,
        is_declared: bool = False,
        queue: str = "jobs",
        attempts: int | None = None,
        backoff: tuple[Duration, Duration] | None = None,
        timeout: Duration | None = None,
        former_names: Sequence[str] = (),
        former_arguments: Sequence[str] = (),
        unique: Callable[..., Key] | None = None,
        on_dead_letter: BaseDefinition[...] | None = None,
    ) -> None:
        if isinstance(former_names, str):
            raise invalid("former_names", former_names, "pass a list of names")
        if isinstance(former_arguments, str):
            raise invalid("former_arguments", former_arguments, "pass a list of names")
        if inspect.isgeneratorfunction(handler) or inspect.isasyncgenfunction(handler):
            raise invalid("the handler", handler, "remove its `yield`")
        if attempts is not None and (not isinstance(attempts, int) or attempts < 1):
            raise invalid("attempts", attempts, "use an integer above 0")
        if backoff is not None and (not isinstance(backoff, Sequence) or len(backoff) != 2):
            raise invalid("backoff", backoff, "pass the first and the longest delay")
        self.name = require_name("the job's name", name)
        self.names = list(dict.fromkeys(require_name("a name", it) for it in (name, *former_names)))
        self.queue = require_name("queue", queue)
        self.handler = handler
        self.has_handler = not (is_declared or is_stub(handler))
        seconds = backoff and (to_timeout("backoff", backoff[0]), to_timeout("backoff", backoff[1]))
        self.retries = Retries(attempts or math.inf, seconds)
        self.timeout = None if timeout is None else to_timeout("timeout", timeout)
        former = [require_name("a former argument", it) for it in former_arguments]
        self.signature = Signature(name, handler, former)
        self.unique = unique and self.signature.select(unique)
        self.return_type = ReturnType(name, handler)
        self._headers = {NAME_HEADER: self.name, "content-type": "application/json"}
        if on_dead_letter is not None:
            self._headers[ON_DEAD_LETTER_HEADER] = self._dead_letter_job(on_dead_letter)

    def message(self, arguments: dict[str, Any], options: SendOptions, *, check: bool) -> Message:
        self.signature.decoder  # noqa: B018 - A sender also learns of an unsupported annotation.
        tenant = options.get("tenant")
        tenant = current_tenant.get() if tenant is None else to_key("tenant", tenant)
        headers = self._headers.copy()
        if self.unique:
            derived = to_key("the result of `unique`", self.unique(arguments))
            headers[UNIQUE_HEADER] = scoped(self.name, tenant, derived)
        if (key := options.get("idempotency_key")) is None and options.get("track"):
            key = uuid4()
        if key is not None:
            key = self.scoped_key(tenant, key)
            if options.get("track"):
                headers[TRACK_HEADER] = key
        return Message(
            self.queue,
            self.signature.encode(arguments, check=check),
            headers=headers | _option_headers(options),
            fairness_key=tenant or None,
            delay=options.get("delay"),
            idempotency_key=key,
        )

    def scoped_key(self, tenant: str, key: Key) -> str:
        if key == "":
            raise invalid("idempotency_key", key, "pass a key that identifies the job")
        return scoped(self.name, tenant, to_key("idempotency_key", key))

    def _dead_letter_job(self, given: object) -> str:
        spec = spec_of("on_dead_letter", given)
        if spec.queue != self.queue:
            raise invalid("on_dead_letter", given, f"define that job on the queue {self.queue!r}")
        if ON_DEAD_LETTER_HEADER in spec._headers:
            raise invalid("on_dead_letter", given, "remove that job's own `on_dead_letter`")
        try:
            spec.signature.bind((), dict.fromkeys(["name", "args", "error"]))
        except TypeError:
            advice = "that job must take the arguments `name`, `args` and `error`"
            raise invalid("on_dead_letter", given, advice) from None
        return spec.name


class BaseDefinition[**P, R = Any]:
    """The part of a definition that needs no broker."""

    def __init__(
        self, spec: Spec, check_arguments: bool, chain: SendChain, runs: TenantRuns
    ) -> None:
        self.name = spec.name
        self.queue = spec.queue
        self._spec = spec
        self._check_arguments = check_arguments
        self._chain = chain
        self._runs = runs
        self._options: SendOptions = {}

    def options(self, **options: Unpack[SendOptions]) -> Self:
        """Return a copy of the definition whose jobs have these options; see `SendOptions`."""
        check_names(options, SendOptions)
        result = object.__new__(type(self))  # `copy.copy` is slow, and each send may get here.
        vars(result).update(vars(self), _options=self._options | options)
        return result

    def message(self, /, *args: P.args, **kwargs: P.kwargs) -> Message:
        """Like `prepare`, but never a coroutine. It fails if a send middleware is asynchronous."""
        return self._chain.prepare(self._encode(args, kwargs), self._tenant_rule())

    def handle_of(self, idempotency_key: Key, tenant: Key) -> str:
        """Return the handle of the job with this key, without I/O. `tenant` is "" for none."""
        key = self._spec.scoped_key(to_key("tenant", tenant), idempotency_key)
        return Handle.text(self.queue, key)

    def schedule_entry(
        self, name: Key, when: When, /, *args: P.args, **kwargs: P.kwargs
    ) -> ScheduleEntry:
        """Return the arguments of `schedule` as an item for `set_schedules`, without any I/O."""
        message = self._encode(args, kwargs)
        return ScheduleEntry(to_key("name", name), when, message, self._spec.names[1:])

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.name!r} in {self.queue!r}>"

    def _encode(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Message:
        arguments = self._spec.signature.bind(args, kwargs)
        return self._spec.message(arguments, self._options, check=self._check_arguments)

    def _tenant_rule(self) -> TenantRule:
        is_unnamed = self._options.get("tenant") is None
        return "required" if is_unnamed and self._runs.may_own_caller() else "open"


def spec_of(what: str, definition: object) -> Spec:
    if not isinstance(definition, BaseDefinition):
        raise invalid(what, definition, "pass a result of `define` or `declare`")
    return definition._spec


def require_name(what: str, value: object) -> str:
    if not isinstance(value, str) or not value:
        raise invalid(what, value, "use a string that is not empty")
    return value


def check_names(options: Mapping[str, object], known: type) -> None:
    if not options.keys() <= known.__annotations__.keys():
        unknown = options.keys() - known.__annotations__
        raise TypeError(
            f"{min(unknown)!r} is not an option; use {', '.join(known.__annotations__)}"
        )


def _option_headers(options: SendOptions) -> dict[str, str]:
    headers: dict[str, str] = {}
    if (given := options.get("headers")) is not None:
        check_headers(given)
        headers.update(given)
    for name in headers:
        if source := _OWN_HEADERS.get(name.lower()):
            raise invalid("a header's name", name, f"use another name, because {source} sets it")
    if (priority := options.get("priority")) is not None:
        if priority not in range(256):
            raise invalid("priority", priority, "use an integer of 0 to 255")
        headers[PRIORITY_HEADER] = str(int(priority))
    if (ttl := options.get("ttl")) is not None:
        headers[TTL_HEADER] = str(to_millis("ttl", ttl))
    if (cost := options.get("cost")) is not None:
        if not isinstance(cost, int | float) or not 0 <= cost < math.inf:
            raise invalid("cost", cost, "use a finite number that is not negative")
        headers[COST_HEADER] = str(math.ceil(cost))
    return headers
