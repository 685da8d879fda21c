"""Sends one job, and prints the SDK's modules that were imported, although nothing called them."""

import asyncio
import inspect
import sys

called = set()


def on_call(code, _offset):
    frame = caller = sys._getframe(1)
    while caller := caller.f_back:
        if caller.f_code.co_name == "<module>" and caller.f_globals["__name__"].startswith("tanda"):
            return
    if code.co_flags & inspect.CO_OPTIMIZED:
        called.add(frame.f_globals["__name__"])


sys.monitoring.use_tool_id(sys.monitoring.PROFILER_ID, "test")
sys.monitoring.register_callback(
    sys.monitoring.PROFILER_ID, sys.monitoring.events.PY_START, on_call
)
sys.monitoring.set_events(sys.monitoring.PROFILER_ID, sys.monitoring.events.PY_START)

import tanda

kind, url = sys.argv[1:]
jobs = getattr(tanda, kind)(url)


@jobs.declare("resize")
def resize(job: tanda.Job, width: int) -> None: ...


if inspect.isawaitable(sent := resize.options(tenant="acme").send(1)):
    asyncio.new_event_loop().run_until_complete(sent)
sys.monitoring.set_events(sys.monitoring.PROFILER_ID, 0)
for name, module in list(sys.modules.items()):
    if name.startswith("tanda.") and name not in called and not hasattr(module, "__path__"):
        print(name.removeprefix("tanda."))
