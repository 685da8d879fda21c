import { send } from "../../api/client";
import { Action } from "../../components/dialog";
import { Select } from "../../components/fields";
import type { Values } from "../../components/form";
import * as format from "../../format";
import type { QueueId } from "./Queue";

const DURATIONS_MS = [10, 60, 8 * 60, 24 * 60].map((minutes) => String(minutes * 60_000));

/** Pauses or resumes a queue, or only its `tenant`. */
export function PauseOrResume(props: { queue: QueueId; tenant?: string; isPaused: boolean }) {
  const { queue, tenant: fairness_key } = props;
  const noun = fairness_key === undefined ? "queue" : "tenant";
  const name = (fairness_key ?? queue.name) || "this tenant";
  const place = noun === "tenant" ? ` in ${queue.name}` : "";
  const resume = async () => {
    await send("put", "/api/queues/{vhost}/{name}/resume", queue, { body: { fairness_key } });
    return `The ${noun} was resumed${place}.`;
  };
  const pause = async (values: Values) => {
    const body = { fairness_key, duration_ms: values.number("duration") };
    await send("put", "/api/queues/{vhost}/{name}/pause", queue, { body });
    return `The ${noun} was paused${place}. Its jobs can still expire by a TTL.`;
  };
  return props.isPaused ? (
    <Action label="Resume" title={`Resume ${name}?`} run={resume} primary>
      <p>
        Consumers will receive the {noun}'s jobs again.
        {noun === "queue" && " Tenants with their own pause stay paused."}
        {noun === "tenant" && ` This ends both a pause and a cooldown in ${queue.name}.`}
      </p>
    </Action>
  ) : (
    <Action label="Pause" title={`Pause ${name}?`} run={pause}>
      <p>
        Consumers will receive none of the {noun}'s jobs. Publishing continues, and TTLs and length
        limits still apply.
        {noun === "tenant" &&
          ` The pause covers only ${queue.name}, and no queue that is created later.`}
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
