import { isRunning, type ListedQueue } from "../../api/objects";
import { Badge } from "../../components/values";
import * as format from "../../format";
import { Since, toneOf } from "../Attention";

/** The queue's state in the attention list, or else what it is doing. */
export function QueueState({ queue, isBrief }: { queue: ListedQueue; isBrief?: boolean }) {
  if (!isRunning(queue)) return <Badge tone="critical">unavailable</Badge>;
  const { attention, state } = queue;
  if (!attention) return <Badge tone={state === "paused" ? "warning" : undefined}>{state}</Badge>;
  return (
    <>
      <Badge tone={toneOf(attention.state)}>{attention.state}</Badge>
      {!isBrief && (
        <p class="muted small">
          {attention.code !== attention.state && format.words(attention.code)}{" "}
          <Since at={attention.since_ms} />
        </p>
      )}
    </>
  );
}
