"""Each SDK has every job control of the OpenAPI document, with all of its options."""

import json
import re

import pytest

from suite.broker import ROOT
from suite.http_peer import http_peer

QUEUE = re.compile(r"/api/(?:tanda/vhosts/{vhost}/queues|queues/{vhost})/{name}/(.+)")
# The driver's command for each route below a queue.
COMMANDS = {
    "PUT pause": "pause",
    "PUT resume": "resume",
    "PUT limit": "limit_key",
    "GET controls": "controls",
    "GET messages/{id}": "show",
    "DELETE messages/{id}": "cancel",
    "POST messages/{id}/release": "release",
    "POST removals": "remove",
    "GET removals": "removals",
    "DELETE removals/{id}": "cancel_removal",
    "POST purge": "purge",
}
# Patterns of the other routes, by the reason why they have no command here.
OTHERS = {
    "remove polls it": "GET removals/{id}",
    "send_job_batch reads it": "GET batch-header",
    "named jobs read it": "GET job-settings",
    "test_fila_job_batches.py has them": "GET batches(/{batch})?|POST batches/{batch}/(close|cancel)",
    "test_jobs_continuations.py has them": r"\w+ messages/{id}/(continuation(/close)?|part-results)",
    "RabbitMQ's API": "GET bindings|DELETE contents|POST get",
    "configuration": r"\w+ (settings|schedules).*",
    "monitoring": "GET (consumers|demand|explain|history|stats|times|messages|dead-letter(s|-targets))",
    "an operator's recovery": r"\w+ (redrives|restore|import).*",
    "an operator's removal of a tenant": "DELETE tenants/{key}/history",
}
# These SDKs decode the payload to bytes.
WITHOUT_ENCODING = ("go", "typescript")
# The document does not give the types of query parameters. Any other option gets a sample by its type.
SAMPLES = {
    "by": "idempotency_key",
    "encoding": "base64",
    "force": True,
    "forget_key": True,
    "outcome": True,
    "payload_bytes": 7,
}


@pytest.fixture(scope="module")
def routes(broker):
    """The path of each route below a queue, and a value for each of its parameters and fields."""
    document = broker.api("tanda/openapi.json")

    def sample(name, schema):
        if "$ref" in schema:
            return sample(name, document["components"]["schemas"][schema["$ref"].split("/")[-1]])
        if "properties" in schema:
            return {field: sample(field, it) for field, it in schema["properties"].items()}
        by_type = {"boolean": True, "integer": 1000 * len(name), "array": [f"{name}:1"]}
        found = (it for kind, it in by_type.items() if kind in schema.get("type", ""))
        return SAMPLES.get(name, next(found, f"{name} &é+"))

    def options(operation):
        query = [it["name"] for it in operation.get("parameters", []) if it["in"] == "query"]
        if "fairness_key" in query:  # `tenant` is then another name of that parameter.
            query = [it for it in query if it != "tenant"]
        body = operation.get("requestBody", {}).get("content", {}).get("application/json")
        return {it: sample(it, {}) for it in query}, sample("", body["schema"]) if body else {}

    return {
        f"{method.upper()} {below[1]}": (path, *options(operation))
        for path, item in document["paths"].items()
        if (below := QUEUE.fullmatch(path))
        for method, operation in item.items()
    }


@pytest.mark.tcp_only
def test_every_option_of_every_job_control_reaches_the_broker(connect, routes, sdk):
    controls = {it for it in routes if not re.fullmatch("|".join(OTHERS.values()), it)}
    assert controls == COMMANDS.keys(), "give each SDK a method, or add the route to OTHERS"
    refusal = 409, {"error": {"code": "refused", "message": "refused"}}
    with http_peer(*[refusal] * len(COMMANDS)) as (url, requests):
        manage = connect.management(url, vhost="v")
        for route, command in COMMANDS.items():
            path, query, body = routes[route]
            query = {k: v for k, v in query.items() if k != "encoding" or sdk not in WITHOUT_ENCODING}
            target = dict.fromkeys(re.findall(r"(\w+)s/{id}", route), "7")
            manage(command, "q", **target, **query, **body).error("http", "refused")
            texts = {k: v if isinstance(v, str) else json.dumps(v) for k, v in query.items()}
            assert requests[-1] == (route.split()[0], path.format(vhost="v", name="q", id=7), texts, body)
            if sdk == "typescript":
                assert_typescript_declares(command, [*query, *body, *body.get("filter", {})])
            if sdk == "python":
                assert_python_declares(body.get("filter", {}))


def assert_typescript_declares(command, options):
    """The driver is JavaScript, so it can pass an option that the types lack."""
    folder = ROOT / "sdk/typescript/src/management"
    model = (folder / "model.ts").read_text()
    interfaces = dict(re.findall(r"^export interface (\w+)(.*?)^}", model, re.S | re.M))

    def expanded(text):
        return text + "".join(expanded(interfaces.get(it, "")) for it in re.findall(r"\b[A-Z]\w+", text))

    pattern = rf"^  (?:async )?{camel(command)}\((.*?)\): Promise"
    [parameters] = re.findall(pattern, (folder / "client.ts").read_text(), re.S | re.M)
    assert {camel(it) for it in options} <= set(re.findall(r"(\w+)\??:", expanded(parameters))), command


def assert_python_declares(filter_fields):
    """A TypedDict accepts any key at run time."""
    source = (ROOT / "sdk/python/src/tanda/management/_records.py").read_text()
    [declaration] = re.findall(r"class Filter\(.*?\n\n\n", source, re.S)
    assert set(filter_fields) <= set(re.findall(r"^    (\w+):", declaration, re.M))


def camel(name):
    return re.sub("_(.)", lambda it: it[1].upper(), name)
