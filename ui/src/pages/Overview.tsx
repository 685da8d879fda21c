import type { Schemas } from "../api/client";
import { useApi } from "../api/polling";
import { Chart } from "../components/Chart";
import { Card, Page } from "../components/layout";
import { Loaded, Notice } from "../components/status";
import { Badge, Prose } from "../components/values";
import * as format from "../format";
import { scope } from "../state/preferences";
import { account } from "../state/session";
import { AttentionCard, toneOf, useAttention } from "./Attention";
import { LongestQueues } from "./overview/LongestQueues";
import { NodeCards } from "./overview/NodeCards";
import { Totals, VhostTotals } from "./overview/Totals";
import { isClusterNode } from "./scope";
import { RATES, STATES } from "./states";

export function Overview() {
  const vhost = scope.value;
  const overview = useApi("/api/overview", {});
  const attention = useAttention(vhost);
  const health = useApi("/api/tanda/health", {}, { everyMs: 5000 }).data;
  const subtitle = health && (
    <span class="actions">
      <Status node={health.status} attention={attention.error ? undefined : attention.data} />
      {vhost && `Virtual host ${vhost} · `}
      Version {health.version}
      {!isClusterNode(overview.data?.node) && ` · up ${format.duration(health.uptime_ms)}`}
    </span>
  );
  return (
    <Page title="Overview" subtitle={subtitle}>
      <AttentionCard from={attention} vhost={vhost} />
      <Loaded from={overview}>
        {(data) => (
          <>
            {vhost ? <VhostTotals vhost={vhost} /> : <Totals overview={data} />}
            {account().can_monitor && (
              <History isPaused={Boolean(data.object_totals.unavailable_queues)} />
            )}
            <LongestQueues vhost={vhost} />
            {account().can_monitor && <NodeCards overview={data} />}
          </>
        )}
      </Loaded>
      {account().is_administrator &&
        health?.warnings.map((text) => (
          <Notice key={text} tone="warning" title="Check the configuration">
            <p>
              <Prose text={text} />
            </p>
          </Notice>
        ))}
    </Page>
  );
}

/** Says "healthy" only if the node is, and the broker has checked every queue. */
function Status({ node, attention }: { node: string; attention?: Schemas["Attention"] }) {
  if (node !== "ok") {
    return (
      <Badge tone={node === "restricted" ? "warning" : "critical"}>{format.words(node)}</Badge>
    );
  }
  if (attention?.status === "ok") return <Badge tone="ok">healthy</Badge>;
  if (!attention?.items[0]) return <Badge>state unknown</Badge>;
  const count = attention.items.length + attention.omitted;
  return (
    <Badge tone={toneOf(attention.items[0].state)}>
      {format.plural(count, "queue")} {count === 1 ? "needs" : "need"} attention
    </Badge>
  );
}

function History({ isPaused }: { isPaused: boolean }) {
  const aside = isPaused ? (
    <Badge tone="warning">paused during the outage</Badge>
  ) : (
    scope.value && "all virtual hosts"
  );
  const history = useApi("/api/tanda/history", {}).data?.samples ?? [];
  const samples = history.map((it) => ({
    ...it,
    publish: it.publish_rate,
    deliver: it.deliver_rate,
    ack: it.ack_rate,
    inFlight: it.unacknowledged,
  }));
  return (
    <div class="columns">
      <Card title="Message rates" aside={aside}>
        <Chart label="Rates over time" series={RATES} samples={samples} unit={format.rate} />
      </Card>
      <Card title="Where messages are" aside={aside}>
        <Chart
          label="Depths over time"
          series={STATES}
          samples={samples}
          unit={format.count}
          stacked
        />
      </Card>
    </div>
  );
}
