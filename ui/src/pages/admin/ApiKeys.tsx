import { type Schemas, send } from "../../api/client";
import { itemsOf, useApi } from "../../api/polling";
import { Action, Dialog, DialogFooter } from "../../components/dialog";
import { Checkbox, Input, TextArea } from "../../components/fields";
import type { Values } from "../../components/form";
import { Page } from "../../components/layout";
import { PagedTable } from "../../components/PagedTable";
import { Empty } from "../../components/status";
import { Badge, Time } from "../../components/values";
import { href } from "../../state/route";
import { account } from "../../state/session";
import { ConnectionLosses } from "../ConnectionLosses";
import { Quota } from "./Quota";

type Key = Schemas["ApiKey"];

const KINDS = { produce: "Produce", consume: "Consume", track: "Track", admin: "Admin" };
const DAY_MS = 86_400_000;

export function ApiKeys() {
  return (
    <Page
      title="API keys"
      subtitle={`The grants of an unbound key apply in the virtual host ${account().grants_vhost}`}
      actions={<Create />}
    >
      <PagedTable
        path="/api/tanda/keys"
        params={{}}
        noun="key"
        rowKey={(it) => it.key_id}
        columns={[
          {
            label: "Name",
            sort: "name",
            cell: (it) => (
              <>
                <a class="name" href={href("api-keys", it.key_id)}>
                  {it.name}
                </a>
                <p class="muted small">{it.key_id}</p>
              </>
            ),
          },
          {
            label: "Virtual host",
            cell: (it) => it.vhost ?? <span class="muted">not bound</span>,
          },
          { label: "Grants", cell: (it) => <Grants of={it} /> },
          { label: "Created", minor: true, cell: (it) => <Time at={it.created_at_ms} /> },
          {
            label: "Expires",
            minor: true,
            cell: ({ expires_at_ms: at }) =>
              !at ? (
                "never"
              ) : at > Date.now() ? (
                <Time at={at} />
              ) : (
                <Badge tone="warning">expired</Badge>
              ),
          },
          {
            label: "",
            cell: (it) => (
              <>
                {!it.is_superadmin && <Edit of={it} />}
                <Revoke of={it} />
              </>
            ),
          },
        ]}
        empty={
          <Empty icon="key" title="No API keys">
            With authentication on, Fila and Amaquet clients need a key.
          </Empty>
        }
      />
    </Page>
  );
}

export function ApiKey({ id }: { id: string }) {
  const keys = useApi("/api/tanda/keys", {}, { everyMs: 0 }).data;
  const key = itemsOf(keys).find((it) => it.key_id === id);
  return (
    <Page
      title={key ? `${key.name} (${id})` : id}
      parent={["API keys", "api-keys"]}
      subtitle={key && <Grants of={key} />}
    >
      <Quota kind="key" name={id} />
    </Page>
  );
}

function Grants({ of: key }: { of: Key }) {
  if (key.is_superadmin) return <Badge tone="info">superadmin</Badge>;
  return (
    <div class="pairs">
      {key.grants.map(({ kind, pattern }) => (
        <code key={kind + pattern}>
          <span class="muted">{kind}</span> {pattern}
        </code>
      ))}
    </div>
  );
}

function GrantFields({ grants = [] }: { grants?: Key["grants"] }) {
  const patterns = (kind: string) =>
    grants.filter((it) => it.kind === kind).map((it) => it.pattern);
  return (
    <>
      <div class="fields">
        {Object.entries(KINDS).map(([kind, label]) => (
          <TextArea key={kind} name={kind} label={label} initial={patterns(kind).join("\n")} />
        ))}
      </div>
      <p class="muted small">
        One pattern on each line, such as <code>orders.*</code>. Track permits only reading the
        reports of tracked jobs, and cancelling those jobs.
      </p>
    </>
  );
}

function grantsOf(values: Values): Key["grants"] {
  const lines = (kind: string) =>
    values
      .text(kind)
      .split(/\s*\n\s*/)
      .filter(Boolean);
  return Object.keys(KINDS).flatMap((kind) => lines(kind).map((pattern) => ({ kind, pattern })));
}

function Create() {
  const run = async (values: Values) => {
    const days = values.number("days");
    if (days !== undefined && days < 1)
      throw new Error(`The lifetime must be at least 1 day, not ${days}.`);
    const body = {
      name: values.text("name"),
      is_superadmin: values.has("superadmin"),
      expires_at_ms: days && Date.now() + days * DAY_MS,
      grants: grantsOf(values),
      vhost: values.text("vhost") || undefined,
    };
    const { key } = await send("post", "/api/tanda/keys", {}, { body });
    const dialog = (
      <Dialog title="Copy the key now">
        <div class="stack">
          <p>The broker does not store the key, so it cannot show it again.</p>
          <input
            aria-label="API key"
            readOnly
            value={key}
            onFocus={(it) => it.currentTarget.select()}
          />
          <DialogFooter close="Done" />
        </div>
      </Dialog>
    );
    const notice = `The key ${body.name} was created, but its secret was not shown, so revoke it.`;
    return { dialog, notice };
  };
  return (
    <Action label="Create key" submit="Create" title="Create an API key" run={run} primary>
      <div class="fields">
        <Input name="name" label="Name" required />
        <Input name="vhost" label="Bind to virtual host" placeholder="not bound" />
        <Input name="days" label="Lifetime in days" type="number" placeholder="no limit" />
      </div>
      <GrantFields />
      <Checkbox name="superadmin" label="Superadmin: may do everything, in every virtual host" />
    </Action>
  );
}

function Edit({ of: key }: { of: Key }) {
  const run = async (values: Values) => {
    const body = { grants: grantsOf(values) };
    await send("put", "/api/tanda/keys/{id}/grants", { id: key.key_id }, { body });
    return "The grants were saved.";
  };
  return (
    <Action label="Edit" submit="Save" title={`Grants of ${key.name}`} run={run}>
      <GrantFields grants={key.grants} />
    </Action>
  );
}

function Revoke({ of: key }: { of: Key }) {
  const run = async () => {
    await send("delete", "/api/tanda/keys/{id}", { id: key.key_id });
    return "The key was revoked.";
  };
  return (
    <Action label="Revoke" title={`Revoke ${key.name}?`} run={run} danger>
      <p>The connections and sessions that use this key end at once. You cannot undo this.</p>
      <ConnectionLosses of={{ key_id: key.key_id }} />
    </Action>
  );
}
