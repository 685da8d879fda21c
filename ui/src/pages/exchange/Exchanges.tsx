import { send } from "../../api/client";
import { Action } from "../../components/dialog";
import { Checkbox, Input, Select, TextArea, VhostSelect } from "../../components/fields";
import type { Values } from "../../components/form";
import { Page } from "../../components/layout";
import { PagedTable } from "../../components/PagedTable";
import { Empty } from "../../components/status";
import { Badge, Count, Link, Rate } from "../../components/values";
import { href } from "../../state/route";
import { account } from "../../state/session";
import { scoped, useVhostColumn } from "../scope";

const TYPES = [
  "direct",
  "topic",
  "fanout",
  "headers",
  "x-delayed-message",
  "x-consistent-hash",
  "x-local-random",
];

export function Exchanges() {
  return (
    <Page title="Exchanges" actions={account().can_configure && <CreateExchange />}>
      <PagedTable
        {...scoped("/api/exchanges", "/api/exchanges/{vhost}")}
        noun="exchange"
        rowKey={(it) => href(it.vhost ?? "", it.name)}
        columns={[
          {
            label: "Name",
            sort: "name",
            cell: (it) => <Link to={["exchanges", it.vhost ?? "", it.name || "amq.default"]} />,
          },
          useVhostColumn(),
          { label: "Type", sort: "type", minor: true, cell: (it) => <Badge>{it.type}</Badge> },
          {
            label: "In",
            sort: "message_stats.publish_in_details.rate",
            numeric: true,
            cell: (it) => <Rate of={it.message_stats?.publish_in_details} />,
          },
          {
            label: "Out",
            sort: "message_stats.publish_out_details.rate",
            numeric: true,
            minor: true,
            cell: (it) => <Rate of={it.message_stats?.publish_out_details} />,
          },
          {
            label: "Unroutable",
            sort: "unroutable.count",
            numeric: true,
            minor: true,
            cell: (it) => <Count value={it.unroutable?.count} />,
          },
        ]}
        empty={<Empty icon="exchange" title="No exchanges" />}
      />
    </Page>
  );
}

function CreateExchange() {
  const run = async (values: Values) => {
    const [vhost, name] = [values.text("vhost"), values.text("name")];
    const body = {
      type: values.text("type"),
      durable: values.has("durable"),
      auto_delete: values.has("auto_delete"),
      internal: values.has("internal"),
      arguments: values.object("arguments"),
    };
    await send("put", "/api/exchanges/{vhost}/{name}", { vhost, name }, { body, only: "absent" });
    return { notice: "The exchange was created.", page: ["exchanges", vhost, name] };
  };
  return (
    <Action label="Create exchange" submit="Create" title="Create an exchange" run={run} primary>
      <Input name="name" label="Name" required />
      <div class="fields">
        <VhostSelect />
        <Select name="type" label="Type" options={TYPES} />
      </div>
      <TextArea
        name="arguments"
        label="Arguments"
        placeholder='{"alternate-exchange": "unrouted"}'
      />
      <div class="fields">
        <Checkbox name="durable" label="Durable" initial />
        <Checkbox name="auto_delete" label="Auto-delete" />
        <Checkbox name="internal" label="Internal" />
      </div>
    </Action>
  );
}
