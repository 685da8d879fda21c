// The fields of a job that is published or scheduled. With a name, it has the SDKs' format.

import { useState } from "preact/hooks";
import type { Schemas } from "../api/client";
import { Checkbox, Input, TextArea } from "../components/fields";
import type { Values } from "../components/form";

type Stored = Schemas["ScheduleMessage"];

export const NAME_HEADER = "tanda-job";

export function JobFields({ stored }: { stored?: Stored }) {
  const { name, headers } = split(stored);
  const [isNamed, setNamed] = useState(name !== "");
  const isBase64 = stored?.payload_encoding === "base64";
  return (
    <>
      <div class="fields">
        <Input
          name="job"
          label="Job name"
          hint="A worker of named jobs needs it."
          initial={name}
          onValue={(text) => setNamed(text.trim() !== "")}
        />
        <Input name="tenant" label="Tenant" initial={stored?.fairness_key} />
      </div>
      <TextArea
        name="payload"
        label={isNamed ? "Arguments" : "Payload"}
        placeholder={isNamed ? '{"asset": "a1", "width": 200}' : undefined}
        initial={stored?.payload}
        rows={4}
      />
      {(!isNamed || isBase64) && (
        <Checkbox name="base64" label="The payload is in base64" initial={isBase64} />
      )}
      <TextArea
        name="headers"
        label="Headers"
        placeholder='{"region": "eu"}'
        initial={Object.keys(headers).length > 0 ? JSON.stringify(headers) : ""}
        rows={1}
      />
    </>
  );
}

export function readJob(values: Values, stored?: Stored) {
  const headers = values.object("headers");
  setHeader(headers, NAME_HEADER, values, "job");
  return {
    tenant: values.text("tenant"),
    headers,
    payload: readPayload(values, stored),
    payload_encoding: values.has("base64") ? "base64" : "string",
  };
}

/** Gives `header` the text of `field`, unless that is empty. */
export function setHeader(
  headers: Record<string, unknown>,
  header: string,
  values: Values,
  field: string,
) {
  if (values.text(field) === "") return;
  if (header in headers) {
    throw values.error(field, `sets the header ${header}. Remove that header from “Headers”.`);
  }
  headers[header] = values.text(field);
}

function readPayload(values: Values, stored?: Stored): string {
  const [name, typed] = [values.text("job"), values.exact("payload")];
  // A text area changes line ends, which must not change a payload that was left as it is.
  const isUnchanged = typed === stored?.payload.replace(/\r\n?/g, "\n");
  const payload = isUnchanged ? stored.payload : typed;
  if (values.has("base64")) {
    try {
      atob(payload);
    } catch {
      throw values.error("payload", "is not valid base64. Correct it, or clear the checkbox.");
    }
    return payload;
  }
  if (name === "" || (isUnchanged && name === split(stored).name)) return payload;
  // The text itself is sent, because parsing would turn the float 1.0 into an integer.
  values.object("payload");
  return payload.trim() || "{}";
}

/** Separates the job's name from its other headers. */
function split(stored?: Stored) {
  const all = stored?.headers ?? {};
  const { [NAME_HEADER]: name, ...headers } = all;
  return typeof name === "string" && name ? { name, headers } : { name: "", headers: all };
}
