"""Unit tests of the handlers. They need no broker, database or network."""

from datetime import UTC, datetime
from unittest.mock import patch
from uuid import uuid4

import pytest
from tanda.fila import PermanentError
from tanda.jobs.testing import FakeJobs

from webhooks.endpoint import EndpointError, Response, parse_retry_after
from webhooks.handlers import create_report, deliver, jobs, record_dead_letter
from webhooks.store import Webhook

WEBHOOK = Webhook(uuid4(), "http://127.0.0.1/acme", b"{}")


@pytest.fixture
def store():
    with patch("webhooks.handlers.store", autospec=True) as store:
        store.pending.return_value = WEBHOOK
        yield store


@pytest.fixture
def post():
    with patch("webhooks.endpoint.post", autospec=True) as post:
        yield post


@pytest.fixture
def fake(store, post):
    with FakeJobs(jobs) as fake:
        yield fake


def test_an_accepted_webhook_is_recorded(fake, store, post):
    post.return_value = Response(204)
    deliver.send(WEBHOOK.id)
    fake.drain()
    store.record_success.assert_called_once_with(WEBHOOK.id)


@pytest.mark.parametrize(
    ("status", "error"), [(503, EndpointError), (302, EndpointError), (410, PermanentError)]
)
def test_the_status_decides_whether_the_job_is_retried(fake, store, post, status, error):
    post.return_value = Response(status)
    deliver.send(WEBHOOK.id)
    with pytest.raises(error, match=f"HTTP {status}"):
        fake.drain()
    store.record_error.assert_called_once_with(WEBHOOK.id, f"HTTP {status}")


def test_a_rate_limit_starts_a_cooldown(fake, post):
    post.return_value = Response(429, retry_after_s=7)
    deliver.send(WEBHOOK.id)
    with patch("tanda.fila.Delivery.cool_down") as cool_down:
        fake.drain()
    cool_down.assert_called_once_with(7, "HTTP 429")


def test_a_request_without_a_response_is_retried(fake, store, post):
    post.side_effect = EndpointError("no response")
    deliver.send(WEBHOOK.id)
    with pytest.raises(EndpointError):
        fake.drain()
    store.record_error.assert_called_once_with(WEBHOOK.id, "no response")


def test_a_finished_webhook_is_not_sent_again(fake, store, post):
    store.pending.return_value = None
    deliver.send(WEBHOOK.id)
    fake.drain()
    post.assert_not_called()


def test_a_job_is_retried_if_its_result_cannot_be_stored(fake, store, post):
    post.return_value = Response(200)
    store.record_success.side_effect = ConnectionError
    deliver.send(WEBHOOK.id)
    with pytest.raises(ConnectionError):
        fake.drain()


def test_a_dead_letter_fails_its_webhook(fake, store):
    record_dead_letter.send(WEBHOOK.id)
    fake.drain()
    store.mark_failed.assert_called_once_with(WEBHOOK.id)


def test_a_report_ends_at_the_scheduled_time(fake, store):
    job = create_report.options(tenant="acme").message()
    job.headers["x-scheduled-at"] = "1767232800000"
    jobs.send_message(job)
    fake.drain()
    store.create_report.assert_called_once_with("acme", datetime(2026, 1, 1, 2, tzinfo=UTC))


@pytest.mark.parametrize(
    ("header", "seconds"),
    [
        ("7", 7),
        ("0", 1),
        ("999999999", 3600),
        ("Thu, 01 Jan 2015 00:00:00 GMT", 1),
        ("Thu, 01 Jan 2995 00:00:00 GMT", 3600),
        ("Thu, 01 Jan 99999 00:00:00 GMT", 30),
        ("soon", 30),
        ("", 30),
    ],
)
def test_retry_after_is_bounded(header, seconds):
    assert parse_retry_after(header) == seconds
