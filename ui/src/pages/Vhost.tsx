import { Page } from "../components/layout";
import { AttentionCard, useAttention } from "./Attention";
import { Quota } from "./admin/Quota";
import { LongestQueues } from "./overview/LongestQueues";
import { VhostTotals } from "./overview/Totals";

export function Vhost({ name }: { name: string }) {
  return (
    <Page title={name} parent={["Virtual hosts", "vhosts"]}>
      <AttentionCard from={useAttention(name)} vhost={name} />
      <VhostTotals vhost={name} />
      <LongestQueues vhost={name} />
      <Quota kind="vhost" name={name} />
    </Page>
  );
}
