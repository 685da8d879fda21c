// The queues that need attention, each with a link to its remedy.

import type { Schemas } from "../api/client";
import { type Resource, useApi } from "../api/polling";
import { Icon } from "../components/Icon";
import { Card } from "../components/layout";
import {
  batchesHref,
  consumerHref,
  missedSchedulesHref,
  QueueLink,
  queueHref,
} from "../components/links";
import { Loaded } from "../components/status";
import { Badge, Prose, type Tone } from "../components/values";
import * as format from "../format";
import { vhostNames } from "../state/preferences";
import { href, hrefWith, setFilters, useFilters } from "../state/route";
import { account } from "../state/session";
import { useStore } from "../state/store";
import { type QueueAccess, useAccess } from "./queue/access";
import { Sentence } from "./queue/Sentence";

type Attention = Schemas["Attention"];
type Item = Schemas["AttentionItem"];

const STATES = ["unavailable", "stuck", "failing", "slow", "growing"] as const;
const SHOWN = 5;
const SHOWN_MAX = 50;

export function toneOf(state: string): Tone {
  return state === "unavailable" || state === "stuck" ? "critical" : "warning";
}

/** An empty `vhost` selects all virtual hosts. */
export function useAttention(vhost: string): Resource<Attention> {
  const limit = useFilters().attention ? SHOWN_MAX : SHOWN;
  return useApi("/api/tanda/attention", {}, { query: { vhost, limit } });
}

export function AttentionCard({ from, vhost }: { from: Resource<Attention>; vhost: string }) {
  const counts = from.data?.counts;
  const aside = STATES.flatMap((it) =>
    counts?.[it] ? `${format.count(counts[it])} ${it}` : [],
  ).join(" · ");
  const stale = from.error ? [`This list is out of date. ${from.error.message}`] : [];
  return (
    <Card title="Needs attention" aside={aside} flush>
      <Loaded from={from}>
        {({ status, items, quotas = [], warnings, omitted }) => (
          <ul class="attention">
            {[...stale, ...warnings].map((text) => (
              <li key={text} class="remark warning">
                <Icon name="warning" />
                {text}
              </li>
            ))}
            {status === "ok" && !from.error && (
              <li class="remark ok">
                <Icon name="ok" />
                No queue is stuck, failing or growing.
              </li>
            )}
            {items.map((it) => (
              <Row key={href(it.vhost, it.queue)} item={it} />
            ))}
            {quotas.map((it) => (
              <QuotaRow key={href(it.kind, it.name, it.code)} quota={it} />
            ))}
            {(omitted > 0 || items.length > SHOWN) && <More omitted={omitted} vhost={vhost} />}
          </ul>
        )}
      </Loaded>
    </Card>
  );
}

function More({ omitted, vhost }: { omitted: number; vhost: string }) {
  const isLong = Boolean(useFilters().attention);
  const toggle = () => setFilters({ attention: isLong ? "" : "more" });
  return (
    <li class="remark">
      <button type="button" class="link" onClick={toggle}>
        {isLong ? "Show fewer" : `Show ${Math.min(omitted, SHOWN_MAX - SHOWN)} more`}
      </button>
      {isLong && omitted > 0 && (
        <a href={hrefWith(["queues"], { vhost, sort: "-attention" })}>
          {format.count(omitted)} more in the list of queues
        </a>
      )}
    </li>
  );
}

function Row({ item }: { item: Item }) {
  const queue = { vhost: item.vhost, name: item.queue };
  const access = useAccess(queue);
  const [label, to] = (access && remedyOf(item, access)) ?? ["Open the queue", queueHref(queue)];
  const hasVhosts = useStore(vhostNames).length > 1;
  return (
    <li>
      <div>
        <div class="actions">
          <Badge tone={toneOf(item.state)}>{item.state}</Badge>
          <QueueLink {...queue} />
          <span class="muted small">
            <Since at={item.since_ms} />
            {hasVhosts && ` · virtual host ${item.vhost}`}
          </span>
        </div>
        <p>
          <Sentence text={item.cause} queue={access?.read && queue} /> {otherProblems(item)}
        </p>
        <p class="muted small">
          <Prose text={item.advice} />
        </p>
      </div>
      {access && (
        <a class="button" href={to}>
          {label}
        </a>
      )}
    </li>
  );
}

