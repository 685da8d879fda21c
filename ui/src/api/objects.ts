// Types whose schema names are not unique, because definitions have objects of the same names.

import type { Reply } from "./client";

export type ListedQueue = Reply<"/api/queues/{vhost}/{name}">;
/** A queue that is available, and so has counts. */
export type QueueInfo = Extract<ListedQueue, { messages: number }>;
export type ExchangeInfo = Reply<"/api/exchanges/{vhost}/{name}">;
export type UserInfo = Reply<"/api/users/{name}">;
export type VhostInfo = Reply<"/api/vhosts/{name}">;

export function isRunning(queue?: ListedQueue): queue is QueueInfo {
  return queue !== undefined && queue.state !== "down";
}
