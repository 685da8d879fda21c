// The pause of a tenant in all queues of a virtual host.

import { type Schemas, send } from "../../api/client";
import { Action } from "../../components/dialog";
import { Select } from "../../components/fields";
import type { Values } from "../../components/form";
import { Notice } from "../../components/status";
import * as format from "../../format";

const PATH = "/api/tanda/vhosts/{vhost}/tenants/{key}/pause";
const DURATIONS_MS = [10, 60, 8 * 60, 24 * 60].map((minutes) => String(minutes * 60_000));

export function PauseInVhost({ report: { vhost, key, pause } }: { report: Schemas["Tenant"] }) {
  const start = async (values: Values) => {
    const body = { duration_ms: values.number("duration") ?? null };
    await send("put", PATH, { vhost, key }, { body });
    return "The tenant was paused in all queues. Its jobs can still expire by a TTL.";
  };
  const end = async () => {
    await send("delete", PATH, { vhost, key });
    return "The pause in all queues has ended.";
  };
  return pause ? (
    <Action label="Resume in all queues" title={`Resume ${key}?`} submit="Resume" run={end} primary>
      <p>
        Consumers will receive the tenant's jobs again, except in queues with their own pause or
        cooldown.
      </p>
    </Action>
  ) : (
    <Action label="Pause in all queues" title={`Pause ${key}?`} submit="Pause" run={start}>
      <p>
        Consumers will receive none of the tenant's jobs in the virtual host {vhost}, also in queues
        that are created later. Publishing continues, and TTLs and length limits still apply.
      </p>
      <Select
        name="duration"
        label="Duration"
        options={["", ...DURATIONS_MS]}
        labelOf={(ms) => format.duration(Number(ms))}
        placeholder="until it is resumed"
      />
    </Action>
  );
}

export function PausedInVhost({ pause }: { pause: Schemas["Pause"] }) {
  const { started_at_ms: start, ends_at_ms: end } = pause;
  return (
    <Notice tone="warning" title="The tenant is paused in all queues.">
      <p>
        The pause began {format.relative(start)}, and ends{" "}
        {end ? format.relative(end) : "only with a resume"}.
      </p>
    </Notice>
  );
}
