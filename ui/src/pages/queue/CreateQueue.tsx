// The form for a new queue, generated from the broker's table of settings.

import { useState } from "preact/hooks";
import { send } from "../../api/client";
import { useApi } from "../../api/polling";
import { Action } from "../../components/dialog";
import { Input, Select, VhostSelect } from "../../components/fields";
import type { Values } from "../../components/form";
import { account } from "../../state/session";
import { SettingGroups } from "./SettingField";
import { readChanges, type Spec } from "./settingValues";

const TYPE = "queue-type";
/** The type of `tanda queue create`, and the only one that keeps failed jobs by default. */
const DEFAULT_TYPE = "fila";

export function CreateQueue() {
  const table = useApi("/api/tanda/queue-settings", {}, { everyMs: 0 }).data;
  if (!table || !account().can_configure) return null;
  const maySetScripts = account().is_administrator || account().kind !== "user";
  const specs = table.settings.filter((it) => maySetScripts || it.type !== "script");
  const run = async (values: Values) => {
    const queue = { vhost: values.text("vhost"), name: values.text("name") };
    const settings = readChanges(specs, values);
    if (settings[TYPE] === DEFAULT_TYPE) {
      await send("post", "/api/tanda/vhosts/{vhost}/queues/{name}/settings", queue, {
        body: settings,
      });
    } else {
      // A declaration stores the arguments that AMQP clients will declare again.
      const given = specs.filter((it) => it.argument && it.name in settings);
      const body = {
        durable: settings.durable !== false,
        auto_delete: settings["auto-delete"] === true,
        arguments: Object.fromEntries(given.map((it) => [it.argument, settings[it.name]])),
      };
      await send("put", "/api/queues/{vhost}/{name}", queue, { body, only: "absent" });
    }
    return { notice: "The queue was created.", page: ["queues", queue.vhost, queue.name] };
  };
  return (
    <Action label="Create queue" submit="Create" title="Create a queue" run={run} primary>
      <Fields specs={specs} />
    </Action>
  );
}

function Fields({ specs }: { specs: Spec[] }) {
  const [type, setType] = useState(DEFAULT_TYPE);
  const typeSpec = specs.find((it) => it.name === TYPE);
  return (
    <>
      <Input name="name" label="Name" required />
      <div class="fields">
        <VhostSelect />
        <Select
          name={TYPE}
          label="Type"
          options={typeSpec?.choices ?? []}
          initial={type}
          onValue={setType}
        />
      </div>
      <p class="muted" aria-live="polite">
        {type === DEFAULT_TYPE
          ? "The queue retries a failed job, and then moves it to a dead-letter queue."
          : "Without a dead-letter target, the queue drops a job that runs out of attempts."}
      </p>
      <SettingGroups
        specs={specs.filter((it) => it !== typeSpec)}
        fallbackOf={(it) => it.defaults[type]}
      />
    </>
  );
}
