// The limits that single buckets have instead of those of queues and policies.

import { type Schemas, send } from "../api/client";
import { Action } from "../components/dialog";
import { Input } from "../components/fields";
import type { Values } from "../components/form";
import { ThrottleLink } from "../components/links";
import { Empty } from "../components/status";
import { Table } from "../components/Table";
import { account } from "../state/session";
import { readLimit } from "./queue/throttleValues";
import { keyText, limitText } from "./Throttles";

type Override = Schemas["ThrottleOverride"];

const bucketText = ({ bucket }: Override) => bucket.join(", ") || "all jobs";

function save({ vhost, throttle: name, bucket, limits }: Override) {
  const request = { body: { bucket, limits }, query: { vhost: vhost ?? undefined } };
  return send("put", "/api/tanda/throttles/{name}/limits", { name }, request);
}

export function OverrideTable({ rows, hasThrottle }: { rows: Override[]; hasThrottle?: boolean }) {
  return (
    <Table
      rows={rows}
      rowKey={(it) => JSON.stringify([it.vhost, it.throttle, it.bucket])}
      columns={[
        Boolean(hasThrottle) && {
          label: "Throttle",
          cell: (it) => <ThrottleLink vhost={it.vhost ?? null} name={it.throttle} />,
        },
        { label: "Bucket", cell: (it) => <span class="name">{bucketText(it)}</span> },
        { label: "Limits", cell: (it) => it.limits.map(limitText).join(", ") },
        Boolean(account().can_set_policies) && { label: "", cell: (it) => <Remove of={it} /> },
      ]}
      empty={<Empty icon="throttle" title="Every bucket has the declared limits" />}
    />
  );
}

function Remove({ of }: { of: Override }) {
  const run = async () => {
    await save({ ...of, limits: [] });
    return "The override was removed.";
  };
  return (
    <Action label="Remove" title={`Remove the override of ${bucketText(of)}?`} run={run}>
      <p>The declared limits apply to the bucket at once.</p>
    </Action>
  );
}

export function SetOverride({ throttle }: { throttle: Schemas["ThrottleState"]["throttle"] }) {
  const { vhost, name, key, counts } = throttle;
  const run = async (values: Values) => {
    const limit = readLimit(values, "limit", "window");
    const bucket = key.map((_, index) => values.text(`part-${index}`));
    const saved = await save({ vhost, throttle: name, bucket, limits: [limit] });
    const others = saved.consumer_limits.map(limitText).join(" and ");
    return `The override was saved.${others && ` Consumers still limit the bucket to ${others}.`}`;
  };
  return (
    <Action label="Set override" title="Override the limits of a bucket" submit="Save" run={run}>
      {key.map((part, index) => (
        <Input
          key={index}
          name={`part-${index}`}
          label={part.kind === "fairness_key" ? "Tenant" : `Value of ${keyText([part])}`}
          required
        />
      ))}
      <Input name="limit" label={counts === "cost" ? "Total cost" : "Deliveries"} required />
      <Input name="window" label="Window" initial="1 min" required />
      <p class="muted">This replaces all limits that queues and policies give the bucket.</p>
    </Action>
  );
}
