import type { Schemas } from "../../api/client";
import { useApi } from "../../api/polling";
import * as format from "../../format";
import { otherProblems, remedyOf, toneOf } from "../Attention";
import { useAccess } from "./access";
import { FindingNotice } from "./Findings";
import type { QueueId } from "./Queue";

type Item = Schemas["AttentionItem"];

/** The explanation describes one moment, so it lacks the causes that show only over time. */
const OVER_TIME = [
  "slow_tenant",
  "consumer_not_acking",
  "late_acknowledgements",
  "poison_message",
  "growing",
  "retrying",
  "not_delivering",
  "dropping",
  "refusing",
  "dead_lettering",
  "failing_tenant",
  "backoff",
  "unmatched_key",
  "starved_tenant",
  "wait_exceeded",
  "due_header_invalid",
  "endless_postponement",
];

/** These causes quote a count from the broker's last pass, which the page shows newer values of. */
const COUNTING = ["dropping", "refusing", "dead_lettering", "failing_tenant"];

export const isUnexplained = (item: { code: string }) => OVER_TIME.includes(item.code);

/** For an attention code, the code of the explanation's finding about the same problem. */
export const SAME_FINDING: Record<string, string> = {
  backoff: "retrying",
  dropping: "dropped",
  due_header_invalid: "due_header_invalid",
  failing_tenant: "failing_tenant",
  retrying: "retrying",
  starved_tenant: "outranked",
  unmatched_key: "unmatched_key",
};

/** The queue's entry of the attention list, if `when` accepts it. */
export function QueueAttention({ queue, when }: { queue: QueueId; when(item: Item): boolean }) {
  const access = useAccess(queue);
  const query = { vhost: queue.vhost, queue: queue.name };
  const list = useApi("/api/tanda/attention", {}, { query, everyMs: 4000 }).data;
  const item = list?.items[0];
  if (!item || !when(item)) return null;
  const at = COUNTING.includes(item.code) && list?.sampled_at_ms;
  const age = at ? `The count is ${format.duration(Math.max(Date.now() - at, 1000))} old. ` : "";
  const ends = `The problem began ${format.relative(Math.min(item.since_ms, Date.now() - 1000))}. ${age}${otherProblems(item)}`;
  const finding = { ...item, severity: toneOf(item.state), ends };
  return (
    <FindingNotice
      finding={finding}
      queue={queue}
      access={access}
      link={access && remedyOf(item, access)}
    />
  );
}
