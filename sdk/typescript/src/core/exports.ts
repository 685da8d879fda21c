// What every entry point exports.

export type { Body } from "./bytes.js";
export { BrokerError, ClosedError, ConnectionError, ProtocolError, TandaError } from "./errors.js";
export type * from "./options.js";
export type { Subscription } from "./subscription.js";
