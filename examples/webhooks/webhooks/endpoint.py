"""Requests to a tenant's endpoint."""

from dataclasses import dataclass

import urllib3

from .store import Webhook

TIMEOUT_S = 10
RETRY_AFTER_DEFAULT_S = 30
RETRY_AFTER_MAX_S = 3600


class EndpointError(Exception):
    """The endpoint has not accepted a webhook."""


@dataclass(frozen=True)
class Response:
    status: int
    retry_after_s: float = RETRY_AFTER_DEFAULT_S


def post(webhook: Webhook) -> Response:
    headers = {"Content-Type": "application/json", "Webhook-Id": str(webhook.id)}
    try:
        # The broker does the retries, and the response's body is never read.
        response = urllib3.request(
            "POST",
            webhook.url,
            body=webhook.body,
            headers=headers,
            timeout=TIMEOUT_S,
            retries=False,
            redirect=False,
            preload_content=False,
        )
    except urllib3.exceptions.HTTPError as error:
        raise EndpointError(f"no response: {error}") from error
    response.close()
    return Response(response.status, parse_retry_after(response.headers.get("Retry-After", "")))


def parse_retry_after(header: str) -> float:
    """Convert seconds or a date to a delay that is neither zero nor days long."""
    try:
        seconds = urllib3.Retry().parse_retry_after(header)
    except urllib3.exceptions.InvalidHeader, ValueError, OverflowError:
        return RETRY_AFTER_DEFAULT_S
    return min(max(seconds, 1), RETRY_AFTER_MAX_S)
