"""The OpenAPI document is valid, and every operation in it behaves as it says."""

import json
import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from urllib.parse import quote

import requests
from jsonschema import Draft202012Validator
from openapi_spec_validator import validate

from broker import PASSWORD, URL, USER, connect

ADMIN = (USER, PASSWORD)
DOCUMENT = requests.get(f"{URL}/api/tanda/openapi.json", auth=ADMIN, timeout=60).json()
OPERATIONS = [(method, path) for path, item in DOCUMENT["paths"].items() for method in item]
# The name of the virtual host and of every object in it.
NAME = "a/b c#d"
SEGMENT = quote(NAME, safe="")

# These need no credentials.
OPEN = {"/api/tanda/health", "/api/tanda/session"}
# It answers 426 to a plain request; the CLI's tests cover it.
NEED_A_LEASE = ("/continuation", "/part-results")
UPGRADE = "/api/tanda/upgrade"


def call(method, path, body=None, auth=ADMIN):
    return requests.request(method, URL + path, json=body, auth=auth, timeout=60)


def fill(path, value_of):
    """Replaces each parameter with `value_of(previous segment, parameter)`."""
    segments = path.split("/")
    for at, segment in enumerate(segments):
        if segment.startswith("{"):
            value = value_of(path.split("/")[at - 1], segment[1:-1])
            segments[at] = quote(str(value), safe="")
    return "/".join(segments)