const QUOTA_OWNERS: Record<string, string> = { vhost: "virtual host", key: "API key" };

function QuotaRow({ quota }: { quota: Schemas["AttentionQuota"] }) {
  return (
    <li>
      <div>
        <div class="actions">
          <Badge tone={toneOf(quota.state)}>{quota.state}</Badge>
          <strong>
            {quota.code === "memory_share" ? "Memory" : "Quota"} of{" "}
            {QUOTA_OWNERS[quota.kind] ?? quota.kind} {quota.name}
          </strong>
          <span class="muted small">
            <Since at={quota.since_ms} />
          </span>
        </div>
        <p>{quota.cause}</p>
        <p class="muted small">
          <Prose text={quota.advice} />
        </p>
      </div>
    </li>
  );
}

const OTHER_PROBLEMS: Record<string, string> = {
  dropping: "The queue also drops jobs.",
  refusing: "The queue also refuses publishes.",
  dead_lettering: "The queue also dead-letters many jobs.",
  unmatched_key: "A key setting also matches no job.",
  due_header_invalid: "Some due times are also invalid.",
  endless_postponement: "A job is also postponed without end.",
  late_acknowledgements: "A consumer also acknowledges jobs in groups.",
  cooling_down: "A tenant is also cooling down.",
  final_job_waiting: "The final job of a batch also waits.",
  cost_missing: "Some jobs also have no cost.",
  cost_invalid: "Some costs are also invalid.",
  cost_oversized: "A job also costs more than a limit.",
  cost_header_unset: "The queue also lacks a cost header.",
  cost_conflict: "A throttle also conflicts with another declaration.",
  throttle_starvation: "Jobs are also starved at a throttle.",
  failing_type: "A type of job also keeps failing.",
  missing_handler: "The workers also lack a handler.",
  worker_lost: "A job also keeps losing its worker.",
  batch_failed: "A batch has also failed.",
  batch_idle: "A batch has also been left open.",
  schedule_missed: "A schedule has also missed an occurrence.",
};

/** The sentences for the problems that the item's worst one would hide. */
export function otherProblems({ other_codes: codes = [] }: Item): string {
  return codes.map((it) => OTHER_PROBLEMS[it] ?? `Also: ${format.words(it)}.`).join(" ");
}

export function Since({ at }: { at: number }) {
  const lasted = format.duration(Math.max(Date.now() - at, 1000));
  return <time title={`since ${format.time(at)}`}>for {lasted}</time>;
}

/** The label and address of the page that has the remedy, unless that is the queue's own page. */
export function remedyOf(item: Item, access: QueueAccess): [string, string] | undefined {
  const queue = { vhost: item.vhost, name: item.queue };
  const { consumer, connection, message_id, fairness_key, throttle } = item.subject;
  if (["dead_letters", "dead_lettering"].includes(item.code) && access.read) {
    return ["Open the dead letters", queueHref(queue, "redrive")];
  }
  if (item.code === "schedule_missed" && access.read) {
    return ["Open the schedules", missedSchedulesHref(queue)];
  }
  const { batch } = item.subject;
  const toBatch =
    batch && batchesHref(queue, item.code, { batch, fairness_key: fairness_key ?? "" });
  if (toBatch) return ["Open the batch", toBatch];
  if (["unmatched_key", "due_header_invalid"].includes(item.code) && !throttle) {
    return ["Open the settings", queueHref(queue, "settings")];
  }
  if (consumer != null) return ["Open the consumer", consumerHref(queue, consumer, connection)];
  // A failing tenant's last message is only an example.
  if (message_id && access.read && item.code !== "failing_tenant") {
    return ["Open the job", queueHref(queue, "messages", message_id)];
  }
  if (fairness_key != null) return ["Open the tenant", queueHref(queue, "tenants", fairness_key)];
  if (!account().can_monitor) return undefined;
  if (throttle) return ["Open the throttle", href("throttles", item.vhost, throttle)];
  return item.state === "unavailable" ? ["Open the cluster", href("cluster")] : undefined;
}
