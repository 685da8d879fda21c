// Translates the filters of the message browser into requests.

import { urlOf } from "../../api/client";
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

/** A job's page prints a space after the colon, which the broker would take as part of the value. */
export const headerFilter = (typed: string) => typed.replace(/\s*:\s*/, ":");
