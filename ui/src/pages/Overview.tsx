import type { Schemas } from "../api/client";
import { useApi } from "../api/polling";
import { Page } from "../components/layout";
import { Loaded, Notice } from "../components/status";
import { Badge, Prose } from "../components/values";
import * as format from "../format";
import { scope } from "../state/preferences";
import { account } from "../state/session";
import { AttentionCard, toneOf, useAttention } from "./Attention";
import { BrokerCharts } from "./overview/BrokerCharts";
import { LongestQueues } from "./overview/LongestQueues";
import { NodeCards } from "./overview/NodeCards";
import { TOTALS_MS, Totals, VhostTotals } from "./overview/Totals";
import { isClusterNode } from "./scope";
import { TenantSearch } from "./tenant/TenantSearch";

export function Overview() {
  const vhost = scope.value;
  const overview = useApi("/api/overview", {}, { everyMs: TOTALS_MS });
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
    <Page title="Overview" subtitle={subtitle} actions={<TenantSearch />}>
      <AttentionCard from={attention} vhost={vhost} />
      <Loaded from={overview}>
        {(data) => (
          <>
            {vhost ? <VhostTotals vhost={vhost} /> : <Totals overview={data} />}
            {/* The charts cover the whole broker, so they never follow a virtual host's totals. */}
            {vhost && <LongestQueues vhost={vhost} />}
            {account().can_monitor && <BrokerCharts overview={data} isScoped={Boolean(vhost)} />}
            {!vhost && <LongestQueues vhost="" />}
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
