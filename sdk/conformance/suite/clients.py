"""The handles of a driver: clients, subscriptions and workers."""

import itertools
import time
from typing import Any

from .broker import API_KEY, Broker
from .certificates import Certificates
from .checks import QUIET_S, TIMEOUT_S, Json, until
from .driver import WEBSOCKET_ONLY, Driver, Reply
from .proxy import Proxy

FIRE_LISTENERS = {"tcp": "firemq", "tls": "firemq-tls", "ws": "http", "wss": "http-tls"}
FILA_LISTENERS = {"tcp": "fila", "tls": "fila-tls"}
SCHEMES = {"tcp": "fire", "tls": "fires", "ws": "ws", "wss": "wss"}
# Short delays keep scenarios quick; the long wait keeps them stable on a loaded machine.
RECONNECT = {"initial_ms": 20, "max_ms": 100, "wait_ms": int(TIMEOUT_S * 1000)}


class Subscription:
    def __init__(self, driver: Driver, name: str) -> None:
        self._driver = driver
        self._name = name
        self._next: Reply | None = None

    def pull(self) -> Reply:
        """Starts a `next`, or takes over the one that `assert_quiet` left waiting."""
        reply, self._next = self._next or self._driver.call("next", sub=self._name), None
        return reply

    def next(self) -> Json:
        delivery = self.pull().ok()
        assert not delivery.get("end"), "the subscription ended"
        return delivery

    def take(self, count: int) -> list[Json]:
        return [self.next() for _ in range(count)]

    def assert_quiet(self) -> None:
        self._next = self.pull()
        self._next.assert_pending()

    def cancel(self) -> None:
        self._driver.call("cancel", sub=self._name).ok()


class Client:
    protocol: str

    def __init__(self, driver: Driver, **options: Any) -> None:
        self.driver = driver
        self.name = driver.handle("client")
        self.connecting = self.call("connect", **options)

    def call(self, op: str, **arguments: Any) -> Reply:
        return self.driver.call(f"{self.protocol}.{op}", client=self.name, **arguments)

    def subscribe(self, queue: str, **options: Any) -> Subscription:
        subscription, reply = self.start_subscribe(queue, **options)
        reply.ok()
        return subscription

    def start_subscribe(self, queue: str, **options: Any) -> tuple[Subscription, Reply]:
        name = self.driver.handle("sub")
        return Subscription(self.driver, name), self.call("subscribe", sub=name, queue=queue, **options)

    def settle(self, op: str, delivery: Json, **arguments: Any) -> Reply:
        return self.driver.call(f"{self.protocol}.{op}", delivery=delivery["delivery"], **arguments)

    def ack(self, *deliveries: Json) -> None:
        for reply in [self.settle("ack", delivery) for delivery in deliveries]:
            reply.ok()

    def close(self) -> Reply:
        return self.driver.call("close", client=self.name)

    def states(self) -> list[str]:
        """The changes of state since the first connection."""
        reported = [event["state"] for event in self.driver.select("state", client=self.name)]
        return [state for state, _ in itertools.groupby(["connected", *reported])][1:]

    def wait_for_states(self, *expected: str) -> None:
        until(lambda: len(self.states()) >= len(expected), f"the client reports {expected}")
        assert self.states() == list(expected), self.states()


class Fire(Client):
    protocol = "fire"

    def declare(self, queue: str, **options: Any) -> str:
        name: str = self.call("declare_queue", name=queue, **options).ok()["name"]
        return name

    def publish(self, key: str, body: bytes = b"x", exchange: str = "", **fields: Any) -> Reply:
        return self.call("publish", message={"exchange": exchange, "key": key, "body": body, **fields})

    def fill(self, queue: str, bodies: list[bytes]) -> None:
        messages = [{"exchange": "", "key": queue, "body": body} for body in bodies]
        results = self.call("publish_many", messages=messages).ok()["results"]
        assert [result.get("error") for result in results] == [None] * len(bodies), results

    def get(self, queue: str) -> Json:
        """Waits for a message."""

        def attempt() -> Json | None:
            delivery = self.call("get", queue=queue).ok()
            return None if delivery.get("empty") else delivery

        return until(attempt, f"{queue} has a message")


class Fila(Client):
    protocol = "fila"

    def admin(self, op: str, **arguments: Any) -> Reply:
        return self.driver.call(f"admin.{op}", client=self.name, **arguments)

    def create(self, queue: str, **settings: Any) -> str:
        self.admin("create_queue", name=queue, **settings).ok()
        return queue

    def send(self, queue: str, payload: bytes = b"x", **fields: Any) -> Reply:
        return self.call("send", message={"queue": queue, "payload": payload, **fields})

    def fill(self, queue: str, payloads: list[bytes], **fields: Any) -> list[str]:
        messages = [{"queue": queue, "payload": payload, **fields} for payload in payloads]
        results = self.call("send_batch", messages=messages).ok()["results"]
        assert [result.get("error") for result in results] == [None] * len(payloads), results
        return [result["ok"]["id"] for result in results]

    def spans(self, kind: str, count: int) -> list[Json]:
        """Waits until `count` spans of this kind have ended."""

        def ended() -> list[Json]:
            found = self.driver.call("trace.spans", client=self.name).ok().get("spans") or []
            return [it for it in found if it["kind"] == kind]

        until(lambda: len(ended()) == count, f"{count} {kind} spans have ended")
        return ended()


