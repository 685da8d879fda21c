// The driver's commands for the HTTP API.

import { Management } from "tanda-client";
import { camel, fromBase64, mapEntries, snake, toBase64 } from "./driver.js";
import { message as toMessage } from "./fila.js";

const camelKeys = (fields) => mapEntries(fields, (name, value) => [camel(name), value]);

const snakeKeys = (fields) => mapEntries(fields, (name, value) => [snake(name), value]);

const present = ({ message, ...fields }) => ({
  ...snakeKeys(fields),
  message: { ...snakeKeys(message), payload: toBase64(message.payload) },
});

const asInApi = (value) => {
  if (Array.isArray(value)) return value.map(asInApi);
  if (value === null || typeof value !== "object") return value;
  return mapEntries(value, (name, it) => [snake(name).replace(/(^|_)at$/, "$&_ms"), asInApi(it)]);
};

const onMessage =
  (action) =>
  async (management, queue, { message, ...options }) => {
    const info = await management[action](queue, message, options);
    const state = info.message?.state ?? null;
    const ending = asInApi({ hadLeft: info.hadLeft, outcome: info.outcome });
    return { id: info.id, queue: info.queue, state, ...ending, events: info.history.events };
  };

const batchOptions = ({ then, ...options }) =>
  then ? { ...options, finalJob: toMessage({ payload: "", ...then }) } : options;

const onBatch =
  (action) =>
  (management, queue, { name, ...options }) =>
    management[action](queue, name, batchOptions(options)).then(asInApi);

const COMMANDS = {
  ensure_queue: async (management, queue, { settings, update }) => ({
    created: await management.ensureQueue(queue, settings, { update }),
  }),
  pause: (management, queue, options) => management.pause(queue, options),
  resume: (management, queue, options) => management.resume(queue, options),
  limit_key: (management, queue, { fairnessKey, ...limits }) =>
    management.limitKey(queue, fairnessKey, limits),
  set_bucket_limits: (management, _, { throttle, bucket, limits }) =>
    management.setBucketLimits(throttle, bucket, limits.map(camelKeys)),
  controls: (management, queue, options) => management.controls(queue, options).then(asInApi),
  show: onMessage("show"),
  cancel: onMessage("cancel"),
  release: onMessage("release"),
  remove: (management, queue, { filter, ...options }) =>
    management.remove(queue, camelKeys(filter), options),
  removals: (management, queue) => management.removals(queue).then(asInApi),
  cancel_removal: (management, queue, { removal }) =>
    management.cancelRemoval(queue, removal).then(asInApi),
  purge: async (management, queue, options) => ({ purged: await management.purge(queue, options) }),
  set_schedule: async (management, queue, { name, message: fields = {}, ...times }) => {
    const message = { ...camelKeys(fields), payload: fromBase64(fields.payload ?? "") };
    return present(await management.setSchedule(queue, name, { ...times, message }));
  },
  delete_schedule: (management, queue, { name }) => management.deleteSchedule(queue, name),
  schedules: async (management, queue, filter) => ({
    schedules: (await management.schedules(queue, filter)).map(present),
  }),
  send_job_batch: (management, queue, { name, messages, ...options }, { producer }) =>
    management
      .sendJobBatch(producer, queue, name, messages.map(toMessage), batchOptions(options))
      .then(asInApi),
  close_job_batch: onBatch("closeJobBatch"),
  cancel_job_batch: onBatch("cancelJobBatch"),
  job_batch: onBatch("jobBatch"),
  job_batches: async (management, queue, filter) => ({
    batches: asInApi(await management.jobBatches(queue, filter)),
  }),
};

export const management = (readTls) => (driver) => ({
  "manage.open": ({ manager, url, tls, ...args }) => {
    const options = mapEntries(args, (name, value) => [camel(name), value ?? undefined]);
    driver.handles.set(manager, new Management(url, { ...options, tls: tls && readTls(tls) }));
  },
  ...mapEntries(COMMANDS, (op, run) => [
    `manage.${op}`,
    ({ manager, queue, client, ...args }) =>
      run(driver.handles.get(manager), queue, camelKeys(args), driver.handles.get(client)),
  ]),
});
