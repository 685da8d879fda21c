"""With `If-None-Match: *` a request only creates, and with `If-Match: *` it only changes."""

from concurrent.futures import ThreadPoolExecutor

import pytest
import requests

CREATE, CHANGE = {"If-None-Match": "*"}, {"If-Match": "*"}
POLICY = {"pattern": "^never$", "definition": {"max-length": 1}}
# The path of each kind of object, and a body. The queue and the user `base` exist.
KINDS = {
    "queues/%2F/{name}": {"durable": True},
    "exchanges/%2F/{name}": {"type": "topic"},
    "users/{name}": {"password_hash": "", "tags": []},
    "vhosts/{name}": {},
    "permissions/%2F/base-{name}": {"configure": "", "write": "", "read": ""},
    "policies/%2F/{name}": POLICY,
    "operator-policies/%2F/{name}": POLICY,
    "tanda/queues/base-{name}/schedules/s": {"every_ms": 3_600_000, "message": {}},
}


@pytest.fixture
def call(broker, name):
    def call(method, path, body=None, headers=None):
        url = f"http://127.0.0.1:{broker.ports['http']}/api/{path.format(name=name)}"
        return requests.request(method, url, json=body, headers=headers, timeout=60)

    assert call("PUT", "queues/%2F/base-{name}", {"durable": True}).ok
    assert call("PUT", "users/base-{name}", {"password_hash": ""}).ok
    return call


def refusal(response):
    error = response.json()["error"]
    return response.status_code, error if isinstance(error, str) else error["code"]


@pytest.mark.parametrize("path", KINDS)
def test_a_request_needs_the_state_that_it_names(call, path):
    body = KINDS[path]
    assert refusal(call("PUT", path, body, CHANGE)) == (412, "no_longer_exists")
    assert call("GET", path).status_code == 404
    assert call("PUT", path, body, CREATE).status_code == 201
    assert refusal(call("PUT", path, body, CREATE)) == (412, "already_exists")
    assert call("PUT", path, body, CHANGE).status_code in (200, 204)
    assert call("DELETE", path).ok
    assert refusal(call("PUT", path, body, CHANGE)) == (412, "no_longer_exists")


@pytest.mark.parametrize("path", KINDS)
def test_one_of_several_creations_succeeds(call, path):
    with ThreadPoolExecutor(8) as pool:
        responses = pool.map(lambda _: call("PUT", path, KINDS[path], CREATE), range(8))
    assert sorted(it.status_code for it in responses) == [201] + [412] * 7


def test_a_binding_exists_if_its_key_and_arguments_are_equal(call):
    path = "bindings/%2F/e/amq.headers/q/base-{name}"
    assert call("POST", path, {"arguments": {"a": 1, "b": 2}}, CREATE).status_code == 201
    assert call("POST", path, {"arguments": {"a": 1}}, CREATE).status_code == 201
    response = call("POST", path, {"arguments": {"b": 2, "a": 1}}, CREATE)
    assert refusal(response) == (412, "already_exists")


@pytest.mark.parametrize(
    ("method", "path", "headers"),
    [
        ("PUT", "vhosts/{name}", {"If-Match": '"1"'}),
        ("PUT", "vhosts/{name}", CREATE | CHANGE),
        ("DELETE", "queues/%2F/base-{name}", CREATE),
    ],
)
def test_a_condition_is_never_ignored(call, method, path, headers):
    response = call(method, path, {}, headers)
    assert response.status_code == 400
    assert "Match" in response.text
    assert call("GET", "queues/%2F/base-{name}").ok


def test_a_new_user_has_no_colon_because_http_ends_the_name_there(call):
    response = call("PUT", "users/svc:{name}", {"password": "secret"})
    assert response.status_code == 400
    assert "colon" in response.text


def test_a_publish_reports_a_duplicate(broker, call, name):
    broker.tanda("queue", "create", name)
    properties = {"delivery_mode": 2, "headers": {"x-idempotency-key": "k"}}
    body = {"routing_key": name, "payload": "", "properties": properties}
    replies = [call("POST", "exchanges/%2F/amq.default/publish", body).json() for _ in range(2)]
    assert replies == [{"routed": True}, {"routed": True, "duplicate": True}]
