import { useState } from "preact/hooks";
import { type Schemas, urlOf } from "../api/client";
import { useScan } from "../api/scan";
import { Card, Page } from "../components/layout";
import { Search } from "../components/paging";
import { Empty, Failure, Loaded } from "../components/status";
import { Table } from "../components/Table";
import { Badge, Link } from "../components/values";
import * as format from "../format";
import { scope, vhostNames } from "../state/preferences";
import { setFilters, useFilters } from "../state/route";
import { useStore } from "../state/store";

type KeyPage = Schemas["StoredKeys"] & { source: number };

const BATCH = 50;

export function StoredKeys() {
  const all = useStore(vhostNames);
  const vhosts = scope.value ? [scope.value] : all;
  const text = useFilters().name ?? "";
  if (vhosts.length === 0) {
    return (
      <Page title="Keys and values">
        <Empty icon="vhost" title="No virtual host is available" />
      </Page>
    );
  }
  const place = vhosts.length > 1 ? "all virtual hosts" : `the virtual host ${vhosts[0]}`;
  return (
    <Page title="Keys and values" subtitle={`Amaquet's store in ${place}`}>
      <Card flush>
        <div class="toolbar">
          <Search
            label="Filter by name or glob"
            value={text}
            onSearch={(name) => setFilters({ name })}
          />
        </div>
        <Keys key={text} vhosts={vhosts} text={text.trim()} />
      </Card>
    </Page>
  );
}

function Keys({ vhosts, text }: { vhosts: string[]; text: string }) {
  const [wanted, setWanted] = useState(BATCH);
  const match = /[*?]|^$/.test(text) ? text : `*${text}*`;
  const urls = vhosts.map((vhost) =>
    urlOf("/api/tanda/vhosts/{vhost}/store", { vhost }, { match }),
  );
  const keysOf = (pages: KeyPage[] = []) =>
    pages.flatMap(({ keys, source }) => keys.map((it) => ({ ...it, vhost: vhosts[source] ?? "" })));
  const scan = useScan<KeyPage>(urls, (pages) => keysOf(pages).length < wanted, 10_000);
  const rowKey = (it: Schemas["StoredKey"] & { vhost: string }) =>
    JSON.stringify([it.vhost, it.name]);
  // A scan can return a key twice.
  const keys = [...new Map(keysOf(scan.data).map((it) => [rowKey(it), it])).values()];
  return (
    <Loaded from={keys.length > 0 || scan.isComplete ? scan : { error: scan.error }}>
      {() => (
        <>
          <Table
            rows={keys}
            rowKey={rowKey}
            columns={[
              { label: "Key", cell: (it) => <Link to={["store", it.vhost, it.name]} /> },
              vhosts.length > 1 && { label: "Virtual host", cell: (it) => it.vhost },
              { label: "Type", cell: (it) => <Badge>{it.type}</Badge> },
              {
                label: "Expires",
                numeric: true,
                cell: ({ ttl_ms: ms }) =>
                  ms == null ? <span class="muted">never</span> : `in ${format.duration(ms)}`,
              },
            ]}
            empty={
              <Empty icon="store" title="No keys found">
                The values, counters, collections and locks that you may read appear here.
              </Empty>
            }
          />
          <Failure message={scan.error?.message} />
          {!scan.isComplete && (
            <div class="pager">
              <span class="muted" role="status">
                {scan.isRunning && "Searching: "}
                {format.plural(keys.length, "key")} so far
              </span>
              <button type="button" onClick={() => setWanted(keysOf(scan.data).length + BATCH)}>
                Find more
              </button>
            </div>
          )}
        </>
      )}
    </Loaded>
  );
}
