// Why the messages of a queue, or one of them, are waiting.

import { useState } from "preact/hooks";
import type { Schemas } from "../../api/client";
import { useApi } from "../../api/polling";
import { batchesHref, consumerHref, missedSchedulesHref, queueHref } from "../../components/links";
import { Loaded, Notice } from "../../components/status";
import type { Tone } from "../../components/values";
import { href } from "../../state/route";
import { account } from "../../state/session";
import { Advice } from "./Advice";
import { type QueueAccess, useAccess } from "./access";
import type { QueueId } from "./Queue";
import { Sentence } from "./Sentence";

type Finding = Schemas["Finding"];

const TONES: Record<string, Tone> = { ok: "ok", warning: "warning", critical: "critical" };
const NOUNS: Record<string, string> = { fairness_key: "tenant", message: "job" };
const isWarning = (it: Finding) => it.severity === "warning" || it.severity === "critical";

/** Shows every warning and throttle. Without a verdict, it adds the first of the other findings. */
export function Findings(props: {
  queue: QueueId;
  message?: string;
  needsAttention?: boolean;
  /** The page already says what is wrong with the queue. */
  hasVerdict?: boolean;
  /** The code of a finding that the page already shows in other words. */
  repeated?: string;
}) {
  const { queue, message, repeated } = props;
  const path = "/api/tanda/vhosts/{vhost}/queues/{name}/explain";
  const explanation = useApi(path, queue, { query: { message }, everyMs: 4000 });
  const access = useAccess(queue);
  const mayRead = Boolean(access?.read);
  const [showsAll, setShowsAll] = useState(false);
  const findings = explanation.data?.findings ?? [];
  const hasWarning = findings.some(isWarning);
  // "No action is needed" describes one moment, and must not contradict a problem.
  const all = findings.filter(
    (it) => it.severity !== "ok" || !(props.needsAttention || hasWarning),
  );
  const others = all.filter((it) => !isWarning(it) && it.object?.kind !== "throttle");
  // The finding about an ordering group adds its error and next attempt to a verdict.
  const minor = others.slice(props.hasVerdict && !others[0]?.message_id ? 0 : 1);
  const folded = all.filter((it) => it.code === repeated || minor.includes(it));
  return (
    <section class="findings" aria-label="Explanation">
      <Loaded from={explanation}>
        {() =>
          all
            .filter((it) => showsAll || !folded.includes(it))
            .map((it, index) => (
              <FindingNotice
                key={index}
                finding={it}
                queue={queue}
                access={access}
                link={linkOf(it, queue, mayRead)}
              />
            ))
        }
      </Loaded>
      {folded.length > 0 && (
        <button type="button" class="link" onClick={() => setShowsAll(!showsAll)}>
          {showsAll ? "Show fewer" : `Show all findings (${folded.length} more)`}
        </button>
      )}
    </section>
  );
}

/** Backticks mark commands only in the advice, because the other sentences quote clients' text. */
export function FindingNotice(props: {
  finding: Pick<Finding, "severity" | "cause" | "ends" | "advice">;
  queue: QueueId;
  /** Without it, the notice has no advice and links no message. */
  access?: QueueAccess;
  /** A label and an address. */
  link?: [string, string];
}) {
  const { severity, cause, ends, advice } = props.finding;
  const { queue, access } = props;
  const readable = access?.read && queue;
  const [headline = "", ...details] = cause.split(/(?<=\.) (?=[A-Z])/);
  const [label, to] = props.link ?? [];
  const link = to && to !== location.hash && <a href={to}>{label}</a>;
  return (
    <Notice tone={TONES[severity] ?? "info"} title={<Sentence text={headline} queue={readable} />}>
      <p>
        <Sentence text={[...details, ends].join(" ")} queue={readable} />
      </p>
      {access && (advice || link) && (
        <p class="muted">
          {advice && <Advice text={advice} queue={queue} access={access} />} {link}
        </p>
      )}
    </Notice>
  );
}

function linkOf(finding: Finding, queue: QueueId, mayRead: boolean): [string, string] | undefined {
  if (finding.code === "schedule_missed") {
    return mayRead ? ["Open the schedules", missedSchedulesHref(queue)] : undefined;
  }
  const batches = batchesHref(queue, finding.code);
  if (batches) return ["Open the batches", batches];
  const { message_id: head } = finding;
  const { kind = "", name = "" } = head ? { kind: "message", name: head } : (finding.object ?? {});
  const { can_monitor, can_set_policies } = account();
  const noun = NOUNS[kind] ?? kind;
  const pages: Record<string, string | false | undefined> = {
    queue: name !== queue.name && href("queues", queue.vhost, name),
    exchange: href("exchanges", queue.vhost, name || "amq.default"),
    tenant: queueHref(queue, "tenants", name),
    consumer: consumerHref(queue, name),
    job: mayRead && queueHref(queue, "messages", name),
    redrive: mayRead && queueHref(queue, "redrive"),
    connection: href("connections", name),
    throttle: can_monitor && href("throttles", queue.vhost, name),
    policy: can_set_policies && href("policies", queue.vhost, name),
  };
  return pages[noun] ? [`Open the ${noun}`, pages[noun]] : undefined;
}
