import { send } from "../../api/client";
import type { VhostInfo } from "../../api/objects";
import { Action } from "../../components/dialog";
import { Input, Select } from "../../components/fields";
import type { Values } from "../../components/form";
import { Page } from "../../components/layout";
import { PagedTable } from "../../components/PagedTable";
import { PlannedAction } from "../../components/PlannedAction";
import { Empty, Notice } from "../../components/status";
import { Count, Link } from "../../components/values";
import * as format from "../../format";
import { account } from "../../state/session";
import { countedDeletion } from "../countedDeletion";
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
    const only = vhost ? "present" : "absent";
    await send("put", "/api/vhosts/{name}", { name }, { body, only });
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
          options={["", "classic", "quorum"]}
          placeholder="the broker's default"
          initial={vhost?.metadata.default_queue_type ?? ""}
        />
      </div>
    </Action>
  );
}

function Delete({ name }: { name: string }) {
  // The broker keeps the default virtual host, and the one that Fila serves.
  if (name === "/" || name === account().grants_vhost) return null;
  const plan = () =>
    countedDeletion({
      count: () => send("get", "/api/vhosts/{name}", { name }),
      describe: (vhost) => (
        <>
          <p>
            Deleting the virtual host removes{" "}
            <strong>{format.plural(vhost.messages, "job")}</strong>, including dead letters, and all
            its queues, exchanges, policies and stored keys. The broker revokes the API keys bound
            to it, and closes its connections. You cannot undo this.
          </p>
          <Uncounted vhost={vhost} />
          <Input name="name" label="Type its name to confirm" required />
        </>
      ),
      async run(limit, values) {
        if (values.text("name") !== name.trim()) throw new Error(`Type “${name}” to confirm.`);
        const query = { "if-jobs-at-most": limit?.messages };
        await send("delete", "/api/vhosts/{name}", { name }, { query });
        return "The virtual host was deleted.";
      },
    });
  return <PlannedAction label="Delete" title={`Delete ${name}?`} plan={plan} danger />;
}
