import { useState } from "preact/hooks";
import type { Schemas } from "../api/client";
import { useApi } from "../api/polling";
import { Card, Page } from "../components/layout";
import { Pager } from "../components/paging";
import { Empty, Loaded } from "../components/status";
import { Table } from "../components/Table";
import { Badge } from "../components/values";
import * as format from "../format";

const PAGE_SIZE = 50;
const VALUE_BYTES_MAX = 16_384;
/** The headings of an entry's name and value. */
const HEADINGS: Record<string, [string | undefined, string]> = {
  map: ["Field", "Value"],
  list: ["Index", "Item"],
  set: [undefined, "Member"],
  ranking: ["Member", "Score"],
};

export function StoredKey({ vhost, name }: { vhost: string; name: string }) {
  const [page, setPage] = useState(1);
  const path = "/api/tanda/vhosts/{vhost}/store/{key}";
  const value = useApi(path, { vhost, key: name }, { query: { page }, everyMs: 5000 });
  const { key, length = 0, too_large } = value.data ?? {};
  const pages = too_large ? 1 : Math.ceil(length / PAGE_SIZE);
  const subtitle = key && (
    <span class="badges">
      <Badge>virtual host {vhost}</Badge>
      <Badge>{key.type in HEADINGS ? `${key.type} of ${format.count(length)}` : key.type}</Badge>
      {key.ttl_ms != null && <Badge tone="info">expires in {format.duration(key.ttl_ms)}</Badge>}
    </span>
  );
  return (
    <Page title={name} parent={["Keys and values", "store"]} subtitle={subtitle}>
      <Card flush>
        <Loaded from={value}>{(data) => <Entries value={data} />}</Loaded>
        <Pager
          label={`Page ${format.count(page)} of ${format.count(pages)}`}
          onPrevious={page > 1 ? () => setPage(page - 1) : undefined}
          onNext={page < pages ? () => setPage(page + 1) : undefined}
        />
      </Card>
    </Page>
  );
}

function Entries({ value }: { value: Schemas["StoredValue"] }) {
  if (value.key.type === "lock") return <Empty icon="key" title="A client holds this lock" />;
  if (value.too_large) {
    return (
      <Empty icon="store" title={`The ${value.key.type} is too large to show`}>
        Read it with an Amaquet client.
      </Empty>
    );
  }
  const [name, label] = HEADINGS[value.key.type] ?? [undefined, "Value"];
  return (
    <Table
      rows={value.entries}
      rowKey={(it) => it.name ?? it.value}
      columns={[
        name !== undefined && { label: name, cell: (it) => <span class="name">{it.name}</span> },
        {
          label,
          cell: (it) => (
            <>
              <p class="preview text">{it.value}</p>
              {it.bytes > VALUE_BYTES_MAX && <Badge>first {format.bytes(VALUE_BYTES_MAX)}</Badge>}
            </>
          ),
        },
        { label: "Encoding", minor: true, cell: (it) => it.encoding },
        { label: "Size", numeric: true, minor: true, cell: (it) => format.bytes(it.bytes) },
      ]}
      empty={<Empty icon="store" title="This page has no entries" />}
    />
  );
}
