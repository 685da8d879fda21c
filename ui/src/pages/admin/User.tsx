// One user and their permissions.

import { type Schemas, send } from "../../api/client";
import { itemsOf, useApi } from "../../api/polling";
import { Action } from "../../components/dialog";
import { Input, VhostSelect } from "../../components/fields";
import type { Values } from "../../components/form";
import { Card, Page } from "../../components/layout";
import { Empty, Loaded } from "../../components/status";
import { Table } from "../../components/Table";
import { ConnectionLosses } from "../ConnectionLosses";
import { Quota } from "./Quota";
import { EditUser, Tags } from "./Users";

type Permission = Schemas["Permission"];

export function User({ name }: { name: string }) {
  const user = useApi("/api/users/{name}", { name }, { everyMs: 10_000 });
  const actions = user.data && (
    <>
      <EditUser user={user.data} />
      <Delete name={name} />
    </>
  );
  return (
    <Page
      title={name}
      parent={["Users", "users"]}
      subtitle={user.data && <Tags tags={user.data.tags} />}
      actions={actions}
    >
      <Loaded from={user}>
        {() => (
          <>
            <Permissions name={name} />
            <Quota kind="user" name={name} />
          </>
        )}
      </Loaded>
    </Page>
  );
}

function Permissions({ name }: { name: string }) {
  const list = useApi("/api/users/{name}/permissions", { name }, { everyMs: 10_000 });
  const pattern = (text: string) => (text ? <code>{text}</code> : <span class="muted">none</span>);
  return (
    <Card title="Permissions" aside={<Grant user={name} />} flush>
      <Loaded from={list}>
        {(data) => (
          <Table
            rows={itemsOf(data)}
            rowKey={(it) => it.vhost}
            columns={[
              { label: "Virtual host", cell: (it) => <span class="name">{it.vhost}</span> },
              { label: "Configure", cell: (it) => pattern(it.configure) },
              { label: "Write", cell: (it) => pattern(it.write) },
              { label: "Read", cell: (it) => pattern(it.read) },
              {
                label: "",
                cell: (it) => (
                  <>
                    <Grant user={name} old={it} />
                    <Clear permission={it} />
                  </>
                ),
              },
            ]}
            empty={
              <Empty icon="vhost" title="No permissions">
                The user's clients cannot connect until the user has access to a virtual host.
              </Empty>
            }
          />
        )}
      </Loaded>
    </Card>
  );
}

function Grant({ user, old }: { user: string; old?: Permission }) {
  const run = async (values: Values) => {
    const vhost = old?.vhost ?? values.text("vhost");
    const body = {
      configure: values.text("configure"),
      write: values.text("write"),
      read: values.text("read"),
    };
    const only = old ? "present" : "absent";
    await send("put", "/api/permissions/{vhost}/{user}", { vhost, user }, { body, only });
    return "The permissions were saved.";
  };
  const title = `Permissions of ${user}${old ? ` in ${old.vhost}` : ""}`;
  return (
    <Action label={old ? "Edit" : "Grant access"} submit="Save" title={title} run={run}>
      {!old && <VhostSelect />}
      <p class="muted">
        Each field is a regular expression over the names of queues and exchanges. An empty field
        allows nothing.
      </p>
      <Input name="configure" label="Configure" initial={old?.configure ?? ".*"} />
      <Input name="write" label="Write" initial={old?.write ?? ".*"} />
      <Input name="read" label="Read" initial={old?.read ?? ".*"} />
    </Action>
  );
}

function Clear({ permission }: { permission: Permission }) {
  const run = async () => {
    await send("delete", "/api/permissions/{vhost}/{user}", permission);
    return "The permissions were removed.";
  };
  return (
    <Action label="Remove" title={`Remove access to ${permission.vhost}?`} run={run} danger>
      <p>The clients of {permission.user} can no longer use this virtual host.</p>
    </Action>
  );
}

function Delete({ name }: { name: string }) {
  const run = async () => {
    await send("delete", "/api/users/{name}", { name });
    return { notice: "The user was deleted.", page: ["users"] };
  };
  return (
    <Action label="Delete" title={`Delete ${name}?`} run={run} danger>
      <p>The user's connections and sessions end at once.</p>
      <ConnectionLosses of={{ user: name }} />
    </Action>
  );
}
