"""Named jobs: the types of arguments that travel between all languages."""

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


def test_every_type_reaches_a_handler_in_every_language(jobs, open_jobs, request, broker, name):
    selected = [it for it in request.config.getoption("sdk") or COMMANDS if it not in WEBSOCKET_ONLY]
    for sdk in selected:
        job = f"to-{sdk}"
        receiver = open_jobs(url_of(broker), sdk=sdk)
        for it in (jobs, receiver):
            it.define(job, f"{name}-{sdk}", typed=True, attempts=1)
        worker = receiver.start(job)
        for args in (USUAL, EMPTY, EXTREME, PRECISE):
            jobs.send(job, args=args)
            assert {"optional": None} | worker.run()["args"] == args, sdk
