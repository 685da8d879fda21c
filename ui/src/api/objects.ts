// Types whose schema names are not unique, because definitions have objects of the same names.

import type { Reply } from "./client";

export type QueueInfo = Reply<"/api/queues/{vhost}/{name}">;
export type ExchangeInfo = Reply<"/api/exchanges/{vhost}/{name}">;
export type UserInfo = Reply<"/api/users/{name}">;
export type VhostInfo = Reply<"/api/vhosts/{name}">;
