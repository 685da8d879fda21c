import { useApi } from "../api/polling";
import { Card, Page } from "../components/layout";
import { Search, useCursor } from "../components/paging";
import { Empty, Loaded } from "../components/status";
import { Table } from "../components/Table";
import { Badge, Link } from "../components/values";
import * as format from "../format";
import { scope, vhostNames } from "../state/preferences";
import { setFilters, useFilters } from "../state/route";
import { useStore } from "../state/store";

export function StoredKeys() {
  const [first] = useStore(vhostNames);
  const vhost = scope.value || first;
  const text = useFilters().name ?? "";
  const { cursor, reset, pager } = useCursor();
  const query = { cursor, match: /[*?]|^$/.test(text) ? text : `*${text}*` };
  const path = "/api/tanda/vhosts/{vhost}/store";
  const page = useApi(path, vhost ? { vhost } : null, { query, everyMs: 10_000 });
  if (!vhost) {
    return (
      <Page title="Keys and values">
        <Empty icon="vhost" title="No virtual host is available" />
      </Page>
    );
  }
  return (
    <Page title="Keys and values" subtitle={`Amaquet's store in the virtual host ${vhost}`}>
      <Card flush>
        <div class="toolbar">
          <Search
            label="Filter by name or glob"
            value={text}
            onSearch={(next) => {
              setFilters({ name: next });
              reset();
            }}
          />
        </div>
        <Loaded from={page}>
          {({ keys, next_cursor }) => (
            <Table
              rows={keys}
              rowKey={(it) => it.name}
              columns={[
                { label: "Key", cell: (it) => <Link to={["store", vhost, it.name]} /> },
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
                  {next_cursor
                    ? "The search covered only part of the store. The next page continues it."
                    : "Values, counters, collections and locks of Amaquet clients appear here."}
                </Empty>
              }
            />
          )}
        </Loaded>
        {pager(page.data?.next_cursor)}
      </Card>
    </Page>
  );
}
