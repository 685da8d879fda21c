"""No HTTP request stops the broker, or takes much more memory than its size."""

import http.client
import json
import re
import resource
import select
import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import pytest

from checks import until
from client import TIMEOUT_S

pytestmark = pytest.mark.skipif(not Path("/proc/self/status").exists(), reason="needs Linux")

MIB = 1 << 20
PUBLISH = "/api/exchanges/%2F/amq.default/publish"
RESERVED = "$serde_json::private::RawValue"


def array(item, size):
    return "[" + ",".join([item] * (size // (len(item) + 1))) + "]"


def values(size):
    """Deep and wide JSON values of about this size."""
    yield "[" * (size // 2) + "]" * (size // 2)
    yield '{"a":' * (size // 6) + "0" + "}" * (size // 6)
    yield array("0", size)
    yield array('{"":0}', size)
    yield "{" + ",".join(f'"{it:07}":0' for it in range(size // 12)) + "}"
    # The JSON library reads the text under this key as JSON again.
    yield json.dumps({RESERVED: array('{"":0}', size * 7 // 9)})


class Memory:
    """The growth of a broker's peak memory. Far more than is allowed stops the broker."""

    def __init__(self, broker):
        self.pid = broker.process.pid
        cap = self.read("VmData") + 2048 * MIB
        resource.prlimit(self.pid, resource.RLIMIT_DATA, (cap, cap))
        # The hash of the first password has left a high peak.
        Path(f"/proc/{self.pid}/clear_refs").write_text("5")
        self.before = self.read("VmHWM")

    def read(self, name):
        status = Path(f"/proc/{self.pid}/status").read_text()
        return int(re.search(rf"{name}:\s+(\d+)", status)[1]) << 10

    def growth_mib(self):
        return (self.read("VmHWM") - self.before) // MIB


@pytest.fixture
def broker(start_broker):
    broker = start_broker("--memory-limit=256MiB")
    assert call(broker, "PUT", "/api/queues/%2F/q", "{}")[0] == 201
    return broker


def call(broker, method, path, body=None, **options):
    connection = http.client.HTTPConnection(
        "127.0.0.1", broker.ports["http"], timeout=TIMEOUT_S * 4
    )
    try:
        connection.request(method, path, body, {"Content-Type": "application/json"}, **options)
        response = connection.getresponse()
        return response.status, response.read().decode()
    finally:
        connection.close()


def message(payload="", headers="{}"):
    return f'{{"routing_key":"q","payload":"{payload}","properties":{{"headers":{headers}}}}}'


def routes_with_bodies(broker):
    names = {"vhost": "%2F", "user": "guest"}
    for path, methods in broker.api("GET", "openapi.json")["paths"].items():
        path = re.sub(r"{(\w+)}", lambda it: names.get(it[1], "q"), path)
        yield from ((it.upper(), path) for it in methods if "requestBody" in methods[it])


def test_every_route_refuses_deep_and_wide_bodies(broker):
    routes, memory = list(routes_with_bodies(broker)), Memory(broker)
    assert len(routes) > 40
    for value in values(MIB):
        body = f'{{"arguments":{value}}}'
        for method, path in routes:
            status, answer = call(broker, method, path, body)
            assert 400 <= status < 500 and len(answer) < 20_000, (method, path, answer[:300])
    assert memory.growth_mib() < 30


def test_an_error_does_not_repeat_a_long_name(broker):
    name = "\x7f" * MIB
    table, memory = {name: 1}, Memory(broker)
    for method, path, body in [
        ("PUT", "/api/queues/%2F/other", {"arguments": table}),
        ("POST", PUBLISH, {"routing_key": "q", "payload": "", "properties": table}),
        ("POST", "/api/definitions", {"queues": [{"name": name, "durable": 1}] * 4}),
        ("POST", "/api/definitions", table),
    ]:
        status, answer = call(broker, method, path, json.dumps(body, ensure_ascii=False))
        assert status == 400 and len(answer) < 100_000, (path, answer[:300])
    assert memory.growth_mib() < 50


def test_a_publish_with_wide_headers_is_refused_before_it_is_parsed(broker):
    memory = Memory(broker)
    for value in values(9 * MIB):
        assert call(broker, "POST", PUBLISH, message(headers=f'{{"a":{value}}}'))[0] == 400
    assert memory.growth_mib() < 50
    status, answer = call(broker, "POST", PUBLISH, message(headers=array("0", 100_000)))
    assert status == 400 and "16384 JSON values" in answer
    headers = f'{{"rows":{array('{"a":0}', 20_000)}}}'
    assert call(broker, "POST", PUBLISH, message(headers=headers)) == (200, '{"routed":true}')


@pytest.mark.parametrize("entry", ["0", "{}", '{"name":1}', '{"name":"a","durable":1,"b":{"":0}}'])
def test_invalid_definitions_take_little_memory(broker, entry):
    memory = Memory(broker)
    for name in ("queues", "policies", "users", "bindings", "topic_permissions", "unknown"):
        body = f'{{"{name}":{array(entry, 2 * MIB)}}}'
        assert call(broker, "POST", "/api/tanda/definitions/apply", body)[0] == 400, name
    assert memory.growth_mib() < 60


def test_concurrent_bodies_wait_for_memory(broker):
    memory = Memory(broker)
    body = message("x" * 8 * MIB).replace('"q"', '"nowhere"').encode()
    with ThreadPoolExecutor(40) as pool:
        answers = set(pool.map(lambda _: call(broker, "POST", PUBLISH, body), range(40)))
    assert answers == {(200, '{"routed":false}')}
    assert memory.growth_mib() < 150


def test_a_burst_of_large_bodies_beyond_the_listener_waits(broker):
    body = message("x" * 100_000).replace('"q"', '"nowhere"').encode()
    with ThreadPoolExecutor(600) as pool:
        answers = set(pool.map(lambda _: call(broker, "POST", PUBLISH, body), range(600)))
    assert answers == {(200, '{"routed":false}')}


def stall(stack, broker, sent_bytes):
    """Sends only the start of a publish."""
    address = ("127.0.0.1", broker.ports["http"])
    stalled = stack.enter_context(socket.create_connection(address, TIMEOUT_S))
    head = f"POST {PUBLISH} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {10 * MIB}\r\n\r\n"
    stalled.sendall(head.encode() + b" " * sent_bytes)
    return stalled


def test_stalled_uploads_hold_only_what_they_have_sent(broker):
    with ExitStack() as stack:
        stalled = [stall(stack, broker, 20_000) for _ in range(50)]
        assert call(broker, "POST", PUBLISH, message("x" * MIB))[0] == 200
        assert select.select(stalled, [], [], 0)[0] == []


def test_a_stalled_upload_loses_its_memory_to_another_request(broker):
    with ExitStack() as stack:
        stalled = stall(stack, broker, 9 * MIB)
        assert call(broker, "POST", PUBLISH, message())[0] == 200

        def has_answer():
            assert call(broker, "POST", PUBLISH, message("x" * 100_000))[0] == 200
            return select.select([stalled], [], [], 0)[0]

        until(has_answer, "the stalled upload gets an answer")
        assert stalled.recv(1000).startswith(b"HTTP/1.1 408")


@pytest.mark.parametrize("is_chunked", [False, True])
def test_the_limit_of_a_body_is_exact(broker, is_chunked):
    for size, expected in [(2 * MIB, 204), (2 * MIB + 1, 413)]:
        body = b"{}".ljust(size)
        status, answer = call(broker, "PUT", "/api/queues/%2F/q", [body] if is_chunked else body)
        assert status == expected
    assert "2097152 bytes" in answer


def test_a_list_of_objects_with_wide_arguments_takes_little_memory(broker):
    body = f'{{"type":"topic","arguments":{{"rows":{array('{"a":0}', 30_000)}}}}}'
    for name in range(30):
        for path in (f"queues/%2F/{name}", f"exchanges/%2F/{name}"):
            assert call(broker, "PUT", f"/api/{path}", body)[0] == 201
        assert call(broker, "POST", f"/api/bindings/%2F/e/{name}/q/{name}", body)[0] == 201
    memory = Memory(broker)
    for path in ("queues", "exchanges", "bindings"):
        for query in ("", "?columns=arguments"):
            status, answer = call(broker, "GET", f"/api/{path}{query}")
            assert status == 200 and len(answer) > 30 * 30_000
    assert memory.growth_mib() < 40
