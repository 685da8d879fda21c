"""Named jobs: the types of arguments that travel between all languages."""

import json
import math
import random
import struct

import pytest

from suite.checks import until
from suite.driver import COMMANDS, WEBSOCKET_ONLY
from suite.jobs import url_of

USUAL = {
    "text": 'é "\n\U0001f980',
    "integer": 2**53 - 1,
    "real": 0.1 + 0.2,
    "flag": True,
    "optional": "here",
    "items": [1, -2, 3],
    "table": {"a": "1", "é": ""},
    "record": {"name": "x"},
    "choice": "green",
    "time": 1_800_000_000_123,
    "id": "0193a5c2-7b1e-7c3d-9f00-5a6b7c8d9e0f",
    "amount": "19.90",
}
EMPTY = USUAL | {"text": "", "integer": 0, "real": 2.0, "flag": False, "optional": None}
EMPTY |= {"items": [], "table": {}, "choice": "red", "time": 0, "amount": "0"}
EXTREME = USUAL | {"integer": 1 - 2**53, "real": 1.7976931348623157e308, "time": -86_400_000}
PRECISE = USUAL | {"real": 2.2250738585072011e-30}


def random_arguments(source):
    def text():
        ranges = [(0, 0x80), (0x80, 0xD800), (0xE000, 0x110000)]
        return "".join(chr(source.randrange(*source.choice(ranges))) for _ in range(source.randrange(9)))

    def integer():
        return source.choice([1, -1]) * source.getrandbits(source.randint(1, 53))

    [real] = struct.unpack("d", source.randbytes(8))
    # Go and TypeScript write a whole float below 1e21 as an integer.
    whole = float(source.getrandbits(source.randint(50, 72)))
    return USUAL | {
        "text": text(),
        "integer": integer(),
        "real": real if math.isfinite(real) and source.getrandbits(1) else whole,
        "optional": source.choice([None, text()]),
        "items": [integer() for _ in range(source.randrange(4))],
        "table": {text(): text() for _ in range(source.randrange(4))},
        "time": source.randrange(-(10**12), 10**13),
    }


def payload_of(**changes):
    return json.dumps(USUAL | {"time": "2027-01-15T09:00:00.123+01:00"} | changes).encode()


def start_typed_worker(jobs, broker, name, **options):
    jobs.define("typed", name, typed=True, attempts=1, **options)
    worker = jobs.start("typed")
    until(lambda: broker.exists("queues", name), "the worker creates the queue")
    return worker


def test_every_type_reaches_a_handler_in_every_language(jobs, open_jobs, request, broker, name):
    selected = [it for it in request.config.getoption("sdk") or COMMANDS if it not in WEBSOCKET_ONLY]
    for sdk in selected:
        job = f"to-{sdk}"
        receiver = open_jobs(url_of(broker), sdk=sdk)
        for it in (jobs, receiver):
            it.define(job, f"{name}-{sdk}", typed=True, attempts=1)
        worker = receiver.start(job)
        source = random.Random(sdk)
        for args in (USUAL, EMPTY, EXTREME, PRECISE, *(random_arguments(source) for _ in range(20))):
            jobs.send(job, args=args)
            got = worker.run()["args"]
            assert {"optional": None} | got | {"real": float(got["real"])} == args, sdk


@pytest.mark.also_fake
def test_every_type_returns_as_a_result(jobs, open_jobs, other_language, broker, name, is_fake):
    receiver = jobs if is_fake else open_jobs(url_of(broker), sdk=other_language)
    for it in {jobs, receiver}:
        it.define("echo", name, typed=True, returns=True)
    worker = receiver.start("echo")
    for args in USUAL, EMPTY, EXTREME, PRECISE:
        handle = jobs.track("echo", args=args)
        worker.run()
        got = jobs.result(handle, name="echo").ok()["result"]
        assert {"optional": None} | got | {"real": float(got["real"])} == args


def test_a_large_integer_arrives_equal_or_its_job_does_not_run(jobs, fila, broker, name):
    worker = start_typed_worker(jobs, broker, name)
    source = random.Random(0)
    large = [2**53 + 1, 2**60, 2**63 - 1, -(2**63), 2**64 + 1, *(source.getrandbits(63) for _ in range(10))]
    for index, integer in enumerate([*large, 7]):
        payload = payload_of(text=str(index), integer=integer)
        fila.send(queue=name, payload=payload, headers={"tanda-job": "typed"}).ok()
    while (args := worker.run()["args"])["integer"] != 7:
        assert args["integer"] == large[int(args["text"])]
    assert args["time"] == USUAL["time"]
    broker.wait_for(f"{name}.dlq", depth=len(large) + 1 - len(worker.runs()))


def test_an_unknown_field_of_a_record_postpones_the_job(jobs, fila, broker, name):
    worker = start_typed_worker(jobs, broker, name, former_arguments=["record.gone"])
    for field in "zip", "gone":
        payload = payload_of(text=field, record={"name": "x", field: 1})
        fila.send(queue=name, payload=payload, headers={"tanda-job": "typed"}).ok()
    args = worker.run()["args"]
    assert (args["text"], args["record"]) == ("gone", {"name": "x"})
    jobs.driver.logged("record.zip")
