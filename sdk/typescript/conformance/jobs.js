// The driver's commands for named jobs.

import { defineJob, Jobs, PermanentError, WaitTimeoutError } from "tanda-client";
import { TestJobs } from "tanda-client/testing";
import { camel, mapEntries, toBase64 } from "./driver.js";
import { input } from "./fila.js";

/** `{ text: string, count?: integer }` as a Standard Schema. */
const schema = {
  "~standard": {
    validate: ({ text, count = 0 }) =>
      typeof text === "string" && Number.isInteger(count)
        ? { value: { text, count } }
        : { issues: [{ message: "text must be a string, and count an integer" }] },
  },
};

/** Only `time` needs a conversion. The scenarios also send a wrong `integer` and `record`. */
const typedSchema = {
  "~standard": {
    validate: (args) => {
      const { integer, record, time } = args;
      const value = { ...args, record: { name: record.name }, time: new Date(time) };
      return typeof integer === "number" ? { value } : { issues: [{ message: "no number" }] };
    },
  },
};

const toNative = (job, args) =>
  job.options.schema === typedSchema ? { ...args, time: new Date(args.time) } : args;
const fromNative = (args) => (args?.time ? { ...args, time: args.time.getTime() } : args);

const camelKeys = (fields) => mapEntries(fields, (name, it) => [camel(name), it ?? undefined]);

function toSuite({ queue, payload, headers, fairnessKey, idempotencyKey }) {
  const keys = { fairness_key: fairnessKey, idempotency_key: idempotencyKey };
  return { queue, payload: toBase64(Buffer.from(payload)), headers, ...keys };
}

const appending = (letter) => ({
  send: (message, next) =>
    next({
      ...message,
      headers: { ...message.headers, seen: (message.headers.seen ?? "") + letter },
    }),
  run(job, next) {
    job.context.seen = (job.context.seen ?? "") + letter;
    return next();
  },
});

const settingTenant = (fairnessKey) => ({
  send: (message, next) => next({ ...message, fairnessKey }),
});

const toEntry =
  ({ definitions }) =>
  ({ name, args, ...options }) =>
    definitions.get(name).entry(args, camelKeys(options));

const sendBatch = ({ jobs, definitions }, job, { batch, items, tenant, final, keyed }) =>
  jobs.sendBatch(job, batch, items, {
    tenant,
    idempotencyKey: keyed ? (args) => `k/${items.indexOf(args)}` : undefined,
    final: final && { job: definitions.get(final.name), args: final.args, always: final.always },
  });

function define({ definitions, returning }, _, given, name) {
  const { backoff, unique, typed, returns, onDeadLetter, takesDeadLetter, ...options } = given;
  const job = defineJob(name, {
    ...options,
    backoff: backoff && camelKeys(backoff),
    unique: unique ? ({ text }) => text : undefined,
    onDeadLetter: definitions.get(onDeadLetter),
    schema: takesDeadLetter ? undefined : typed ? typedSchema : schema,
  });
  definitions.set(name, returns ? job.returns(typed ? typedSchema : undefined) : job);
  if (returns) returning.add(name);
}

function timedOut(error) {
  if (error instanceof WaitTimeoutError) return { timed_out: true };
  throw error;
}

const withNulls = (report) => ({
  progress: null,
  parts: null,
  result: null,
  error: null,
  ...report,
});

