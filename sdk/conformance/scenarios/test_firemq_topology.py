"""FireMQ: exchanges, queues and bindings."""

from suite.checks import has, until


def test_declarations_reach_the_broker(fire, broker, name):
    fire.call("declare_exchange", name=name, type="fanout").ok()
    has(broker.api(f"exchanges/%2F/{name}"), type="fanout", durable=True, auto_delete=False, internal=False)
    fire.declare(name, args={"x-max-length": {"int": "9"}})
    queue = broker.api(f"queues/%2F/{name}")
    has(queue, durable=True, exclusive=False, auto_delete=False)
    has(queue["arguments"], **{"x-max-length": 9})

    other = f"{name}-other"
    flags = {"durable": False, "auto_delete": True}
    arguments = {"alternate-exchange": name}
    fire.call("declare_exchange", name=other, type="topic", internal=True, args=arguments, **flags).ok()
    has(broker.api(f"exchanges/%2F/{other}"), type="topic", internal=True, arguments=arguments, **flags)
    fire.declare(other, **flags)
    has(broker.api(f"queues/%2F/{other}"), **flags)


def test_passive_checks_create_nothing(fire, broker, name):
    fire.call("check_queue", name=name).error("server", 404)
    fire.call("check_exchange", name=name).error("server", 404)
    assert not broker.exists("queues", name)
    assert not broker.exists("exchanges", name)
    fire.call("check_exchange", name="amq.topic").ok()
    fire.fill(fire.declare(name), [b"1", b"2", b"3"])
    fire.subscribe(name, prefetch=1).next()
    has(fire.call("check_queue", name=name).ok(), name=name, messages=2, consumers=1)


def test_topic_wildcards(fire, broker, name):
    fire.call("declare_exchange", name=name, type="topic").ok()
    expected = {"a.*": ["a.b"], "a.#": ["a", "a.b", "a.b.c"], "#.c": ["a.b.c", "c"]}
    for index, pattern in enumerate(expected):
        fire.call("bind", exchange=name, queue=fire.declare(f"{name}-{index}"), key=pattern).ok()
    for key in ("a", "a.b", "a.b.c", "b", "c"):
        fire.publish(key, exchange=name).ok()
    for index, keys in enumerate(expected.values()):
        broker.wait_for(f"{name}-{index}", depth=len(keys))
        assert [fire.get(f"{name}-{index}")["key"] for _ in keys] == keys


def test_exchange_to_exchange(fire, broker, name):
    inner = f"{name}-inner"
    fire.call("declare_exchange", name=name, type="direct").ok()
    fire.call("declare_exchange", name=inner, type="fanout").ok()
    fire.call("bind", exchange=name, to_exchange=inner, key="k").ok()
    fire.call("bind", exchange=inner, queue=fire.declare(name), key="").ok()
    fire.publish("k", b"through", name).ok()
    has(fire.get(name), body=b"through", exchange=name, key="k")
    fire.call("unbind", exchange=name, to_exchange=inner, key="k").ok()
    fire.publish("k", exchange=name, mandatory=True).error("unroutable")


def test_binding_arguments_and_unbinding(fire, broker, name):
    fire.call("declare_exchange", name=name, type="headers").ok()
    binding = {"exchange": name, "queue": fire.declare(name), "key": "", "args": {"x-match": "all", "a": "1"}}
    fire.call("bind", **binding).ok()
    fire.publish("", exchange=name, headers={"a": "1"}, mandatory=True).ok()
    fire.publish("", exchange=name, headers={"a": "2"}, mandatory=True).error("unroutable")
    fire.call("unbind", **binding).ok()
    fire.publish("", exchange=name, headers={"a": "1"}, mandatory=True).error("unroutable")
    broker.wait_for(name, depth=1)


def test_refusals_keep_the_connection(fire, name):
    fire.declare(name)
    fire.call("declare_queue", name=name, durable=False).error("server", 406, retryable=False)
    fire.call("bind", exchange=name, queue=name, key="k").error("server", 404, outcome_unknown=False)
    fire.publish("k", exchange=name).error("nacked", 404)
    fire.start_subscribe(f"{name}-missing")[1].error("server", 404)
    fire.publish(name).ok()
    assert fire.states() == []


def test_purge_and_delete_report_counts(fire, broker, name):
    fire.fill(fire.declare(name), [b"x"] * 3)
    has(fire.call("purge_queue", name=name).ok(), messages=3)
    fire.fill(name, [b"x"] * 2)
    fire.call("delete_queue", name=name, if_unused=True, if_empty=True).error("server", 406)
    has(fire.call("delete_queue", name=name).ok(), messages=2)
    assert not broker.exists("queues", name)


def test_delete_exchange(fire, broker, name):
    fire.call("declare_exchange", name=name, type="direct").ok()
    fire.call("bind", exchange=name, queue=fire.declare(name), key="k").ok()
    fire.call("delete_exchange", name=name, if_unused=True).error("server", 406)
    fire.call("delete_exchange", name=name).ok()
    assert not broker.exists("exchanges", name)


def test_exclusive_queue_is_private_and_ends_with_its_connection(connect, fire, broker):
    queue = fire.declare("", durable=False, exclusive=True)
    assert queue.startswith("amq.gen-")
    connect.fire(broker).call("get", queue=queue).error("server", 405)
    assert broker.exists("queues", queue)
    fire.close().ok()
    until(lambda: not broker.exists("queues", queue), "the queue is deleted")
