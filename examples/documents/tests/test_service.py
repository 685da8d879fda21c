"""The whole application, with a real broker."""

import json
import signal
from collections.abc import Iterator
from typing import Any

import httpx2
import pytest
from demo.process import TIMEOUT_S, wait_until

from stack import APPLICATION, Stack


@pytest.fixture(scope="module")
def running() -> Iterator[Stack]:
    with Stack() as stack:
        stack.start()
        yield stack


@pytest.fixture
def stack(running: Stack) -> Iterator[Stack]:
    running.model.pages.clear()
    running.model.may_answer.clear()
    yield running
    running.model.may_answer.set()
    for log in running.folder.glob("*.log"):
        print(log.name, log.read_text())


@pytest.fixture
def client(stack: Stack) -> Iterator[httpx2.Client]:
    with httpx2.Client(base_url=stack.url, timeout=TIMEOUT_S, trust_env=False) as client:
        yield client


def post(client: httpx2.Client, pages: list[str], tenant: str = "acme") -> str:
    response = client.post(f"/{tenant}/uploads", content="\n\n".join(pages))
    return f"/{tenant}/uploads/{response.raise_for_status().json()}"


def reports(client: httpx2.Client, path: str) -> Iterator[Any]:
    with client.stream("GET", path) as response:
        for line in response.iter_lines():
            if line.startswith("data:"):
                yield json.loads(line.removeprefix("data:"))


def test_a_watch_has_the_progress_and_the_result_across_a_crash(
    stack: Stack, client: httpx2.Client
) -> None:
    watch = reports(client, post(client, ["one", "slow two", "three"]))
    report = next(it for it in watch if it["parts"] and it["parts"]["completed"] == 2)
    assert (report["state"], report["parts"]["total"]) == ("running", 3)
    stack.broker.stop(signal.SIGKILL)
    stack.start_broker()
    stack.model.may_answer.set()
    *_, report = watch
    assert (report["state"], report["result"]) == ("completed", "ONE\nSLOW\nTHREE")


def test_a_tenant_waits_for_no_other_and_a_cancellation_stops_the_parts(
    stack: Stack, client: httpx2.Client
) -> None:
    large = post(client, ["slow"] * 50, tenant="large")
    wait_until(lambda: len(stack.model.pages) == 4, "the tenant is at its limit")
    *_, report = reports(client, post(client, ["small"]))
    assert report["result"] == "SMALL"
    assert client.delete(large).json() is True
    assert [it["state"] for it in reports(client, large)] == ["cancelled"]
    # The model still holds the four calls, and the next upload would queue behind other parts.
    *_, report = reports(client, post(client, ["next"], tenant="large"))
    assert report["result"] == "NEXT"
    assert stack.model.pages == ["slow"] * 4 + ["small", "next"]


def test_a_refused_page_fails_the_upload(client: httpx2.Client) -> None:
    *_, report = reports(client, post(client, ["one", "refuse"]))
    assert report["state"] == "failed"
    assert "REFUSE" in report["error"]


def test_the_page_is_served(client: httpx2.Client) -> None:
    assert "<progress" in client.get("/").text


def test_the_application_has_fewer_than_77_lines_of_code() -> None:
    files = [*APPLICATION.glob("*.py"), *APPLICATION.glob("*.ts")]
    lines = [line for file in files for line in file.read_text().splitlines() if line.strip()]
    assert len(lines) < 77
