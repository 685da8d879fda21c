import type { Schemas } from "../../api/client";
import { useApi } from "../../api/polling";
import { account } from "../../state/session";
import type { QueueId } from "./Queue";

/** `inspect` covers the explanation, the tenants and the settings. */
export type QueueAccess = Schemas["Access"] & { inspect: boolean };

/** What the account may do with a queue; undefined until the broker has answered. */
export function useAccess(queue: QueueId): QueueAccess | undefined {
  const { data } = useApi("/api/tanda/vhosts/{vhost}/access/{name}", queue, { everyMs: 0 });
  return data && { ...data, inspect: data.configure || Boolean(account().can_monitor) };
}
