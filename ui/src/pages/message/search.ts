// Translates the filters of the message browser into requests.

import { ApiError, type Schemas, send, urlOf } from "../../api/client";
import type { Filters } from "../../state/route";
import type { QueueId } from "../queue/Queue";
import { PAYLOAD_BYTES } from "./content";

export function searchUrl(queue: QueueId, filters: Filters): string {
  const {
    message: id,
    payload: contains,
    fairness_key,
    header,
    job_type,
    reason,
    error,
    no_error,
    type,
  } = filters;
  const query = {
    contains,
    fairness_key,
    header,
    job_type,
    reason,
    error,
    ...stateQuery(filters.state),
  };
  const path = "/api/tanda/vhosts/{vhost}/queues/{name}/messages";
  // `urlOf` can express neither a repeated parameter nor an empty one.
  return (
    urlOf(path, queue, { ...query, payload_bytes: PAYLOAD_BYTES }) +
    (id ? `&header=${encodeURIComponent(`amqp.message_id:${id}`)}` : "") +
    (type ? `&header=${encodeURIComponent(type)}` : "") +
    (no_error ? "&error=" : "")
  );
}

/** To the API, a retrying job is a delayed one. */
function stateQuery(state?: string) {
  if (state !== "retrying" && state !== "delayed") return { state };
  return { state: "delayed", retrying: String(state === "retrying") };
}

/** The message that has `text` as its ID or idempotency key, even if it has left. */
export async function findMessage(
  queue: QueueId,
  text: string,
  fairnessKey: string,
): Promise<Schemas["MessageDetails"] | undefined> {
  const path = "/api/tanda/vhosts/{vhost}/queues/{name}/messages/{id}";
  const byKey = { by: "idempotency_key", outcome: true };
  // A queue's `dedup-key` can have the fairness key too.
  const both = fairnessKey ? [{ ...byKey, fairness_key: fairnessKey }] : [];
  for (const selector of [{ by: "id" }, byKey, ...both]) {
    try {
      const query = { ...selector, payload_bytes: 0 };
      return await send("get", path, { ...queue, id: text }, { query });
    } catch (error) {
      // The text is no UUID, no message has it, or the queue does not index such keys.
      if (!(error instanceof ApiError && [400, 404, 409].includes(error.status))) throw error;
    }
  }
}
