"""A job that costs more than a limit, and the confirmation before a limit is lowered."""

import json
from collections.abc import Callable, Iterator
from contextlib import ExitStack

import pytest
import tanda

from broker import Broker
from checks import HOUR_MS, having, until
from client import TIMEOUT_S, Json
from clients import Clients, listed
from deployment import PRUNE, Deployment, job_queue

Start = Callable[..., Broker]


def hourly(amount: int) -> Json:
    return {"max_deliveries": amount, "window_ms": HOUR_MS}


def limited(throttle: str, amount: int, **fields: object) -> Json:
    spec = {"name": throttle, "counts": "cost", **hourly(amount), **fields}
    return {"cost-header": "tanda-cost", "throttles": [spec]}


class Application(ExitStack):
    """Sends and runs the jobs of one queue."""

    def __init__(self, broker: Broker, queue: str, settings: Json) -> None:
        super().__init__()
        self.jobs = tanda.Jobs(f"http://127.0.0.1:{broker.ports['http']}")
        self.ran: list[int] = []

        @self.jobs.define("summarize", queue=queue)
        def summarize(_job: tanda.Job, tokens: int) -> None:
            self.ran.append(tokens)

        self.summarize = summarize
        self.enter_context(self.jobs)
        self.jobs.management.ensure_queue(queue, settings)

    def send(self, *costs: int) -> None:
        for cost in costs:
            self.summarize.options(tenant="acme", cost=cost).send(tokens=cost)

    def wait_for(self, *costs: int) -> None:
        until(lambda: self.ran == [*costs], f"the jobs of cost {costs} have run")


@pytest.fixture
def application(broker: Broker, name: str) -> Iterator[Application]:
    """Its queue and throttle are called `name`, and allow a cost of 10."""
    with Application(broker, name, limited(name, 10)) as it:
        yield it


def test_a_job_above_the_limit_is_dead_lettered_and_can_be_redriven(
    clients: Clients, name: str, application: Application
) -> None:
    broker = clients.broker
    application.send(11, 10)
    application.jobs.start()
    application.wait_for(10)
    clients.wait_for_depth(f"{name}.dlq", 1)
    error = f'the job costs 11, but throttle "{name}" allows 10 in 3600s'
    assert json.dumps(error)[1:-1] in json.dumps(broker.api("GET", f"queues/{name}.dlq/messages"))
    broker.tanda("throttle", "limit", name, "21/1h")
    broker.tanda("redrive", name)
    application.wait_for(10, 11)


@pytest.mark.parametrize("size", [1, 100_000])
def test_only_a_job_that_an_exchange_has_returned_waits(
    clients: Clients, name: str, size: int
) -> None:
    broker, failed = clients.broker, f"{name}-failed"
    clients.amqp.queue_declare(failed, durable=True)
    route = {"dead-letter-exchange": "", "dead-letter-routing-key": failed}
    clients.create(name, limited(name, 10) | route)
    clients.amqp.basic_consume(name, print)

    def wait_for_letter() -> None:
        until(lambda: broker.api("GET", f"queues/{failed}/messages")["messages"], "it has failed")

    clients.publish(name, "x" * size, headers={"tanda-cost": 11})
    wait_for_letter()
    broker.tanda("redrive", failed)
    wait_for_letter()

    _, properties, body = clients.get(failed, auto_ack=True)
    clients.publish(name, body, headers=properties.headers)
    wait_for_letter()

    clients.update(name, {"dead-letter-routing-key": name})
    broker.tanda("redrive", failed)
    until(lambda: broker.api("GET", f"queues/{name}")["counts"]["delayed"], "it waits")
    assert broker.api("GET", f"queues/{name}")["ledger"]["arrived"] == 5


def test_a_job_above_the_limit_can_return_from_the_queues_own_dead_letters(
    clients: Clients, name: str
) -> None:
    broker = clients.broker
    clients.create(name, limited(name, 10))
    clients.amqp.queue_bind(f"{name}.dlq", "amq.direct", name)
    route = ["--dead-letter-exchange=amq.direct", f"--dead-letter-routing-key={name}"]
    broker.tanda("policy", "set", name, f"^{name}$", "--apply-to=fila_queues", *route)
    clients.amqp.basic_consume(name, print)
    clients.send(name, "job", {"tanda-cost": "11"})
    clients.wait_for_depth(f"{name}.dlq", 1)
    broker.tanda("redrive", name)
    clients.wait_for_depth(f"{name}.dlq", 1)


def test_exchanges_copy_a_job_above_the_limit_only_once(clients: Clients, name: str) -> None:
    queues = [f"{name}-{it}" for it in range(4)]
    clients.amqp.exchange_declare(name, "fanout", durable=True)
    for queue in queues:
        clients.create(queue, limited(name, 10) | {"dead-letter-exchange": name})
        clients.amqp.queue_bind(queue, name)
        clients.amqp.basic_consume(queue, print)
    clients.send(queues[0], "job", {"tanda-cost": "11"})

    def reports() -> list[Json]:
        return [clients.broker.api("GET", f"queues/{it}") for it in queues]

    until(lambda: all(it["counts"]["delayed"] for it in reports()), "a copy waits in each queue")
    assert [it["ledger"]["arrived"] for it in reports()] == [2, 1, 1, 1]


def test_the_report_of_a_job_above_the_limit_has_its_error(application: Application) -> None:
    options = application.summarize.options(tenant="acme", cost=11, track=True)
    handle = options.send(tokens=11).handle
    application.jobs.start()
    assert application.jobs.wait(handle, TIMEOUT_S) == "failed"
    assert "the job costs 11" in application.jobs.inspect(handle).error


