// The stored messages that a change of settings, policies, overrides or definitions would remove.

import type { Schemas } from "../api/client";
import { Notice } from "../components/status";
import * as format from "../format";

const SHOWN = 20;

/** `hidden` counts further queues that would lose messages, and that the account may not see. */
export function Losses({ losses, hidden = 0 }: { losses: Schemas["Loss"][]; hidden?: number }) {
  if (losses.length + hidden === 0)
    return <Notice tone="ok" title="The change removes no stored job." />;
  const largestFirst = losses.toSorted(
    (a, b) => (b.discarded ?? 0) - (a.discarded ?? 0) || b.messages - a.messages,
  );
  const queues = new Set(losses.map((it) => JSON.stringify([it.vhost, it.queue]))).size + hidden;
  const total = losses.reduce((sum, it) => sum + it.messages, 0);
  // Several losses of one queue may overlap, so they have no total.
  const amount =
    hidden === 0 && queues === losses.length ? `up to ${format.plural(total, "job")}` : "jobs";
  return (
    <Notice
      tone="critical"
      title={`The change can remove ${amount} from ${format.plural(queues, "queue")}.`}
    >
      {largestFirst.slice(0, SHOWN).map((it) => (
        <p key={it.description}>The {it.description}.</p>
      ))}
      {losses.length > SHOWN && <p>The list omits {format.count(losses.length - SHOWN)} more.</p>}
      {hidden > 0 && (
        <p>
          Uncounted jobs would be lost in {format.plural(hidden, "queue")} that you may not see.
        </p>
      )}
    </Notice>
  );
}
