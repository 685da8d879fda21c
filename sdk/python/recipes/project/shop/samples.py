"""Tasks that record how they were run."""

import sys
from functools import wraps

from django.core.cache import caches
from django.core.exceptions import ValidationError
from django.db import connection
from django.tasks import task
from django.utils import timezone

from tanda.fila import PermanentError

from .models import Note


@task
def note(value):
    Note.objects.create(value=value)


deferred_note = note.using(run_after=timezone.now())


@task
def note_connection():
    note.call(connection.cursor().execute("SELECT pg_backend_pid()").fetchone()[0])


@task
async def note_async(value):
    await Note.objects.acreate(value=value)


@task(takes_context=True)
def fail_once(context):
    note.call([context.attempt, context.task_result.id])
    if context.attempt == 1:
        raise OSError("the first attempt fails")


@task
def repeat(value, times):
    return value * times


@task
def returns(kind):
    return {"tuple": (1, b"text"), "model": Note(value=1)}[kind]


@task
def fails(kind):
    errors = {"builtin": KeyError("row 7"), "django": ValidationError("row 7")}
    errors["permanent"] = PermanentError("this.s: row 7")
    raise errors[kind]


@task
def parent(customer):
    note.enqueue("child")


@task
def any_parameters(first, /, job, *more, flag=False, **rest):
    note.call([first, job, more, flag, rest])


def noting_its_call(function):
    @wraps(function)
    def wrapper(*args, **kwargs):
        note.call([args, list(kwargs.items())])
        return function(*args, **kwargs)

    return wrapper


def with_client(function):
    """Supplies the first argument, and consumes `region`."""

    @wraps(function)
    def wrapper(*args, region="eu", **kwargs):
        return function(f"client in {region}", *args, **kwargs)

    return wrapper


def passing_the_context(function):
    @wraps(function)
    def wrapper(*args, **kwargs):
        return function(*args, **kwargs)

    return wrapper


@task
@noting_its_call
def report(customer, month=1, day=1):
    pass


@task
@with_client
def upload(client, path):
    note.call([client, path])


@task
def run_command(*args, **kwargs):
    note.call([args, kwargs])


@task
def underscores(_job, self):
    note.call([_job, self])


@task(takes_context=True)
@passing_the_context
def note_result(context, order=None):
    note.call([context.task_result.args, context.task_result.kwargs])


@task(takes_context=True, priority=5)
def note_task(context):
    result, task = context.task_result, context.task_result.task
    run_after = task.run_after and task.run_after.isoformat()
    note.call([result.id, result.backend, task.backend, task.priority, run_after])


@task(backend="immediate")
def of_another_backend():
    note.call("ran")


@task(backend="once")
def declared_once():
    note.call("ran")


@task
def exits():
    sys.exit(3)


@task
async def exits_async():
    sys.exit(3)


def count_cache_uses():
    backend = caches["default"]
    backend.uses = getattr(backend, "uses", 0) + 1
    return backend.uses


@task
def use_cache():
    note.call(count_cache_uses())


@task
async def use_cache_async():
    await Note.objects.acreate(value=count_cache_uses())


def enqueue_each_kind():
    any_parameters.enqueue(1, 2, 3, 4, flag=True, other=5)
    any_parameters.enqueue(1, job=2)
    run_command.enqueue("ls", "-l", user="ada")
    report.enqueue("acme", day=3)
    note_result.enqueue(7)
    note_async.enqueue("coroutine")
