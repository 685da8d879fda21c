from argparse import ArgumentParser
from typing import Any

from django.core.exceptions import ImproperlyConfigured
from django.core.management.base import BaseCommand, CommandError

from tanda import TandaError
from tanda.django._backend import TandaBackend, tanda_backends
from tanda.django._definitions import share_broker
from tanda.django._schedules import schedule_entries


class Command(BaseCommand):
    help = "Sets the schedules in a backend's options, and deletes the application's others."

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--backend", default="default", help="the alias in TASKS")

    def handle(self, **options: Any) -> None:
        alias = options["backend"]
        if (backend := tanda_backends().get(alias)) is None:
            raise CommandError(
                f"TASKS[{alias!r}] is not a tanda.django.TandaBackend; name one with --backend"
            )
        try:
            application, entries = _application(backend), schedule_entries(backend)
            deleted = backend.jobs.set_schedules(application, entries)
        except (ImproperlyConfigured, TandaError) as error:
            raise CommandError(error) from error
        if options["verbosity"]:
            for line in [f"set {it.name}" for it in entries] + [f"deleted {it}" for it in deleted]:
                self.stdout.write(line)


def _application(backend: TandaBackend) -> str:
    name: str | None = backend.options.get("application")
    if name is None:
        raise CommandError(
            f"TASKS[{backend.alias!r}] lacks the option application; "
            "set it to a name that no other application of the broker has"
        )
    for alias, other in tanda_backends().items():
        is_same = other.options.get("application") == name and share_broker(backend, other)
        if is_same and alias != backend.alias:
            raise CommandError(
                f"TASKS[{backend.alias!r}] and TASKS[{alias!r}] have the application {name!r}, so "
                "each would delete the other's schedules; give each its own name"
            )
    return name
