// What the entry points for Node and for browsers both export.

export * from "../core/exports.js";
export type { FireClient, FireOptions } from "./client.js";
export type { Delivery } from "./delivery.js";
export { FireError, NackedError, UnroutableError } from "./errors.js";
export type * from "./model.js";
