// The tenants of a queue: each fairness key's backlog, share of the workers and jobs.

import type { Schemas } from "../../api/client";
import { useApi } from "../../api/polling";
import { useSubmit } from "../../components/form";
import { Card } from "../../components/layout";
import { TenantLink } from "../../components/links";
import { Empty, Loaded } from "../../components/status";
import { type Column, Table } from "../../components/Table";
import { Badge, Bar } from "../../components/values";
import * as format from "../../format";
import { navigate } from "../../state/route";
import type { QueueId } from "../queue/Queue";
import { useControls, useWorkerShares } from "./controls";
import { type Means, MeanValue, meanDuration, useMeans } from "./jobs";
import { type Summary, summaryOf } from "./summary";

const TOP = 20;
/** Fewer failures in a row are ordinary retries. */
const FAILING_MIN = 3;

export function Tenants({ queue }: { queue: QueueId }) {
  const path = "/api/tanda/vhosts/{vhost}/queues/{name}/stats";
  const stats = useApi(path, queue, { query: { top: TOP } });
  const { data: controls, error } = useControls(queue);
  const workerShare = useWorkerShares(controls);
  const means = useMeans(stats.data);
  // The statistics can lack a tenant that is stopped, or whose messages are all in flight.
  const notable = (controls?.fairness_keys ?? [])
    .filter((it) => it.pause || it.cooldown || workerShare(it.key) >= 1 / TOP)
    .slice(0, TOP);
  const listed = [...(stats.data?.fairness_keys ?? []), ...notable];
  // A stable order keeps each link under the pointer.
  const keys = [...new Set(listed.map((it) => it.key))].sort();
  const omitted = stats.data?.fairness_keys_omitted ?? 0;
  return (
    <Card title="Tenants" aside={omitted > 0 && <Others queue={queue} count={omitted} />} flush>
      <Loaded from={{ data: controls && stats.data, error: stats.error ?? error }}>
        {(data) => (
          <Table
            rows={keys.some(Boolean) ? keys.map((key) => summaryOf(key, data, controls)) : []}
            rowKey={(it) => it.key}
            columns={columnsOf(queue, data, workerShare, means)}
            note={
              <span class="minor">
                The fair share is what a tenant's weight entitles it to, among the tenants that have
                work. Compare it with the column before it.
              </span>
            }
            empty={
              <Empty icon="user" title="No tenant has jobs here">
                Tenants take turns, whatever their backlogs. The sender of a job names its tenant,
                for example in the header <code>x-fairness-key</code>.
              </Empty>
            }
          />
        )}
      </Loaded>
    </Card>
  );
}

function Others({ queue, count }: { queue: QueueId; count: number }) {
  const { onSubmit } = useSubmit((values) =>
    navigate("queues", queue.vhost, queue.name, "tenants", values.text("key")),
  );
  return (
    <>
      {format.plural(count, "smaller tenant")} not shown
      <form onSubmit={onSubmit}>
        <input name="key" aria-label="Open a tenant" placeholder="Open a tenant" required />
      </form>
    </>
  );
}

function columnsOf(
  queue: QueueId,
  stats: Schemas["Stats"],
  workerShare: (key: string) => number,
  means: (key: string) => Means,
): Column<Summary>[] {
  return [
    {
      label: "Tenant",
      cell: (it) => (
        <>
          <TenantLink queue={queue} name={it.key} />{" "}
          {it.control?.pause && <Badge tone="warning">paused</Badge>}{" "}
          {it.control?.cooldown && <Badge tone="warning">cooling down</Badge>}{" "}
          <span>
            <Failing tenant={it} />
          </span>
        </>
      ),
    },
    { label: "Weight", minor: true, cell: (it) => it.weight || "–" },
    {
      label: "Backlog",
      cell: (it) => (
        <Bar fraction={it.backlog / stats.counts.depth}>{format.count(it.backlog)}</Bar>
      ),
    },
    ...shareColumns(stats, workerShare),
    { label: "In flight", numeric: true, minor: true, cell: inFlightText },
    {
      label: "Rate",
      numeric: true,
      minor: true,
      cell: (it) => (it.isCounted ? format.rate(it.deliveryRate) : "–"),
    },
    {
      label: "Failures",
      numeric: true,
      cell: (it) => (
        <>
          <MeanValue of={means(it.key).failureShare} unit={format.percent} />
          {it.jobs?.failed ? <p class="muted small">{format.count(it.jobs.failed)} total</p> : null}
        </>
      ),
    },
    {
      label: "Waiting time",
      numeric: true,
      cell: (it) => (
        <>
          <MeanValue of={means(it.key).waitingTime} unit={meanDuration} />
          {/* A tenant that gets no delivery has no mean. */}
          {it.longestWaitMs != null && it.deliveryRate === 0 && (
            <p class="muted small">oldest {format.duration(it.longestWaitMs)}</p>
          )}
        </>
      ),
    },
    {
      label: "Job time",
      numeric: true,
      cell: (it) => <MeanValue of={means(it.key).jobTime} unit={meanDuration} />,
    },
  ];
}

/** The due share follows the share in the queue's unit of fairness. */
function shareColumns(
  stats: Schemas["Stats"],
  workerShare: (key: string) => number,
): Column<Summary>[] {
  const time: Column<Summary> = {
    label: "Worker time",
    minor: true,
    cell: (it) => {
      const share = it.sharesTime ? it.receivedShare : workerShare(it.key);
      return (
        <Bar fraction={share ?? 0} color="violet">
          {shareText(share)}
        </Bar>
      );
    },
  };
  const column = (label: string, field: "receivedShare" | "dueShare"): Column<Summary> => ({
    label,
    numeric: true,
    minor: true,
    cell: (it) => shareText(it[field]),
  });
  const due = column("Fair share", "dueShare");
  return stats.fairness === "time"
    ? [time, due]
    : [time, column(stats.fairness === "cost" ? "Cost" : "Deliveries", "receivedShare"), due];
}

export function shareText(share?: number | null): string {
  return share == null || Number.isNaN(share) ? "–" : format.percent(share);
}

export function Failing({ tenant }: { tenant: Summary }) {
  const failures = tenant.jobs?.failed_in_a_row ?? 0;
  if (failures < FAILING_MIN) return null;
  return <Badge tone="critical">{format.count(failures)} failures in a row</Badge>;
}

export function inFlightText({ inFlight, limit }: Summary): string {
  return format.count(inFlight) + (limit ? ` of ${format.count(limit)}` : "");
}