def test_a_job_above_the_limit_of_its_tenant_runs(broker: Broker, name: str) -> None:
    with Application(broker, name, limited(name, 10, key=["fairness-key"])) as application:
        application.send(11)
        application.jobs.start()
        application.wait_for(11)


@pytest.mark.parametrize("shards", [1, 2])
def test_a_job_waits_for_the_limit_of_another_queue(start_broker: Start, shards: int) -> None:
    broker = start_broker(f"--shards={shards}", "--attention-threshold=1s")
    broker.api("POST", "queues/strict/settings", limited("api", 10))
    with Application(broker, "llm", limited("api", 100)) as application:
        application.send(11, 1)
        application.jobs.start()
        application.wait_for(1)

        def names_the_other_queue() -> bool:
            return 'queue "strict"' in listed(broker, "cost_oversized_waiting")["cause"]

        until(names_the_other_queue, "the finding names the other queue")
        status = broker.tanda("status", status=4)
        assert all(it in " ".join(status.split()) for it in ['queue "llm"', 'queue "strict"'])
        broker.tanda("queue", "update", "strict", "--throttle=api=100/1h;counts=cost")
        application.wait_for(1, 11)


def test_a_job_waits_for_a_dead_letter_target(start_broker: Start) -> None:
    broker = start_broker("--attention-threshold=1s")
    settings = limited("api", 10) | {"dead-letter-queue": False, "expect-drops": True}
    with Application(broker, "llm", settings) as application, Clients(broker) as clients:
        application.send(11)
        application.jobs.start()

        def names_the_target() -> bool:
            return "no dead-letter target" in listed(broker, "cost_oversized_waiting")["cause"]

        until(names_the_target, "the finding names the dead-letter target")
        clients.update("llm", {"dead-letter-queue": True})
        clients.wait_for_depth("llm.dlq", 1)
        assert not application.ran


def test_a_command_that_lowers_a_limit_needs_a_confirmation(
    broker: Broker, name: str, application: Application
) -> None:
    application.send(1)
    for limit, command in [
        (9, f"queue update {name} --throttle={name}=9/1h;counts=cost"),
        (20, f"policy set {name} ^{name}$ --throttle={name}-added=20/1h;counts=cost"),
        (8, f"throttle limit {name} 8/1h"),
    ]:
        warning = f"cost more than {limit},"
        assert warning in broker.tanda(*command.split(), "--dry-run")
        assert warning in broker.tanda(*command.split(), status=2)
        assert warning in broker.tanda(*command.split(), "--yes")
    broker.tanda("policy", "delete", name)
    broker.tanda("throttle", "limit", name, "30/1h")
    assert "cost more than 9," in broker.tanda("throttle", "limit", name, "none", status=2)


def test_a_limit_that_covers_more_jobs_needs_a_confirmation(clients: Clients, name: str) -> None:
    keyed = limited(name, 10, key=["header:to"])
    lenient = limited(name, 10, key=["header:to"], when_key_missing="unthrottled")
    clients.create(name, lenient)
    clients.send(name, "job", {"tanda-cost": "11", "tokens": "11"})

    def losses(settings: Json) -> int:
        return len(
            clients.broker.api("POST", f"queues/{name}/settings/dry-run", settings)["losses"]
        )

    assert [losses(it) for it in [lenient, keyed, {"cost-header": "tokens"}]] == [0, 1, 1]
    clients.update(name, keyed)
    assert losses(lenient) == 0


def test_definitions_that_lower_a_limit_need_a_confirmation(start_broker: Start) -> None:
    broker = start_broker()
    deployment = Deployment(broker)

    def override(amount: int) -> Json:
        entry = {"throttle": "api", "bucket": [], "limits": [hourly(amount)]}
        return {"tanda_throttle_limits": [entry]}

    def assert_asks(file: Json, verb: str) -> None:
        assert "cost more than 9," in deployment.unchanged(file, status=2, verb=verb)

    deployment.run({"queues": [job_queue("llm", limited("api", 10))]})
    with Clients(broker) as clients:
        clients.send("llm", "job", {"tanda-cost": "1"})
    assert_asks({"queues": [job_queue("llm", limited("api", 9))]}, "apply")
    definition = {"throttles": limited("added", 9)["throttles"]}
    policies = {"policies": [{"name": "p", "pattern": "^llm$", "definition": definition}]}
    for verb in ["apply", "import"]:
        assert_asks(override(9), verb)
        assert_asks(policies, verb)
    deployment.run(override(20))
    pruned = deployment.run({"tanda_throttle_limits": []}, *PRUNE, "--yes")
    assert "cost more than 10," in pruned


@pytest.mark.parametrize(
    ("fields", "jobs", "limit"),
    [({}, 1, 11), ({}, 0, 9), ({"key": ["fairness-key"]}, 1, 9), ({"counts": "deliveries"}, 1, 9)],
    ids=["raised", "no jobs", "bucket of a tenant", "deliveries"],
)
def test_a_harmless_change_needs_no_confirmation(
    clients: Clients, name: str, fields: Json, jobs: int, limit: int
) -> None:
    broker = clients.broker
    clients.create(name, limited(name, 10, **fields))
    for _ in range(jobs):
        clients.send(name, "job", {"tanda-cost": "1"}, "acme")
    bucket = ["--bucket=acme"] if "key" in fields else []
    broker.tanda("throttle", "limit", name, f"{limit}/1h", *bucket)
    changed = limited(name, limit, **fields)
    assert broker.api("POST", f"queues/{name}/settings/dry-run", changed) == having(losses=[])
