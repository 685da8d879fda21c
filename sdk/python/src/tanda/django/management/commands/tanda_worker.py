from argparse import ArgumentParser
from typing import Any

from django.core.management.base import BaseCommand, CommandError
from django.utils.module_loading import autodiscover_modules

from tanda import TandaError
from tanda.django._backend import TandaBackend
from tanda.django._tasks import task_backends


class Command(BaseCommand):
    help = "Runs the tasks in each installed app's module `tasks`, until SIGTERM or SIGINT."

    def add_arguments(self, parser: ArgumentParser) -> None:
        add = parser.add_argument
        add("--backend", default="default", help="the alias in TASKS")
        add("--queue", action="append", help="a queue to work on; by default, all; can be repeated")
        add("--concurrency", type=int, default=8, help="the threads for each queue; default 8")
        add("--timeout", type=float, help="the seconds after which a task's attempt fails")
        add("--grace", type=float, default=30, help="the seconds to finish tasks after a signal")

    def handle(self, **options: Any) -> None:
        alias = options["backend"]
        backend = task_backends[alias] if alias in task_backends.settings else None
        if not isinstance(backend, TandaBackend):
            raise CommandError(
                f"TASKS[{alias!r}] is not a tanda.django.TandaBackend; name one with --backend"
            )
        autodiscover_modules("tasks")
        try:
            backend._define_all(options["queue"] or ())
            with backend.jobs as jobs:
                jobs.run(
                    queues=options["queue"],
                    concurrency=options["concurrency"],
                    timeout=options["timeout"],
                    grace=options["grace"],
                )
        except TandaError as error:
            raise CommandError(error) from error
