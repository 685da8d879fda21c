import type { Schemas } from "../../api/client";
import { useApi } from "../../api/polling";
import { remedyOf, toneOf } from "../Attention";
import { useAccess } from "./access";
import { FindingNotice } from "./Findings";
import type { QueueId } from "./Queue";

type Item = Schemas["AttentionItem"];

/** The explanation describes one moment, so it lacks the causes that show only over time. */
const OVER_TIME = ["slow_tenant", "poison_message", "growing", "retrying", "not_delivering"];

export const isUnexplained = (item: Item) => OVER_TIME.includes(item.code);

/** The queue's entry of the attention list, if `when` accepts it. */
export function QueueAttention({ queue, when }: { queue: QueueId; when(item: Item): boolean }) {
  const access = useAccess(queue);
  const query = { vhost: queue.vhost, queue: queue.name };
  const item = useApi("/api/tanda/attention", {}, { query, everyMs: 4000 }).data?.items[0];
  if (!item || !when(item)) return null;
  const finding = { ...item, severity: toneOf(item.state), ends: "" };
  return <FindingNotice finding={finding} link={access && remedyOf(item, access)} />;
}
