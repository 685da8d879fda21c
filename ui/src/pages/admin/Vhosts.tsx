import { send } from "../../api/client";
import type { VhostInfo } from "../../api/objects";
import { itemsOf } from "../../api/polling";
import { Action } from "../../components/dialog";
import { Input, Select } from "../../components/fields";
import type { Values } from "../../components/form";
import { Page } from "../../components/layout";
import { PagedTable } from "../../components/PagedTable";
import { type Plan, PlannedAction } from "../../components/PlannedAction";
import { Empty, Notice } from "../../components/status";
import { Count, Link } from "../../components/values";
import * as format from "../../format";
import { account } from "../../state/session";
import { Tags } from "./Users";

export function Vhosts() {
  return (
    <Page title="Virtual hosts" actions={<Edit />}>
      <PagedTable
        path="/api/vhosts"
        params={{}}
        noun="virtual host"
        rowKey={(it) => it.name}
        columns={[
          { label: "Name", sort: "name", cell: (it) => <Link to={["vhosts", it.name]} /> },
          { label: "Description", minor: true, cell: (it) => <p>{it.description}</p> },
          { label: "Jobs", numeric: true, cell: (it) => <Count value={it.messages} /> },
          { label: "Tags", minor: true, cell: (it) => <Tags tags={it.tags} /> },
          { label: "Default queue type", minor: true, cell: (it) => it.default_queue_type },
          {
            label: "",
            cell: (it) => (
              <>
                <Edit vhost={it} />
                <Delete name={it.name} />
              </>
            ),
          },
        ]}
        empty={<Empty icon="vhost" title="No virtual hosts" />}
      />
    </Page>
  );
}

function Uncounted({ vhost }: { vhost: VhostInfo }) {
  if (!vhost.unavailable_queues) return null;
  const queues = format.plural(vhost.unavailable_queues, "unavailable queue");
  return <Notice tone="warning" title={`The jobs of ${queues} are not counted.`} />;
}

function Edit({ vhost }: { vhost?: VhostInfo }) {
  const run = async (values: Values) => {
    const body = {
      description: values.text("description"),
      tags: values.list("tags"),
      default_queue_type: values.text("type"),
    };
    const name = vhost?.name ?? values.text("name");
    // A PUT would replace the default queue type of an existing one without a warning.
    const existing = vhost
      ? []
      : itemsOf(await send("get", "/api/vhosts", {}, { query: { name, columns: "name" } }));
    if (existing.some((it) => it.name === name))
      throw new Error(`The virtual host ${name} already exists.`);
    await send("put", "/api/vhosts/{name}", { name }, { body });
    return "The virtual host was saved.";
  };
  const label = vhost ? "Edit" : "Add virtual host";
  const title = vhost ? `Edit ${vhost.name}` : label;
  return (
    <Action label={label} submit="Save" title={title} run={run} primary={!vhost}>
      {!vhost && <Input name="name" label="Name" required />}
      <Input name="description" label="Description" initial={vhost?.description} />
      <div class="fields">
        <Input
          name="tags"
          label="Tags"
          hint="Separated by commas."
          initial={vhost?.tags.join(", ")}
        />
        <Select
          name="type"
          label="Default queue type"
          options={["classic", "quorum"]}
          initial={vhost?.default_queue_type}
        />
      </div>
    </Action>
  );
}

function Delete({ name }: { name: string }) {
  // The broker keeps the default virtual host, and the one that Fila serves.
  if (name === "/" || name === account().grants_vhost) return null;
  const run = async (values: Values) => {
    if (values.text("name") !== name) throw new Error(`Type “${name}” to confirm.`);
    await send("delete", "/api/vhosts/{name}", { name });
    return "The virtual host was deleted.";
  };
  const plan = async (): Promise<Plan> => {
    const vhost = await send("get", "/api/vhosts/{name}", { name });
    const effects = (
      <>
        <p>
          Deleting the virtual host removes <strong>{format.plural(vhost.messages, "job")}</strong>,
          including dead letters, and all its queues, exchanges, policies and stored keys. The
          broker revokes the API keys bound to it, and closes its connections. You cannot undo this.
        </p>
        <Uncounted vhost={vhost} />
        <Input name="name" label="Type its name to confirm" required />
      </>
    );
    return { effects, run };
  };
  return <PlannedAction label="Delete" title={`Delete ${name}?`} plan={plan} danger />;
}
