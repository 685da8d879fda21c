// Publishes one message to an exchange, or to a queue through the default exchange.

import { send } from "../api/client";
import { Action } from "../components/dialog";
import { Checkbox, Input, TextArea } from "../components/fields";
import type { Values } from "../components/form";
import { JobFields, NAME_HEADER, readJob, setHeader } from "./JobFields";

const TENANT_HEADER = "x-fairness-key";
const KEY_HEADER = "x-idempotency-key";

export function Publish(props: { vhost: string; exchange?: string; queue?: string }) {
  const { vhost, exchange = "amq.default", queue } = props;
  const noun = queue === undefined ? "message" : "job";
  const run = async (values: Values) => {
    const body = { routing_key: queue ?? values.text("routing_key"), ...readMessage(values) };
    const path = "/api/exchanges/{vhost}/{name}/publish";
    const { routed, duplicate } = await send("post", path, { vhost, name: exchange }, { body });
    if (!routed) throw new Error("The message matched no binding, so the broker discarded it.");
    return duplicate
      ? `Dropped as a duplicate of an earlier ${noun}.`
      : `The ${noun} was published.`;
  };
  return (
    <Action label="Publish" title={`Publish to ${queue ?? exchange}`} run={run} primary>
      {queue === undefined && <Input name="routing_key" label="Routing key" />}
      <JobFields />
      <TextArea name="properties" label="Properties" placeholder='{"priority": 5}' rows={1} />
      <Input
        name="key"
        label="Idempotency key"
        hint="The queue drops a later job with the same key, name and tenant."
      />
      <Checkbox name="persistent" label="Persistent" initial />
    </Action>
  );
}

function readMessage(values: Values) {
  const { headers, payload, payload_encoding } = readJob(values);
  setHeader(headers, TENANT_HEADER, values, "tenant");
  setHeader(headers, KEY_HEADER, values, "key");
  if (values.text("key")) {
    if (!values.has("persistent")) throw values.error("key", "has no effect without “Persistent”.");
    // The SDKs prefix a key with the job's name and tenant, each after its length in bytes.
    const part = (it: unknown = "") => `${new Blob([String(it)]).size}:${it}:`;
    if (NAME_HEADER in headers) {
      headers[KEY_HEADER] =
        part(headers[NAME_HEADER]) + part(headers[TENANT_HEADER]) + values.text("key");
    }
  }
  const properties = values.object("properties");
  if ("headers" in properties)
    throw values.error("properties", "has headers. Move them to “Headers”.");
  const delivery_mode = values.has("persistent") ? 2 : 1;
  return { payload, payload_encoding, properties: { delivery_mode, headers, ...properties } };
}
