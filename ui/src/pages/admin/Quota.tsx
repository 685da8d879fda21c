// The limits of a virtual host, user or API key, with their use.

import { type Schemas, send } from "../../api/client";
import { useApi } from "../../api/polling";
import { Action } from "../../components/dialog";
import { Input } from "../../components/fields";
import type { Values } from "../../components/form";
import { Card } from "../../components/layout";
import { Loaded } from "../../components/status";
import { Table } from "../../components/Table";
import { Bar, Count } from "../../components/values";
import * as format from "../../format";

type Limit = Schemas["LimitUse"];

interface Subject {
  kind: "vhost" | "user" | "key";
  name: string;
}

const LIMITS: Record<string, { label: string; show(value: number): string }> = {
  "max-connections": { label: "Connections", show: format.count },
  "max-channels": { label: "Channels", show: format.count },
  "max-queues": { label: "Queues", show: format.count },
  "max-stored-bytes": { label: "Stored bytes", show: format.bytes },
  "max-publish-rate": { label: "Jobs per second", show: format.count },
};

const labelOf = (it: Limit) => LIMITS[it.name]?.label ?? it.name;

function amount(it: Limit, value: number | null | undefined, absent: string) {
  if (typeof value !== "number") return <span class="muted">{absent}</span>;
  return (LIMITS[it.name]?.show ?? format.count)(value);
}

export function Quota(subject: Subject) {
  const quota = useApi("/api/tanda/quotas/{kind}/{name}", subject);
  return (
    <Card
      title="Quota"
      aside={quota.data && <Edit {...subject} limits={quota.data.limits} />}
      flush
    >
      <Loaded from={quota}>
        {({ limits }) => (
          <Table
            rows={limits}
            empty={null}
            rowKey={(it) => it.name}
            columns={[
              { label: "Resource", cell: labelOf },
              { label: "Used", numeric: true, cell: (it) => amount(it, it.used, "not measured") },
              { label: "Limit", numeric: true, cell: (it) => amount(it, it.limit, "none") },
              { label: "Share", minor: true, cell: (it) => <Share of={it} /> },
              { label: "Refusals", numeric: true, cell: (it) => <Count value={it.refusals} /> },
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}

function Share({ of: { limit, used } }: { of: Limit }) {
  if (typeof limit !== "number") return null;
  const fraction = limit > 0 ? (used ?? 0) / limit : 1;
  return (
    <Bar fraction={fraction} color={fraction >= 0.9 ? "rose" : undefined}>
      {format.percent(fraction)}
    </Bar>
  );
}

function Edit({ kind, name: owner, limits }: Subject & { limits: Limit[] }) {
  const run = async (values: Values) => {
    const changed = limits.filter((it) => values.number(it.name) !== (it.limit ?? undefined));
    const entries = changed.map(({ name }) => [name, values.number(name) ?? null]);
    const body = { limits: Object.fromEntries(entries) };
    await send("patch", "/api/tanda/quotas/{kind}/{name}", { kind, name: owner }, { body });
    return "The quota was saved.";
  };
  return (
    <Action label="Set limits" submit="Save" title={`Quota of ${owner}`} run={run}>
      <p class="muted">
        An empty field means no limit, and 0 allows nothing. A lower limit removes no job.
        {kind !== "vhost" &&
          " Queues and stored bytes count for the account that created the queue."}
      </p>
      <div class="fields">
        {limits.map((it) => (
          <Input
            key={it.name}
            name={it.name}
            label={labelOf(it)}
            type="number"
            initial={it.limit ?? undefined}
          />
        ))}
      </div>
    </Action>
  );
}
