"""AMQPStorm's management client."""

import unittest

from amqpstorm import AMQPConnectionError
from amqpstorm.management import ApiError, ManagementApi

from broker import PASSWORD, URL, USER, connect, eventually


class Management(unittest.TestCase):
    def setUp(self):
        self.api = ManagementApi(URL, USER, PASSWORD, timeout=60)
        self.name = self._testMethodName

    def assert_status(self, status, call, *arguments, **options):
        with self.assertRaises(ApiError) as raised:
            call(*arguments, **options)
        self.assertEqual(raised.exception.error_code, status)

    def test_broker(self):
        api = self.api
        self.assertEqual(api.aliveness_test("/"), {"status": "ok"})
        self.assertEqual(api.whoami()["name"], USER)
        overview = api.overview()
        self.assertEqual(api.cluster_name()["name"], overview["cluster_name"])
        self.assertEqual(api.node(api.nodes()[0]["name"])["name"], overview["node"])
        self.assertEqual(api.healthchecks.get()["status"], "ok")
        self.assertEqual(api.healthchecks.get(overview["contexts"][0]["node"])["status"], "ok")
        self.assert_status(401, ManagementApi(URL, USER, "wrong", timeout=60).overview)

    def test_queues(self):
        queue, name = self.api.queue, self.name
        self.assert_status(404, queue.declare, name, passive=True)
        for number in range(3):
            queue.declare(f"{name}-{number}", durable=True)
        found = queue.list(name=f"^{name.upper()}-[01]", use_regex=True, page_size=1)
        self.assertEqual([it["name"] for it in found], [f"{name}-0", f"{name}-1"])
        self.assertTrue(queue.get(f"{name}-0")["durable"])
        queue.delete(f"{name}-0")
        self.assert_status(404, queue.get, f"{name}-0")

    def test_exchanges_and_bindings(self):
        exchange, queue, name = self.api.exchange, self.api.queue, self.name
        exchange.declare(name, "fanout")
        queue.declare(name)
        exchange.bind(name, "amq.topic", "a/b")
        queue.bind(name, name, "key")
        self.assertEqual(exchange.get(name)["type"], "fanout")
        self.assertIn(name, [it["name"] for it in exchange.list()])
        self.assertEqual([it["destination"] for it in exchange.bindings(name)], [name])
        self.assertEqual({it["source"] for it in queue.bindings(name)}, {"", name})
        self.assertEqual(self.api.basic.publish("x", "a/b", "amq.topic"), {"routed": True})
        queue.unbind(name, name, "key")
        self.assertEqual(exchange.bindings(name), [])
        exchange.delete(name)
        self.assert_status(404, exchange.get, name)

    def test_messages(self):
        basic, queue, name = self.api.basic, self.api.queue, self.name
        queue.declare(name)
        for body in ["één", "two", "three"]:
            basic.publish(body, name, properties={"message_id": body})
        [message] = basic.get(name, requeue=True)
        self.assertEqual((message.body, message.message_id), ("één", "één"))
        self.assertEqual([it.body for it in basic.get(name, count=2)], ["één", "two"])
        stats = queue.get(name)
        self.assertEqual((stats["messages"], stats["message_stats"]["publish"]), (1, 3))
        queue.purge(name)
        self.assertEqual(queue.get(name)["messages"], 0)

    def test_connections(self):
        connection = connect(client_properties={"connection_name": self.name})
        channel = connection.channel()

        def listed():
            everything = self.api.connection.list()
            named = [it for it in everything if self.name in it["client_properties"].values()]
            return named[0] if named else None

        name = eventually(listed)["name"]
        self.assertEqual(self.api.connection.get(name)["user"], USER)
        self.assertEqual(self.api.channel.get(f"{name} (1)")["number"], channel.channel_id)
        self.assertIn(f"{name} (1)", [it["name"] for it in self.api.channel.list()])
        self.api.connection.close(name, reason="maintenance")
        eventually(lambda: connection.is_closed)
        self.assertRaisesRegex(AMQPConnectionError, "maintenance", connection.check_for_errors)
        eventually(lambda: not listed())

    def test_users_and_virtual_hosts(self):
        user, vhost, name = self.api.user, self.api.virtual_host, self.name
        vhost.create(name)
        user.create(name, "pw", tags="management")
        self.assertIn(name, [it["name"] for it in user.list()])
        self.assertIn("password_hash", user.get(name))
        user.set_permission(name, name, configure_regex="^mine")
        self.assertEqual(user.get_permission(name, name)["configure"], "^mine")
        self.assertEqual({it["user"] for it in vhost.get_permissions(name)}, {USER, name})
        own = ManagementApi(URL, name, "pw", timeout=60)
        self.assertEqual([it["name"] for it in own.virtual_host.list()], [name])
        user.delete_permission(name, name)
        self.assertEqual(user.get_permissions(name), [])
        user.delete([name])
        vhost.delete(name)
        self.assert_status(404, user.get, name)
        self.assert_status(404, vhost.get, name)
