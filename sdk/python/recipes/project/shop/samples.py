"""Tasks that record how they were run."""

from django.db import connection
from django.tasks import task

from .models import Note


@task
def note(value):
    Note.objects.create(value=value)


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
def parent(customer):
    note.enqueue("child")


@task
def any_parameters(first, /, job, *more, flag=False, **rest):
    note.call([first, job, more, flag, rest])
