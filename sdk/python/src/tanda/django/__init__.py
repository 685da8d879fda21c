"""A backend for Django's tasks.

As an installed app, it adds the commands `tanda_worker` and `tanda_schedules`.

INSTALLED_APPS = [..., "tanda.django"]
TASKS = {"default": {"BACKEND": "tanda.django.TandaBackend"}}
"""

from ._backend import TandaBackend

__all__ = ["TandaBackend"]