/** Each command gets the runner's handle, the definition that `name` selects, and the rest. */
const commands = (driver) => ({
  define,
  send: ({ jobs }, job, { args, ...options }) => jobs.send(job, toNative(job, args), options),
  message: (_, job, { args, ...options }) => toSuite(job.message(toNative(job, args), options)),
  prepare: async ({ jobs }, job, { args, ...options }) =>
    toSuite(await jobs.prepare(job, args, options)),
  send_message: ({ jobs }, _, { message }) =>
    jobs.sendMessage({
      ...camelKeys(message),
      payload: `${Buffer.from(message.payload, "base64")}`,
    }),
  send_many: async (opened, _, { items }) => {
    const results = await opened.jobs.sendMany(items.map(toEntry(opened))).then(
      (all) => all.map((ok) => ({ ok })),
      (error) =>
        error.results.map(({ value: ok, reason }) =>
          ok ? { ok } : { error: { message: reason.message } },
        ),
    );
    return { results };
  },
  send_batch: sendBatch,
  send_copies: async ({ jobs }, job, { args, count, batch }) => {
    const items = Array(count).fill(args);
    if (batch) await jobs.sendBatch(job, batch, items);
    else await jobs.sendMany(items.map((it) => job.entry(it)));
  },
  batch_counts: async ({ jobs }, job, { batch, tenant }) => ({
    batch: (await jobs.batch(job, batch, { tenant }).counts()) ?? null,
  }),
  cancel_batch: async ({ jobs }, job, { batch, tenant }) => ({
    cancelled: await jobs.batch(job, batch, { tenant }).cancel(),
  }),
  schedule: ({ jobs }, job, { schedule, args, ...options }) =>
    jobs.schedule(job, schedule, args, options),
  set_schedules: async ({ jobs, definitions }, _, { application, schedules }) => {
    const entries = schedules.map(({ name, schedule, args, ...options }) =>
      definitions.get(name).scheduleEntry(schedule, args, camelKeys(options)),
    );
    return { deleted: await jobs.setSchedules(application, entries) };
  },
  queue: ({ jobs }, _, { rate, runningPerTenant }, name) =>
    jobs.queue(name, { rate: rate && camelKeys(rate), runningPerTenant }),
  apply_queues: ({ jobs }) => jobs.applyQueues(),
  handle_of: (_, job, options) => ({ handle: job.handleOf(options) }),
  wait: ({ jobs }, _, { handle, timeoutMs }) => jobs.wait(handle, { timeoutMs }).catch(timedOut),
  inspect: async ({ jobs }, _, { handle }) => withNulls(await jobs.inspect(handle)),
  watch: async ({ jobs }, _, { handle, watch }) => {
    for await (const report of jobs.watch(handle)) {
      driver.emit({ event: "report", watch, report: withNulls(report) });
    }
  },
  result: ({ jobs }, job, { handle, timeoutMs }) => {
    const present = (it) => ({ result: it?.time instanceof Date ? fromNative(it) : it });
    return jobs.result(handle, { job, timeoutMs }).then(present, timedOut);
  },
  status: async ({ jobs }, _, { handle }) => ({ state: (await jobs.status(handle)).state }),
  cancel: async ({ jobs }, _, { handle, force, forgetKey }) => ({
    cancelled: await jobs.cancel(handle, { force, forgetKey }),
  }),
  list: async ({ jobs }, job, { state }) => ({ jobs: await jobs.list(job, state) }),
  start: (opened, _, { worker, names, concurrency, timeoutMs, throttles, ignoreCancel }) => {
    const started = opened.jobs.start(handlers(driver, opened, names, worker, ignoreCancel), {
      concurrency,
      timeoutMs,
      throttles: input(throttles),
    });
    driver.handles.set(worker, started);
    started.done.catch(({ message }) => driver.emit({ event: "failed", worker, message }));
  },
  drain: (opened) =>
    opened.jobs.drain(handlers(driver, opened, [...opened.definitions.keys()], opened.handle)),
  progress: (_, __, { run, value }) => driver.handles.get(run).job.progress(value),
  part_results: async (_, __, { run }, name) => {
    const { job, opened } = driver.handles.get(run);
    return { results: await Array.fromAsync(job.batch.results(opened.definitions.get(name))) };
  },
  finish: (_, __, { run, ...outcome }) => driver.handles.get(run).finish(outcome),
  stop: (_, __, { worker }) => driver.handles.get(worker).stop({ timeoutMs: 100 }),
  close: ({ jobs }) => jobs.close({ timeoutMs: 100 }),
});

/** Returns the handlers of some definitions. Each run waits for `jobs.finish`. */
function handlers(driver, opened, names, worker, ignoreCancel) {
  const run = (definition) => async (args, job) => {
    const { name, tenant, attempt, isLastAttempt, context, signal, batch = null } = job;
    const outcome = await new Promise((finish) => {
      if (!ignoreCancel) signal.addEventListener("abort", () => finish({}));
      const fields = { name, args: fromNative(args), tenant, attempt, is_last: isLastAttempt };
      const run = driver.register({ finish, job, opened });
      driver.emit({ event: "run", worker, run, ...fields, batch, middleware: context.seen });
    });
    const { error, permanent, child, sendBatch: more } = outcome;
    const { jobs, definitions, returning } = opened;
    if (child) await jobs.send(definitions.get(child.name), child.args, { tenant: child.tenant });
    if (more) await sendBatch(opened, definitions.get(more.name), camelKeys(more));
    if (error != null) throw permanent ? new PermanentError(error) : new Error(error);
    if (!returning.has(name)) return;
    if (outcome.continuation) {
      const { parts, then } = outcome.continuation;
      return job.continueWith(parts.map(toEntry(opened)), toEntry(opened)(then));
    }
    if (outcome.unencodable) return new Map();
    return definition.options.schema === typedSchema ? args : outcome.result;
  };
  return names.map((name) => opened.definitions.get(name)).map((it) => it.handle(run(it)));
}

export const jobs = (readTls) => (driver) => ({
  "jobs.open": ({ jobs: handle, tls, middleware, middleware_tenant: tenant, fake, ...options }) => {
    const jobs = new (fake ? TestJobs : Jobs)({
      ...camelKeys(options),
      tls: tls ? readTls(tls) : undefined,
      middleware: [
        ...(middleware ? [appending("a"), appending("b")] : []),
        ...(tenant == null ? [] : [settingTenant(tenant)]),
      ],
    });
    driver.handles.set(handle, { jobs, handle, definitions: new Map(), returning: new Set() });
    driver.clients.add(jobs);
  },
  ...mapEntries(commands(driver), (op, run) => [
    `jobs.${op}`,
    ({ jobs: handle, name, ...args }) => {
      const opened = driver.handles.get(handle);
      return run(opened, opened?.definitions.get(name), camelKeys(args), name);
    },
  ]),
});
