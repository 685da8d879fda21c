import type { Schemas } from "../api/client";
import { useApi } from "../api/polling";
import { Card, Page } from "../components/layout";
import { ThrottleLink } from "../components/links";
import { useCursor } from "../components/paging";
import { Empty, Loaded } from "../components/status";
import { Table } from "../components/Table";
import * as format from "../format";

const WINDOWS: Record<number, string> = { 1000: "second", 60000: "minute", 3600000: "hour" };

export function limitText(limit: Schemas["ThrottleLimit"]): string {
  const window = WINDOWS[limit.window_ms] ?? format.duration(limit.window_ms);
  return `${format.count(limit.max_deliveries)} per ${window}`;
}

export function keyText(parts: Schemas["KeyPart"][]): string {
  const noun = (kind: string) => (kind === "fairness_key" ? "tenant" : format.words(kind));
  return parts.map(({ kind, name }) => `${noun(kind)} ${name}`.trim()).join(", ");
}

/** Declarations that disagree on the key or the unit are separate throttles with one name. */
function variantOf(throttle: Schemas["ScopedThrottle"], all: Schemas["ScopedThrottle"][]) {
  const { vhost, name, key, counts } = throttle;
  if (all.filter((it) => it.vhost === vhost && it.name === name).length < 2) return undefined;
  const parts = key.map((it) => it.kind.replace("_", "-") + (it.name && `:${it.name}`));
  return { key: parts.join(","), counts };
}

export function Throttles() {
  const { cursor, pager } = useCursor();
  const list = useApi("/api/tanda/throttles", {}, { query: { cursor }, everyMs: 5000 });
  return (
    <Page
      title="Throttles"
      subtitle="Rate limits on deliveries or their cost, shared by all consumers."
    >
      <Card flush>
        <Loaded from={list}>
          {({ throttles }) => (
            <Table
              rows={throttles}
              rowKey={(it) => JSON.stringify([it.vhost, it.name, it.key, it.counts])}
              columns={[
                {
                  label: "Name",
                  cell: (it) => (
                    <ThrottleLink
                      vhost={it.vhost}
                      name={it.name}
                      variant={variantOf(it, throttles)}
                    />
                  ),
                },
                { label: "Virtual host", cell: (it) => it.vhost ?? "all" },
                { label: "Limits", cell: (it) => it.limits.map(limitText).join(", ") },
                { label: "Counts", minor: true, cell: (it) => it.counts },
                { label: "Key", minor: true, cell: (it) => keyText(it.key) || "–" },
                {
                  label: "Declarations",
                  numeric: true,
                  minor: true,
                  cell: (it) => it.declaring_subscribers,
                },
              ]}
              empty={
                <Empty icon="throttle" title="No throttles">
                  A consumer declares a throttle when it subscribes, and a policy can add one to any
                  queue.
                </Empty>
              }
            />
          )}
        </Loaded>
        {pager(list.data?.next_cursor)}
      </Card>
    </Page>
  );
}
