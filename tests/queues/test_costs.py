"""Throttles and fairness that count a job's cost."""

from collections import Counter
from collections.abc import Callable

import pytest
from pika.exceptions import ChannelClosedByBroker

from broker import Broker
from checks import HOUR_MS, having, until
from client import Json
from clients import Clients, listed
from deployment import Deployment

Start = Callable[..., Broker]


def tokens(name: str, amount: int, counts: str = "cost") -> Json:
    return {"name": name, "max_deliveries": amount, "window_ms": HOUR_MS, "counts": counts}


def queues_with(broker: Broker, code: str) -> set[str]:
    items = broker.api("GET", "attention")["items"]
    return {it["queue"] for it in items if code in [it["code"], *it.get("other_codes", [])]}


@pytest.mark.parametrize("shards", [1, 2])
def test_the_cost_of_a_window_survives_a_crash(start_broker: Start, shards: int) -> None:
    broker = start_broker(f"--shards={shards}")
    with Clients(broker) as clients:
        arguments = {"x-cost-header": "n", "x-throttles": [tokens("tpm", 5000)]}
        clients.amqp.queue_declare("llm", durable=True, arguments=arguments)
        clients.publish("llm", "number", headers={"n": 1500})
        clients.send("llm", "text", {"n": "2500"})
        for cost in (1001, 1):
            clients.publish("llm", "waits", headers={"n": cost})
        assert [clients.get("llm", auto_ack=True)[2] for _ in range(2)] == [b"number", b"text"]
        assert clients.amqp.basic_get("llm")[0] is None
    broker.restart()
    with Clients(broker) as clients:
        clients.amqp.basic_consume("llm", print)
        until(lambda: "costs 1001" in broker.tanda("queue", "explain", "llm"), "the job waits")
        assert "a cost of at most 5000 in 1h" in broker.tanda("queue", "explain", "llm")
        assert broker.api("GET", "throttles/tpm")["buckets"] == [having(counted=[4000], waiting=2)]
    for command in ["throttle list", "queue show llm"]:
        assert "cost 5,000 in 1h" in broker.tanda(*command.split())


def test_tenants_share_the_cost(clients: Clients, name: str) -> None:
    clients.create(name, {"cost-header": "n", "fairness": "cost"})
    for tenant, cost, jobs in [("large", "500", 12), ("small", "100", 40)]:
        for _ in range(jobs):
            clients.send(name, tenant, {"n": cost}, tenant)
    served = Counter(clients.get(name, auto_ack=True)[2] for _ in range(30))
    assert 4 <= served[b"large"] <= 6
    assert "COST" in clients.broker.tanda("queue", "show", name)


def test_wrong_declarations_are_refused(clients: Clients, name: str) -> None:
    for settings, text in [
        ({"fairness": "cost"}, "cost-header"),
        ({"throttles": [tokens(name, 9)]}, "cost-header"),
        ({"cost-header": "n", "throttles": [tokens(name, 9, "tokens")]}, "counts"),
        ({"cost-header": "n", "throttles": [tokens(name, 2**40)]}, str(2**40)),
    ]:
        status, answer = clients.broker.http("POST", f"queues/{name}/settings", settings)
        assert (status, text in answer["error"]["message"]) == (400, True), answer
        arguments = {f"x-{key}": value for key, value in settings.items()}
        with pytest.raises(ChannelClosedByBroker, match=text):
            clients.amqp.connection.channel().queue_declare(name, durable=True, arguments=arguments)
    clients.create(name, {"cost-header": "n", "throttles": [tokens(name, 9)]})
    for counts in ("cost", "deliveries"):
        arguments = {"x-throttles": [tokens(name, 9, counts)]}
        with pytest.raises(ChannelClosedByBroker, match=r"cannot count cost|another key or unit"):
            clients.amqp.connection.channel().basic_consume(name, print, arguments=arguments)


def test_status_reports_each_fault_and_definitions_keep_the_unit(start_broker: Start) -> None:
    broker = start_broker("--attention-threshold=1s")
    with Clients(broker) as clients:
        for code, headers in [("missing", {}), ("invalid", {"n": -1}), ("oversized", {"n": 10})]:
            throttle = f"--throttle={code}=9/1h;counts=cost;key=fairness-key"
            broker.tanda("queue", "create", code, "--cost-header=n", throttle)
            clients.publish(code, "job", headers=headers)
            clients.get(code, auto_ack=True)
        clients.create("header_unset", {})
        broker.tanda("policy", "set", "p", "^header_unset$", "--throttle=p=9/1h;counts=cost")
        for code in ["missing", "invalid", "oversized", "header_unset"]:
            assert listed(broker, f"cost_{code}")["queue"] == code
        warning = broker.tanda("queue", "create", "conflict", "--throttle=p=9/1h")
        assert "differ in key or counts" in warning
        until(lambda: queues_with(broker, "cost_conflict") == {"conflict", "header_unset"}, "both")
        assert queues_with(broker, "cost_header_unset") == {"header_unset"}
        broker.tanda("queue", "create", "first", "--throttle=q=9/1h")
        assert "differ" not in broker.tanda("queue", "create", "same", "--throttle=q=9/1h")
        assert "differ" in broker.tanda(
            "queue", "update", "same", "--throttle=q=9/1h;key=fairness-key"
        )
        for queue in ["first", "same"]:
            clients.http("DELETE", f"queues/%2F/{queue}")
        clients.http("DELETE", "queues/%2F/conflict")
    exported = Deployment(broker).export()
    broker.remove()
    copy = start_broker()
    Deployment(copy).apply(exported)
    assert copy.api("GET", "throttles")["throttles"] == [having(counts="cost")] * 4


@pytest.mark.parametrize("protocol", ["fila", "amqp", "firemq", "amaquet"])
@pytest.mark.parametrize(("body_bytes", "header_bytes"), [(5_000, 0), (50_000, 5_000)])
def test_a_throttle_reads_the_headers_of_a_large_job(
    clients: Clients, name: str, protocol: str, body_bytes: int, header_bytes: int
) -> None:
    throttle = tokens(name, 10) | {"key": ["header:to"]}
    clients.create(name, {"cost-header": "cost", "throttles": [throttle]})
    for number, to in enumerate("aab"):
        body = str(number).ljust(body_bytes)
        headers = {"a-padding": "x" * header_bytes, "cost": "6", "to": to}
        match protocol:
            case "fila":
                clients.send(name, body, headers)
            case "amqp":
                clients.publish(name, body, headers=headers)
            case "firemq":
                clients.fire.publish("", name, body.encode(), headers=headers, persistent=True)
                assert clients.fire.confirmed() == {}
            case _:
                message = {"payload": body, "headers": headers}
                clients.amaquet.call("queue.push", queue=name, messages=[message])
    clients.wait_for_depth(name, 3)
    assert [clients.get(name, auto_ack=True)[2].strip(b'" ') for _ in range(2)] == [b"0", b"2"]
