/**
 * Helps to test jobs and Fila handlers without a broker.
 * @module
 */

export { type Settlement, TestDelivery, type TestMessage } from "./testing/delivery.js";
export { TestJobs } from "./testing/jobs.js";
export type { SentJob } from "./testing/memory.js";
