from argparse import ArgumentParser
from functools import partial
from typing import Any

import django
from django.core import checks
from django.core.management.base import BaseCommand, CommandError
from django.tasks import task_backends
from django.utils.module_loading import autodiscover_modules

from tanda import Jobs, TandaError
from tanda._command.options import Options, add_arguments
from tanda._command.run import run
from tanda._signals import ExitOnSignals
from tanda.django._backend import TandaBackend


class Command(BaseCommand):
    help = "Runs the tasks in each installed app's module `tasks`, until SIGTERM or SIGINT."
    _signals: ExitOnSignals | None = None

    def run_from_argv(self, argv: list[str]) -> None:
        with ExitOnSignals() as self._signals:  # The checks and the tasks' imports come next.
            super().run_from_argv(argv)

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--backend", default="default", help="the alias in TASKS")
        add_arguments(parser)

    def handle(self, **arguments: Any) -> None:
        alias = arguments["backend"]
        backend = _discover(alias)
        try:
            options = Options.of(arguments)
            load = partial(_load, alias, options, run_checks=not arguments["skip_checks"])
            backend._define_all(options.queue or ())
            run(backend.jobs, load, options, self._signals)
        except TandaError as error:
            raise CommandError(error) from error


def _load(alias: str, options: Options, *, run_checks: bool) -> Jobs:
    """Repeat in a worker process what `manage.py` has done."""
    django.setup()
    if run_checks:  # They import the views, which may declare tasks or connect signals.
        checks.run_checks()
    backend = _discover(alias)
    backend._define_all(options.queue or ())
    return backend.jobs


def _discover(alias: str) -> TandaBackend:
    backend = task_backends[alias] if alias in task_backends.settings else None
    if not isinstance(backend, TandaBackend):
        raise CommandError(
            f"TASKS[{alias!r}] is not a tanda.django.TandaBackend; name one with --backend"
        )
    autodiscover_modules("tasks")
    return backend
