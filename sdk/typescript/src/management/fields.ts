// Converts between the field names of the HTTP API and those of this package.

import { Buffer } from "node:buffer";
import { toBytes } from "../core/bytes.js";
import { toKey } from "../fila/message.js";
import type {
  Controls,
  FinalJob,
  JobBatch,
  MessageInfo,
  RemovalStatus,
  Schedule,
  ScheduledMessageInput,
  ScheduleSpec,
} from "./model.js";

/**
 * An omitted field widens a removal or a pause. This function therefore keeps unknown fields, which
 * the broker refuses, and refuses fields without a value, except the `nullable` ones.
 */
export function toRequest(fields: object, nullable: string[] = []): object {
  for (const [name, value] of Object.entries(fields)) {
    if (value == null && !nullable.includes(name)) {
      throw new TypeError(`${name} is ${value}; pass a value, or omit the field`);
    }
  }
  const key = "fairnessKey" in fields && { fairnessKey: toKey("fairnessKey", fields.fairnessKey) };
  return renamed({ ...fields, ...key }, (name) =>
    name.replace(/[A-Z]/g, (it) => `_${it.toLowerCase()}`),
  );
}

/** For parameters whose absence widens no change. */
export function toQuery(fields: object): URLSearchParams {
  return new URLSearchParams(Object.entries(given(fields)));
}

function given(fields: object): object {
  return toRequest(Object.fromEntries(Object.entries(fields).filter(([, value]) => value != null)));
}

export interface ControlsResponse {
  pause: object | null;
  fairness_keys: { pause: object | null; cooldown?: object | null }[];
}

export function toControls(response: ControlsResponse): Controls {
  const withPause = (it: { pause: object | null }) =>
    fromResponse({ ...it, pause: it.pause && fromResponse(it.pause) });
  const fairnessKeys = response.fairness_keys.map((it) => ({
    ...withPause(it),
    cooldown: it.cooldown ? renamed(it.cooldown, camel) : null,
  }));
  return { ...withPause(response), fairnessKeys } as Controls;
}

export function toRemovalStatus(response: object): RemovalStatus {
  return fromResponse(response) as RemovalStatus;
}

interface EncodedPayload {
  payload: string;
  payload_encoding: string;
}

export interface MessageResponse {
  id: string;
  queue: string;
  message: EncodedPayload | null;
  history: { events: object[] };
  had_left?: boolean;
  outcome?: object;
}

export function toMessageInfo(response: MessageResponse): MessageInfo {
  const { id, queue, message, history, had_left, outcome } = response;
  return {
    id,
    queue,
    message: message && fromResponse(withBytes(message)),
    history: fromResponse({ ...history, events: history.events.map(fromResponse) }),
    ...(had_left && { hadLeft: true }),
    ...(outcome && { outcome: fromResponse(outcome) }),
  } as MessageInfo;
}

/** A field without a value takes its default, because none of them widens the request. */
export function toScheduleRequest({ message = {}, ...times }: ScheduleSpec): object {
  return given({ ...times, message: given(withEncodedPayload(message)) });
}

export interface ScheduleResponse {
  message: EncodedPayload;
}

export function toSchedule({ message, ...fields }: ScheduleResponse): Schedule {
  return { ...renamed(fields, camel), message: renamed(withBytes(message), camel) } as Schedule;
}

export function toClosingRequest(job: FinalJob | undefined, allowEmpty?: boolean): object {
  const encode = ({ always, ...fields }: FinalJob) =>
    given({ ...withEncodedPayload(fields), onlyIfCompleted: !always || undefined });
  // biome-ignore lint/suspicious/noThenProperty: The API names the field, and it is no function.
  return given({ allowEmpty, then: job && encode(job) });
}

export function toJobBatch(response: object): JobBatch {
  return { changed: false, ...fromResponse(response) } as JobBatch;
}

function withEncodedPayload({ json, payload, ...fields }: ScheduledMessageInput): object {
  if (json === undefined) {
    const text = Buffer.from(toBytes(payload ?? "")).toString("base64");
    return { ...fields, payload: text, payloadEncoding: "base64" };
  }
  if (payload !== undefined) {
    throw new TypeError("the message has both payload and json; pass one of them");
  }
  const text = JSON.stringify(json);
  if (text === undefined)
    throw new TypeError(`json has the type ${typeof json}; pass a JSON value`);
  return { ...fields, payload: text, contentType: fields.contentType ?? "application/json" };
}

function withBytes({ payload = "", payload_encoding, ...fields }: EncodedPayload): object {
  const encoding = payload_encoding === "base64" ? "base64" : "utf8";
  return { ...fields, payload: Buffer.from(payload, encoding) };
}

function fromResponse(fields: object): object {
  return renamed(fields, (name) => camel(name.replace(/_ms$/, "")));
}

function camel(name: string): string {
  return name.replace(/_(.)/g, (_, letter) => letter.toUpperCase());
}

function renamed(fields: object, rename: (name: string) => string): object {
  return Object.fromEntries(Object.entries(fields).map(([name, value]) => [rename(name), value]));
}