class Worker:
    def __init__(self, client: Fila, queue: str, **options: Any) -> None:
        self._driver = client.driver
        self._name = client.driver.handle("worker")
        self._taken = 0
        self.stopping: Reply | None = None
        self._driver.call("worker.start", client=client.name, worker=self._name, queue=queue, **options).ok()

    def next(self) -> Json:
        """Waits until the next handler starts."""
        job = until(lambda: self._jobs()[self._taken :], "a handler starts")[0]
        self._taken += 1
        return job

    def started(self) -> list[Json]:
        """Takes the jobs whose handlers have started meanwhile."""
        jobs = self._jobs()[self._taken :]
        self._taken += len(jobs)
        return jobs

    def assert_quiet(self) -> None:
        time.sleep(QUIET_S)
        assert self._jobs()[self._taken :] == [], "another handler started"

    def finish(self, job: Json, **outcome: Any) -> None:
        self.start_finish(job, **outcome).ok()

    def start_finish(self, job: Json, **outcome: Any) -> Reply:
        return self._driver.call("worker.finish", job=job["job"], **outcome)

    def is_cancelled(self, job: Json) -> bool:
        return bool(self._driver.select("cancelled", job=job["job"]))

    def cancel_cause(self, job: Json) -> object:
        """Waits until the SDK cancels the handler."""
        events = until(lambda: self._driver.select("cancelled", job=job["job"]), "the handler is cancelled")
        return events[0].get("cause")

    def stop(self, timeout_ms: int = int(TIMEOUT_S * 1000)) -> Reply:
        self.stopping = self._driver.call("worker.stop", worker=self._name, timeout_ms=timeout_ms)
        return self.stopping

    def _jobs(self) -> list[Json]:
        return self._driver.select("job", worker=self._name)


class Management:
    def __init__(self, driver: Driver, **options: Any) -> None:
        self._driver = driver
        self._name = driver.handle("manager")
        self.opening = driver.call("manage.open", manager=self._name, **options)

    def __call__(self, op: str, queue: str | None = None, **arguments: Any) -> Reply:
        self.opening.ok()
        return self._driver.call(f"manage.{op}", manager=self._name, queue=queue, **arguments)


class Connector:
    """Opens the clients and proxies of one scenario on one transport, and closes them afterwards."""

    def __init__(self, driver: Driver, transport: str, certificates: Certificates) -> None:
        self.driver = driver
        self.transport = transport
        self._options: Json = {"reconnect": RECONNECT}
        if transport in ("tls", "wss") and driver.sdk not in WEBSOCKET_ONLY:
            self._options["tls"] = {"ca": certificates.ca}
        self._clients: list[Client] = []
        self._workers: list[Worker] = []
        self._proxies: list[Proxy] = []

    def start_fire(
        self, *servers: Broker | int, login: str = "guest:guest", vhost: str = "", **options: Any
    ) -> Fire:
        ports = [it.ports[FIRE_LISTENERS[self.transport]] if isinstance(it, Broker) else it for it in servers]
        hosts = ",".join(f"127.0.0.1:{port}" for port in ports)
        path = f"/{vhost}"
        if self.transport.startswith("ws"):
            path = f"/fire?vhost={vhost}" if vhost else "/fire"
        url = f"{SCHEMES[self.transport]}://{login}@{hosts}{path}"
        return self._start(Fire, {"url": url} | options)

    def start_fila(self, *servers: Broker | int, **options: Any) -> Fila:
        addresses = [self.fila_address(server) for server in servers]
        return self._start(Fila, {"addresses": addresses, "api_key": API_KEY} | options)

    def fire(self, *servers: Broker | int, **options: Any) -> Fire:
        client = self.start_fire(*servers, **options)
        client.connecting.ok()
        return client

    def fila(self, *servers: Broker | int, **options: Any) -> Fila:
        client = self.start_fila(*servers, **options)
        client.connecting.ok()
        return client

    def fila_address(self, server: Broker | int) -> str:
        port = server.ports[FILA_LISTENERS[self.transport]] if isinstance(server, Broker) else server
        return f"127.0.0.1:{port}"

    def worker(self, client: Fila, queue: str, concurrency: int, **options: Any) -> Worker:
        self._workers.append(Worker(client, queue, concurrency=concurrency, **options))
        return self._workers[-1]

    def management(self, server: Broker | str, **options: Any) -> Management:
        if isinstance(server, Broker):
            tls = options.setdefault("tls", self._options.get("tls"))
            scheme, listener = ("https", "http-tls") if tls else ("http", "http")
            server = f"{scheme}://127.0.0.1:{server.ports[listener]}"
        return Management(self.driver, url=server, **({"api_key": API_KEY} | options))

    def proxy(self, broker: Broker, listeners: dict[str, str]) -> Proxy:
        self._proxies.append(Proxy(lambda: broker.ports[listeners[self.transport]]))
        return self._proxies[-1]

    def close(self) -> None:
        try:
            for worker in self._workers:
                (worker.stopping or worker.stop(timeout_ms=1)).outcome()
            connected = [client for client in self._clients if not client.connecting.outcome().get("error")]
            for reply in [client.close() for client in connected]:
                reply.outcome()
        finally:
            for proxy in self._proxies:
                proxy.close()
            self.driver.events.clear()
            self.driver.log.clear()

    def _start[C: Client](self, kind: type[C], options: Json) -> C:
        client = kind(self.driver, **(self._options | options))
        self._clients.append(client)
        return client
