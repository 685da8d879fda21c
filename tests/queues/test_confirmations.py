"""A command or a bounded request removes no more than was confirmed."""

import json
import os
import pty
import subprocess
from contextlib import contextmanager

import pytest

from broker import BINARY, ENVIRONMENT
from checks import TIMEOUT_S


@contextmanager
def terminal(broker, *arguments):
    """Yields a function that waits for the next question, and one that answers yes."""
    keyboard, stdin = pty.openpty()
    env = ENVIRONMENT | {"TANDA_HTTP": f"127.0.0.1:{broker.ports['http']}"}
    with subprocess.Popen([BINARY, *arguments], env=env, stdin=stdin, stderr=subprocess.PIPE) as it:

        def question():
            text = b""
            while not text.endswith(b"[y/N] "):
                byte = it.stderr.read(1)
                assert byte, f"no question follows {text}"
                text += byte
            return text.decode()

        try:
            yield question, lambda: os.write(keyboard, b"y\n")
            assert it.wait(TIMEOUT_S) == 0, it.stderr.read()
        finally:
            it.kill()
            os.close(keyboard)
            os.close(stdin)


@pytest.fixture
def send(clients, name):
    """Sends a job of the tenant `name` to the queue `name`, which has the jobs a and b."""
    clients.create(name, {"queue-type": "fila"})

    def send(body):
        clients.send(name, body.encode(), key=name)

    send("a")
    send("b")
    return send


@pytest.mark.parametrize(
    "command", ["purge {0}", "purge {0} --forget-key", "remove {0} --tenant {0}"]
)
def test_a_removal_leaves_the_jobs_that_arrive_after_its_question(
    broker, clients, name, send, command
):
    with terminal(broker, "queue", *command.format(name).split()) as (question, agree):
        assert "remove 2 " in question()
        clients.get(name, auto_ack=True)
        send("c")
        agree()
    clients.expect(name, "c")


@pytest.mark.parametrize("command", ["queue delete", "tenant remove"])
def test_a_deletion_asks_again_when_more_jobs_have_arrived(broker, name, send, command):
    with terminal(broker, *command.split(), name) as (question, agree):
        assert "2 jobs" in question()
        send("c")
        agree()
        assert "3 jobs" in question()
        agree()


@pytest.mark.usefixtures("send")
@pytest.mark.parametrize("route", ["purge", "removals", "redrives"])
def test_a_bound_of_another_queue_or_a_malformed_one_is_refused(broker, clients, name, route):
    other = broker.api("GET", f"queues/{name}.dlq")["tail"]
    for before, status in [(other, 412), ("", 400), ("2", 400)]:
        query = f"?before={before}" if route == "purge" else ""
        body = {"before": before, "filter": {"fairness_key": name}}
        assert broker.http("POST", f"queues/{name}/{route}{query}", body)[0] == status
    clients.expect(name, "a", "b")


def test_a_command_sets_all_its_limits_or_none(broker, clients, name):
    clients.http("PUT", f"vhosts/{name}", {})
    limits = ["--max-connections=7", f"--max-queues={2**63}"]
    assert "max-queues" in broker.tanda("quota", "update", "vhost", name, *limits, status=1)
    assert clients.http("GET", f"vhost-limits/{name}") == []


def test_a_dry_run_names_the_exchanges_of_a_policy(broker, clients, name):
    clients.http("PUT", f"exchanges/%2F/{name}", {})
    policy = {"pattern": name, "definition": {"alternate-exchange": "amq.fanout"}}
    clients.http("PUT", f"policies/%2F/{name}", policy)
    assert f"affects 1 exchange: {name}" in broker.tanda("policy", "delete", name, "--dry-run")
    assert f"applied to {name}" in broker.tanda("policy", "delete", name)


def test_an_import_into_another_virtual_host_is_named_first(broker, clients, name, tmp_path):
    file = tmp_path / "shop.json"
    file.write_text(json.dumps({"original_vhost_name": "shop", "queues": [{"name": name}]}))
    warning = 'the objects of virtual host "shop" are imported into "/"'
    with terminal(broker, "definitions", "import", file) as (question, agree):
        assert warning in question()
        assert broker.http("GET", f"queues/{name}")[0] == 404
        agree()
    clients.expect(name)
    # A script is not asked.
    assert broker.tanda("definitions", "import", str(file)).count(warning) == 1
