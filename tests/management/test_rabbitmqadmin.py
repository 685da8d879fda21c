"""Every command of rabbitmqadmin 1."""

import json
import os
import subprocess
import sys
import tempfile
import unittest

from broker import HOST, HTTP_PORT, PASSWORD, USER, connect, eventually

PROGRAM = [sys.executable, os.path.join(os.environ["TOOLS"], "rabbitmqadmin")]
LOGIN = ["-H", HOST, "-P", HTTP_PORT, "-u", USER, "-p", PASSWORD]


class Commands(unittest.TestCase):
    def setUp(self):
        self.vhost = self._testMethodName
        self.ok("declare", "vhost", f"name={self.vhost}")

    def call(self, *arguments):
        command = [*PROGRAM, *LOGIN, "-V", self.vhost, *arguments]
        return subprocess.run(command, capture_output=True, text=True, check=False)

    def ok(self, *arguments):
        ran = self.call(*arguments)
        self.assertEqual(ran.returncode, 0, f"{arguments}: {ran.stdout}{ran.stderr}")
        return ran.stdout

    def fails(self, *arguments):
        ran = self.call(*arguments)
        self.assertNotEqual(ran.returncode, 0, arguments)
        self.assertNotIn("Traceback", ran.stderr)
        return ran.stderr

    def json(self, *arguments):
        return json.loads(self.ok("-f", "raw_json", *arguments))

    def names(self, kind):
        return [item["name"] for item in self.json("list", kind)]

    def test_topology_and_messages(self):
        self.ok("declare", "exchange", "name=events", "type=topic")
        self.ok("declare", "queue", "name=work", 'arguments={"x-max-length":5}')
        self.ok("declare", "queue", "name=safe", "queue_type=quorum")
        self.ok("declare", "binding", "source=events", "destination=work", "routing_key=a.*")
        self.assertIn("events", self.names("exchanges"))
        types = {queue["name"]: queue["type"] for queue in self.json("list", "queues")}
        self.assertEqual(types, {"safe": "quorum", "work": "classic"})

        publish = ["publish", "exchange=events", 'properties={"headers":{"n":1}}']
        self.assertIn("Message published", self.ok(*publish, "routing_key=a.b", "payload=one"))
        self.assertIn("NOT routed", self.ok(*publish, "routing_key=b", "payload=lost"))
        self.ok("publish", "routing_key=work", "payload=two")
        got = self.json("get", "queue=work", "count=5")
        self.assertEqual([message["payload"] for message in got], ["one", "two"])
        self.assertEqual(got[0]["properties"]["headers"], {"n": 1})
        [taken] = self.json("get", "queue=work", "ackmode=ack_requeue_false")
        self.assertEqual((taken["payload"], taken["redelivered"]), ("one", True))
        self.assertIn("| work | 1 ", self.ok("list", "queues", "name", "messages"))
        self.ok("purge", "queue", "name=work")
        self.assertEqual(self.json("get", "queue=work"), [])

        [binding] = [it for it in self.json("list", "bindings") if it["source"] == "events"]
        ends = ["source=events", "destination_type=queue", "destination=work"]
        self.ok("delete", "binding", *ends, f"properties_key={binding['properties_key']}")
        self.assertEqual({it["source"] for it in self.json("list", "bindings")}, {""})
        self.ok("delete", "exchange", "name=events")
        self.ok("delete", "queue", "name=work")
        self.assertNotIn("events", self.names("exchanges"))
        self.assertEqual(self.names("queues"), ["safe"])

    def test_errors_have_a_reason(self):
        self.ok("declare", "queue", "name=work")
        self.assertIn("durable", self.fails("declare", "queue", "name=work", "durable=false"))
        self.assertIn("nope", self.fails("declare", "exchange", "name=x", "type=nope"))
        self.assertIn("Not found", self.fails("delete", "exchange", "name=missing"))

    def test_users_and_permissions(self):
        self.ok("declare", "user", "name=anna", "password=pw", "tags=monitoring")
        owner = [f"vhost={self.vhost}", "user=anna"]
        self.ok("declare", "permission", *owner, r"configure=^(?!amq\.).*", "write=.*", "read=.*")
        self.assertIn("anna", self.ok("list", "users"))
        self.assertIn("anna", self.ok("list", "permissions"))
        self.ok("delete", "permission", *owner)
        self.assertNotIn("anna", self.ok("list", "permissions"))
        self.ok("delete", "user", "name=anna")
        self.assertNotIn("anna", self.names("users"))
        self.ok("delete", "vhost", f"name={self.vhost}")
        self.assertNotIn(self.vhost, self.names("vhosts"))

    def test_policies_and_definitions(self):
        self.ok("declare", "queue", "name=work")
        rule = ["pattern=^work$", "apply-to=queues"]
        self.ok("declare", "policy", "name=p", *rule, 'definition={"max-length":9}')
        self.ok("declare", "operator_policy", "name=cap", *rule, 'definition={"max-length":2}')
        with tempfile.NamedTemporaryFile() as file:
            self.ok("export", file.name)
            self.ok("delete", "policy", "name=p")
            self.ok("delete", "queue", "name=work")
            self.assertEqual(self.names("policies"), [])
            self.ok("import", file.name)
        self.assertEqual(
            (self.names("policies"), self.names("operator_policies")), (["p"], ["cap"])
        )
        [queue] = self.json("list", "queues")
        self.assertEqual(queue["effective_policy_definition"], {"max-length": 2})
        self.ok("delete", "operator_policy", "name=cap")
        self.assertEqual(self.names("operator_policies"), [])

    def test_parameters_and_limits(self):
        self.assertEqual(self.json("list", "parameters"), [])
        shovel = ["component=shovel", "name=s"]
        self.assertIn("shovel", self.fails("declare", "parameter", *shovel, "value={}"))
        self.assertIn("Not found", self.fails("delete", "parameter", *shovel))
        self.assertEqual(self.json("list", "vhost_limits"), [])
        limit = [f"vhost={self.vhost}", "name=max-queues"]
        self.ok("declare", "vhost_limit", *limit, "value=1")
        expected = [{"vhost": self.vhost, "value": {"max-queues": 1}}]
        self.assertEqual(self.json("list", "vhost_limits"), expected)
        self.assertEqual(self.names("parameters"), ["limits"])
        self.ok("declare", "queue", "name=first")
        self.assertIn("(1) is reached", self.fails("declare", "queue", "name=second"))
        self.ok("delete", "vhost_limit", *limit)
        self.ok("declare", "queue", "name=second")
        self.assertEqual(self.json("list", "vhost_limits"), [])

    def test_connections(self):
        connection = connect(virtual_host=self.vhost)
        channel = connection.channel()
        channel.queue.declare("work")
        channel.basic.consume(print, "work", consumer_tag="worker-1")
        [listed] = [it for it in self.json("list", "connections") if it["vhost"] == self.vhost]
        self.assertIn(f"{listed['name']} (1)", self.names("channels"))
        [consumer] = self.json("list", "consumers")
        self.assertEqual(consumer["consumer_tag"], "worker-1")
        self.ok("close", "connection", f"name={listed['name']}")
        eventually(lambda: connection.is_closed)

    def test_node(self):
        self.assertEqual(len(self.names("nodes")), 1)
        self.assertIn("rabbitmq_version", self.ok("show", "overview"))
