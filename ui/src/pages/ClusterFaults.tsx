// The faults of a cluster's links. The banners above the page say what to do about them.

import type { Schemas } from "../api/client";
import { Card } from "../components/layout";
import { Table } from "../components/Table";
import { Badge } from "../components/values";
import * as format from "../format";

const LABELS: Record<string, string> = {
  dns: "DNS failure",
  blocked: "blocked port",
  large_packets: "large packets lost",
  loss: "packet loss",
};

export const faultLabel = (fault: string): string => LABELS[fault] ?? format.words(fault);

export function FaultyLinks({ links }: { links: Schemas["FaultyLink"][] }) {
  return (
    <Card title="Faulty links" flush>
      <Table
        rows={links}
        rowKey={(it) => [it.from, it.to, it.fault].join()}
        columns={[
          { label: "Link", cell: (it) => `From node ${it.from} to node ${it.to}` },
          { label: "Fault", cell: (it) => <Badge tone="warning">{faultLabel(it.fault)}</Badge> },
        ]}
        empty={null}
      />
    </Card>
  );
}
