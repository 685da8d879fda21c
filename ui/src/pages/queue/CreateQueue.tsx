// The form for a new queue, generated from the broker's table of settings.

import { useState } from "preact/hooks";
import { send } from "../../api/client";
import { useApi } from "../../api/polling";
import { Action } from "../../components/dialog";
import { Input, Select, VhostSelect } from "../../components/fields";
import type { Values } from "../../components/form";
import { navigate } from "../../state/route";
import { account } from "../../state/session";
import { SettingGroups } from "./SettingField";
import { readChanges, type Spec } from "./settingValues";

const TYPE = "queue-type";

export function CreateQueue() {
  const table = useApi("/api/tanda/queue-settings", {}, { everyMs: 0 }).data;
  if (!table || !account().can_configure) return null;
  const maySetScripts = account().is_administrator || account().kind !== "user";
  const specs = table.settings.filter((it) => maySetScripts || it.type !== "script");
  const run = async (values: Values) => {
    const queue = { vhost: values.text("vhost"), name: values.text("name") };
    const settings = readChanges(specs, values);
    if (settings[TYPE] === "fila") {
      await send("post", "/api/tanda/vhosts/{vhost}/queues/{name}/settings", queue, {
        body: settings,
      });
    } else {
      // A declaration takes the virtual host's default type.
      const given = specs.filter((it) => it.argument && it.name in settings);
      const body = {
        durable: settings.durable !== false,
        auto_delete: settings["auto-delete"] === true,
        arguments: Object.fromEntries(given.map((it) => [it.argument, settings[it.name]])),
      };
      await send("put", "/api/queues/{vhost}/{name}", queue, { body });
    }
    navigate("queues", queue.vhost, queue.name);
    return "The queue was created.";
  };
  return (
    <Action label="Create queue" submit="Create" title="Create a queue" run={run} primary>
      <Fields specs={specs} />
    </Action>
  );
}

function Fields({ specs }: { specs: Spec[] }) {
  const [type, setType] = useState("");
  const typeSpec = specs.find((it) => it.name === TYPE);
  return (
    <>
      <Input name="name" label="Name" required />
      <div class="fields">
        <VhostSelect />
        <div onChange={(event) => setType((event.target as HTMLSelectElement).value)}>
          <Select
            name={TYPE}
            label="Type"
            hint={typeSpec?.help}
            options={["", ...(typeSpec?.choices ?? [])]}
            placeholder="the virtual host's default"
          />
        </div>
      </div>
      <SettingGroups
        specs={specs.filter((it) => it !== typeSpec)}
        fallbackOf={(it) => defaultOf(it, type)}
      />
    </>
  );
}

/** A virtual host's default type is classic or quorum. */
function defaultOf({ defaults }: Spec, type: string): unknown {
  if (type) return defaults[type];
  return defaults.classic === defaults.quorum ? defaults.classic : undefined;
}
