"""The conformance driver: `python -m driver blocking|asyncio`. See sdk/conformance/README.md."""

import asyncio
import json
import sys
import threading
import traceback

from .context import Context, emit, error_json

# `make bench-operations` times the start of a process that only sends a job.
lazy from . import admin_ops, fila_ops, fire_ops, jobs_ops, manage_ops, token_ops, trace_ops


async def dispatch(context, op, command):
    family, _, name = op.partition(".")
    if op == "token.set":
        return token_ops.results.update({command.pop("source"): command})
    if "token" in command:
        command["token"] = token_ops.callback(command["token"], blocking=context.blocking)
    if family == "manage":
        return await manage_ops.run(context, name, **command)
    if family == "jobs":
        return await jobs_ops.run(context, name, **command)
    if op == "trace.spans":
        return trace_ops.spans(**command)
    if op == "close":
        return await context.call(context.handles[command["client"]].close)
    if op == "cancel":
        return await context.call(context.handles[command["sub"]][0].cancel)
    if op == "next":
        subscription, to_json = context.handles[command["sub"]]
        delivery = await context.call(subscription.receive)
        if delivery is None:
            return {"end": True}
        return {"delivery": context.number(delivery), **to_json(delivery)}
    if not name:
        raise NotImplementedError(op)
    modules = {"admin": admin_ops, "fila": fila_ops, "fire": fire_ops, "worker": fila_ops}
    run = getattr(modules.get(family), op.replace(".", "_") if family == "worker" else name, None)
    if run is None:
        raise NotImplementedError(op)
    for handle in ("client", "delivery"):
        if handle in command and name != "connect":
            command[handle] = context.handles[command[handle]]
    return await run(context, **command)


async def answer(context, command):
    reply = {"id": command.pop("id")}
    try:
        reply["ok"] = await dispatch(context, command.pop("op"), command) or {}
    except Exception as error:  # noqa: BLE001 - The runner judges every error.
        reply["error"] = error_json(error)
        if reply["error"]["kind"] in ("other", "unsupported"):
            traceback.print_exc()
    emit(reply)


async def serve(blocking):
    async with asyncio.TaskGroup() as commands:
        context = Context(blocking, commands)
        while line := await context.in_thread(sys.stdin.buffer.readline):
            commands.create_task(answer(context, json.loads(line)))
        for job in context.jobs.values():
            job.finish(RuntimeError("the driver exits"))
        for client in context.clients:
            await context.call(client.close)
    context.threads.shutdown()
    if leaked := asyncio.all_tasks() - {asyncio.current_task()}:
        sys.exit(f"tasks are still running: {leaked}")
    if threading.active_count() > 1:
        await asyncio.get_running_loop().shutdown_default_executor()
    if threading.active_count() > 1:
        sys.exit(f"threads are still running: {threading.enumerate()}")


asyncio.run(serve({"blocking": True, "asyncio": False}[sys.argv[1]]))