class Operations(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        both = f"{SEGMENT}/{SEGMENT}"
        rule = {"pattern": ".", "apply-to": "queues", "definition": {"max-length": 9}}
        message = {"routing_key": NAME, "payload": "x", "payload_encoding": "string"}
        for method, path, body in [
            ("put", f"vhosts/{SEGMENT}", {"description": "test"}),
            ("put", f"users/{SEGMENT}", {"password": "pw", "tags": ""}),
            ("put", f"permissions/{both}", {"configure": ".*", "write": ".*", "read": ".*"}),
            ("put", f"topic-permissions/{both}", {"exchange": NAME, "write": "a", "read": "a"}),
            ("put", f"queues/{both}", {"durable": True}),
            ("put", f"queues/%2F/{SEGMENT}", {"durable": True}),
            ("put", f"tanda/queues/{SEGMENT}/schedules/{SEGMENT}", {"cron": "@yearly"}),
            (
                "put",
                f"tanda/vhosts/{SEGMENT}/queues/{SEGMENT}/schedules/{SEGMENT}",
                {"cron": "@yearly"},
            ),
            *(
                request
                for queue in (f"tanda/queues/{SEGMENT}", f"tanda/vhosts/{SEGMENT}/queues/{SEGMENT}")
                for request in [
                    ("patch", f"{queue}/settings", {"batch-header": "upload"}),
                    ("post", f"{queue}/batches/{SEGMENT}/close", {"allow_empty": True}),
                ]
            ),
            ("put", f"exchanges/{both}", {"type": "topic"}),
            ("post", f"bindings/{SEGMENT}/e/{SEGMENT}/q/{SEGMENT}", {"routing_key": ""}),
            ("post", f"bindings/{SEGMENT}/e/{SEGMENT}/e/{SEGMENT}", {"routing_key": ""}),
            ("post", f"exchanges/{SEGMENT}/amq.default/publish", {**message, "properties": {}}),
            ("put", f"policies/{both}", rule),
            ("put", f"operator-policies/{both}", rule),
            ("put", f"global-parameters/{SEGMENT}", {"value": 1}),
        ]:
            response = call(method, f"/api/{path}", body)
            assert response.ok, f"{method} {path}: {response.text}"
        cls.connection = connect(virtual_host=NAME)
        cls.addClassCleanup(cls.connection.close)
        throttle = {"name": NAME, "max_deliveries": 1, "window_ms": 1000}
        cls.connection.channel().basic.consume(print, NAME, arguments={"x-throttles": [throttle]})
        [connection] = call("get", "/api/connections").json()
        node = call("get", "/api/overview").json()["node"]
        cls.values = {
            "connections": connection["name"],
            "channels": f"{connection['name']} (1)",
            "username": USER,
            "nodes": node,
            "node": node,
            "port-listener": URL.rsplit(":", 1)[1],
            "protocol-listener": "amqp",
            "within": 1,
            "kind": "vhost",
            "unit": "days",
            "component": "operator_policy",
            "properties_key": "~",
        }
        # Keys, jobs and the shown message are in the default virtual host.
        created = call("post", "/api/tanda/keys", {"name": "k", "is_superadmin": True}).json()
        key, cls.values["key-limits"] = created["key"], created["key_id"]
        command = ["amaquet", "--amaquet", os.environ["AMAQUET"], "value.set", NAME, "x"]
        subprocess.run([os.environ["TANDA"], *command], env={"TANDA_API_KEY": key}, check=True)
        job = call("post", f"/api/tanda/queues/{SEGMENT}/redrives", {"dry_run": True})
        cls.values["redrives"] = job.json()["id"]
        removal = {"filter": {"contains": "x"}, "dry_run": True}
        job = call("post", f"/api/tanda/queues/{SEGMENT}/removals", removal)
        cls.values["removals"] = job.json()["id"]
        call("post", "/api/exchanges/%2F/amq.default/publish", {**message, "properties": {}})
        [peeked] = call("get", f"/api/tanda/queues/{SEGMENT}/messages").json()["messages"]
        cls.values["messages"] = peeked["id"]

    def existing(self, path):
        """The path of an object that exists."""
        values = dict(self.values)
        if path.endswith("/connection-losses"):
            return f"{path}?user={USER}"
        if any(part in path for part in ["/store", "/redrives", "/removals", "/messages/"]):
            values["vhost"] = "/"
        values["reports"] = f"{len(NAME.encode())}:{NAME}:key"
        url = fill(path, lambda before, name: values.get(before, values.get(name, NAME)))
        return f"{url}?attempt=1&redrives=0" if path.endswith(NEED_A_LEASE) else url

    def assert_documented(self, method, path, response):
        responses = DOCUMENT["paths"][path][method]["responses"]
        documented = responses.get(str(response.status_code))
        content = (documented or responses["2XX" if response.ok else "default"]).get("content")
        if content is None:
            is_json = "json" in response.headers.get("content-type", "")
            self.assertFalse(is_json, "the body is not documented")
        elif response.status_code != 204:
            schema = {**content["application/json"]["schema"], "components": DOCUMENT["components"]}
            Draft202012Validator(schema).validate(response.json())

    def each(self, check):
        for method, path in OPERATIONS:
            with self.subTest(f"{method} {path}"):
                check(method, path)

    def test_the_document_is_valid(self):
        validate(DOCUMENT)

    def test_a_generator_of_clients_takes_every_operation(self):
        with tempfile.TemporaryDirectory() as directory:
            Path(directory, "api.json").write_text(json.dumps(DOCUMENT))
            Path(directory, "config.json").write_text('{"post_hooks": []}')
            options = ["--path=api.json", "--config=config.json", "--fail-on-warning"]
            command = [sys.executable, "-m", "openapi_python_client", "generate", *options]
            subprocess.run(command, cwd=directory, check=True)
            modules = list(Path(directory).glob("*/*/api/default/[!_]*.py"))
        self.assertEqual(len(modules), len(OPERATIONS))

    def test_refused_definitions_get_documented_responses(self):
        binding = {"source": "amq.direct", "destination": "absent", "destination_type": "queue"}
        body = {"bindings": [{"vhost": "/", "routing_key": "", "arguments": {}, **binding}]}
        for method, path in OPERATIONS:
            if method == "post" and "/definitions" in path:
                with self.subTest(path):
                    response = call(method, fill(path, lambda *_: "/"), body)
                    self.assertEqual(response.status_code, 400, response.text)
                    self.assert_documented(method, path, response)

    def test_reads_match_their_schemas(self):
        def check(method, path):
            if method == "get":
                response = call(method, self.existing(path))
                is_expected = response.ok
                if path == UPGRADE or path.endswith("/reports"):
                    is_expected = response.status_code == 426
                elif path.endswith(NEED_A_LEASE):
                    is_expected = response.json()["error"]["code"] == "lease_lost"
                self.assertTrue(is_expected, response.text)
                self.assert_documented(method, path, response)

        self.each(check)

    def test_missing_objects_and_empty_bodies_get_documented_responses(self):
        def check(method, path):
            response = call(method, fill(path, lambda *_: f"missing {method}"), {})
            if response.status_code == 503 and "/health/checks/" in path:
                return self.assert_documented(method, path, response)
            self.assertLess(response.status_code, 500, response.text)
            self.assertNotEqual(response.status_code, 405)
            self.assertNotIn(b"no endpoint", response.content)
            self.assert_documented(method, path, response)

        self.each(check)

    def test_every_operation_needs_credentials(self):
        def check(method, path):
            if path not in OPEN:
                response = call(method, self.existing(path), {}, auth=None)
                self.assertEqual(response.status_code, 401)
                self.assert_documented(method, path, response)

        self.each(check)
