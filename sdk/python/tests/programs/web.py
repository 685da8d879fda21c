"""A Django application that connects two clients when it is imported."""

import os

if os.environ["PATCH_FIRST"]:
    from gevent import monkey

    monkey.patch_all()

import threading

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.db import connection
from django.http import HttpRequest, HttpResponse
from django.urls import path

from tanda import fila

settings.configure(
    ALLOWED_HOSTS=["127.0.0.1"],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
    DEBUG_PROPAGATE_EXCEPTIONS=True,
    ROOT_URLCONF=__name__,
    SECRET_KEY="test",
)
# A host name makes the client start a thread for the resolver.
clients = [fila.Client(os.environ["ADDRESS"].replace("127.0.0.1", "localhost")) for _ in range(2)]


def query() -> None:
    with connection.cursor() as cursor:
        cursor.execute("select 1")


def view(_: HttpRequest) -> HttpResponse:
    def handle(_: fila.Delivery) -> None:
        # If gevent patches later, all greenlets share one of Django's connections.
        if os.environ["PATCH_FIRST"]:
            query()
        handled.set()

    for client in clients:
        client.producer.send(fila.Message("jobs", b"request"))
        query()
    handled = threading.Event()
    worker = clients[0].consumer.work("jobs", handle)
    handled.wait()
    worker.stop()
    worker.wait()
    return HttpResponse("ok")


urlpatterns = [path("", view)]
application = get_wsgi_application()
