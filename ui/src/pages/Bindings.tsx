// The bindings of a queue or an exchange.

import { useMay } from "../api/access";
import { type Schemas, send } from "../api/client";
import { isRunning } from "../api/objects";
import { itemsOf, useApi } from "../api/polling";
import { Action } from "../components/dialog";
import { Input, Select, TextArea } from "../components/fields";
import type { Values } from "../components/form";
import type { Column } from "../components/Table";
import { Badge, Link, Pairs } from "../components/values";
import { account } from "../state/session";

type Binding = Schemas["Binding"];

const TO_QUEUE = "/api/bindings/{vhost}/e/{source}/q/{queue}";
const TO_EXCHANGE = "/api/bindings/{vhost}/e/{source}/e/{destination}";

export const bindingKey = (it: Binding) =>
  JSON.stringify([it.source, it.destination_type, it.destination, it.properties_key]);

/** `end` is the end of the bindings that the page is not about. */
export function bindingColumns(
  vhost: string,
  end: "source" | "destination",
  mayUnbind: boolean,
): (Column<Binding> | false)[] {
  return [
    end === "source" && {
      label: "Exchange",
      cell: (it) => <EndLink kind="exchange" vhost={vhost} name={it.source || "amq.default"} />,
    },
    end === "destination" && {
      label: "Destination",
      cell: (it) => (
        <>
          <EndLink kind={it.destination_type} vhost={vhost} name={it.destination} />{" "}
          {it.destination_type === "exchange" && <Badge>exchange</Badge>}
        </>
      ),
    },
    { label: "Routing key", cell: (it) => it.routing_key && <code>{it.routing_key}</code> },
    { label: "Arguments", minor: true, cell: (it) => <Pairs of={it.arguments} /> },
    mayUnbind && { label: "", cell: (it) => it.source && <Unbind vhost={vhost} binding={it} /> },
  ];
}

/** Plain text if the account may not open the object. */
function EndLink({ kind, ...id }: { kind: string; vhost: string; name: string }) {
  const seesAll = account().can_monitor;
  const { data } = useApi("/api/tanda/vhosts/{vhost}/access/{name}", seesAll ? null : id, {
    everyMs: 0,
  });
  const mayOpen = seesAll || data?.configure || data?.write || data?.read;
  return mayOpen ? (
    <Link to={[`${kind}s`, id.vhost, id.name]} />
  ) : (
    <span class="name">{id.name}</span>
  );
}

/** Whether the account may use some existing object as the other end of a binding. */
function useHasOtherEnd(vhost: string, permission: "read" | "write"): boolean {
  const params = account().is_administrator ? null : { vhost };
  // The default exchange, which cannot be bound, may be the first.
  const options = { query: { permission, page: 1, page_size: 2, columns: "name" }, everyMs: 0 };
  const exchanges = useApi("/api/exchanges/{vhost}", params, options).data;
  const queues = useApi(
    "/api/queues/{vhost}",
    permission === "write" ? params : null,
    options,
  ).data;
  return !params || itemsOf(queues).length > 0 || itemsOf(exchanges).some((it) => it.name);
}

/** Takes either the source or the destination queue, and asks for the other. */
export function Bind(props: { vhost: string; source?: string; queue?: string }) {
  if (!useHasOtherEnd(props.vhost, props.queue ? "read" : "write")) return null;
  const run = async (values: Values) => {
    const destination = props.queue ?? values.text("destination");
    const params = {
      vhost: props.vhost,
      source: props.source ?? values.text("source"),
      destination,
      queue: destination,
    };
    const body = { routing_key: values.text("routing_key"), arguments: values.object("arguments") };
    const path = values.text("type") === "exchange" ? TO_EXCHANGE : TO_QUEUE;
    await send("post", path, params, { body, only: "absent" });
    return "The binding was added.";
  };
  return (
    <Action label="Add binding" title="Add a binding" run={run}>
      {props.queue ? (
        <Input name="source" label="From exchange" required />
      ) : (
        <div class="fields">
          <Select name="type" label="To" options={["queue", "exchange"]} />
          <Input name="destination" label="Name" required />
        </div>
      )}
      <Input name="routing_key" label="Routing key" />
      <TextArea name="arguments" label="Arguments" placeholder='{"x-match": "all"}' />
    </Action>
  );
}

function Unbind({ vhost, binding }: { vhost: string; binding: Binding }) {
  const { source, destination, destination_type, properties_key } = binding;
  const mayRead = useMay("read", vhost, [source]);
  const mayWrite = useMay("write", vhost, [destination]);
  const isQueue = destination_type === "queue";
  const id = isQueue && mayWrite ? { vhost, name: destination } : null;
  const queue = useApi("/api/queues/{vhost}/{name}", id, { everyMs: 0 }).data;
  // Only its own connection may unbind an exclusive queue.
  const isShared = !isQueue || (isRunning(queue) && !queue.exclusive);
  if (!mayRead || !mayWrite || !isShared) return null;
  const run = async () => {
    const path =
      destination_type === "exchange"
        ? "/api/bindings/{vhost}/e/{source}/e/{destination}/{properties_key}"
        : "/api/bindings/{vhost}/e/{source}/q/{queue}/{properties_key}";
    await send("delete", path, {
      vhost,
      source,
      destination,
      queue: destination,
      properties_key: properties_key ?? "",
    });
    return "The binding was removed.";
  };
  return (
    <Action label="Unbind" title="Remove this binding?" run={run} danger>
      <p>
        <strong>{source}</strong> will stop routing messages to <strong>{destination}</strong> by
        the key “{binding.routing_key}”. No queue loses a stored message.
      </p>
    </Action>
  );
}
