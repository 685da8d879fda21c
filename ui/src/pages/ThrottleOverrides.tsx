// The limits that single buckets have instead of those of queues and policies.

import { type Schemas, send } from "../api/client";
import { Input } from "../components/fields";
import type { Values } from "../components/form";
import { ThrottleLink } from "../components/links";
import { type Plan, PlannedAction } from "../components/PlannedAction";
import { Empty } from "../components/status";
import { Table } from "../components/Table";
import { account } from "../state/session";
import { Losses } from "./Losses";
import { readLimit } from "./queue/throttleValues";
import { keyText, limitText } from "./Throttles";

type Override = Schemas["ThrottleOverride"];

const bucketText = ({ bucket }: Override) => bucket.join(", ") || "all jobs";

async function plan({ vhost, throttle: name, bucket, limits }: Override): Promise<Plan> {
  const request = { body: { bucket, limits }, query: { vhost: vhost ?? undefined } };
  const dryRun = "/api/tanda/throttles/{name}/limits/dry-run";
  const { losses } = await send("post", dryRun, { name }, request);
  const run = async () => {
    const saved = await send("put", "/api/tanda/throttles/{name}/limits", { name }, request);
    if (limits.length === 0) return "The override was removed.";
    const others = saved.consumer_limits.map(limitText).join(" and ");
    return `The override was saved.${others && ` Consumers still limit the bucket to ${others}.`}`;
  };
  const effects = (
    <>
      {limits.length === 0 && <p>The declared limits apply to the bucket at once.</p>}
      <Losses losses={losses} />
    </>
  );
  return { effects, run, danger: losses.length > 0 };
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
  const title = `Remove the override of ${bucketText(of)}?`;
  return <PlannedAction label="Remove" title={title} plan={() => plan({ ...of, limits: [] })} />;
}

export function SetOverride({ throttle }: { throttle: Schemas["ThrottleState"]["throttle"] }) {
  const { vhost, name, key, counts } = throttle;
  const preview = async (values: Values) => {
    const limit = readLimit(values, "limit", "window");
    const bucket = key.map((_, index) => values.text(`part-${index}`));
    return plan({ vhost, throttle: name, bucket, limits: [limit] });
  };
  return (
    <PlannedAction
      label="Set override"
      title="Override the limits of a bucket"
      submit="Save"
      plan={preview}
    >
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
    </PlannedAction>
  );
}
