/**
 * Named jobs (`defineJob` and `Jobs`), and below them the Fila client and `Management`.
 * FireMQ has its own entry point, `tanda-client/firemq`.
 * @module
 */

export * from "./core/exports.js";
export type { Admin } from "./fila/admin.js";
export { connect, type FilaClient, type FilaOptions } from "./fila/client.js";
export type { Consumer, SubscribeOptions, WorkOptions } from "./fila/consumer.js";
export type { Delivery } from "./fila/delivery.js";
export { FilaError, type FilaErrorCode } from "./fila/errors.js";
export { type CancelCause, PermanentError } from "./fila/failure.js";
export type { Handler } from "./fila/handler.js";
export type * from "./fila/model.js";
export type { Producer } from "./fila/producer.js";
export { type RunOptions, runWorkers } from "./fila/run.js";
export type { Tracer } from "./fila/tracer.js";
export type { StopOptions, Worker } from "./fila/worker.js";
export { BatchCancelledError } from "./jobs/batch.js";
export type { Continuation } from "./jobs/continuation.js";
export { defineJob, type JobDefinition } from "./jobs/definition.js";
export { Jobs } from "./jobs/jobs.js";
export { SendManyError } from "./jobs/many.js";
export type * from "./jobs/model.js";
export { JobCancelledError, JobFailedError, NoResultError } from "./jobs/report.js";
export type { StandardSchema } from "./jobs/schema.js";
export { WaitTimeoutError } from "./jobs/waiting.js";
export type { JobWorker } from "./jobs/worker.js";
export { Management } from "./management/client.js";
export { ManagementError } from "./management/errors.js";
export type * from "./management/model.js";
