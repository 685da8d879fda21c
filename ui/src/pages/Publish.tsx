// Publishes one message to an exchange, or to a queue through the default exchange.

import { send } from "../api/client";
import { Action } from "../components/dialog";
import { Checkbox, Input, TextArea } from "../components/fields";
import type { Values } from "../components/form";

export function Publish(props: { vhost: string; exchange?: string; queue?: string }) {
  const { vhost, exchange = "amq.default", queue } = props;
  const run = async (values: Values) => {
    const body = {
      routing_key: queue ?? values.text("routing_key"),
      payload: values.exact("payload"),
      payload_encoding: values.has("base64") ? "base64" : "string",
      properties: {
        delivery_mode: values.has("persistent") ? 2 : 1,
        headers: values.object("headers"),
        ...values.object("properties"),
      },
    };
    const path = "/api/exchanges/{vhost}/{name}/publish";
    const { routed } = await send("post", path, { vhost, name: exchange }, { body });
    if (!routed) throw new Error("The message matched no binding, so the broker discarded it.");
    return `The ${queue === undefined ? "message" : "job"} was published.`;
  };
  return (
    <Action label="Publish" title={`Publish to ${queue ?? exchange}`} run={run} primary>
      {queue === undefined && <Input name="routing_key" label="Routing key" />}
      <TextArea name="payload" label="Payload" rows={6} />
      <div class="fields">
        <TextArea name="headers" label="Headers" placeholder='{"x-fairness-key": "acme"}' />
        <TextArea name="properties" label="Properties" placeholder='{"priority": 5}' />
      </div>
      <div class="fields">
        <Checkbox name="persistent" label="Persistent" initial />
        <Checkbox name="base64" label="The payload is in base64" />
      </div>
    </Action>
  );
}
