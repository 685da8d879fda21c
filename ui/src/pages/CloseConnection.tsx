import { request, urlOf } from "../api/client";
import { isRunning } from "../api/objects";
import { itemsOf, useApi } from "../api/polling";
import { Action } from "../components/dialog";
import { Input } from "../components/fields";
import type { Values } from "../components/form";
import * as format from "../format";
import { navigate } from "../state/route";
import { account } from "../state/session";

const PAGE_SIZE = 500;

/** `next` is the route to open afterwards. */
export function CloseConnection(props: {
  name: string;
  user: string;
  vhost: string;
  next: string[];
}) {
  const { name, user, next } = props;
  if (!account().is_administrator && account().name !== user) return null;
  const run = async (values: Values) => {
    // A header holds bytes, and the broker reads them as UTF-8.
    const reason = String.fromCharCode(...new TextEncoder().encode(values.text("reason")));
    const init = { method: "DELETE", headers: { "x-reason": reason } };
    await request(urlOf("/api/connections/{name}", { name }), init);
    navigate(...next);
    return "The connection was closed.";
  };
  return (
    <Action label="Close connection" title="Close this connection?" run={run} danger>
      <p>
        Most clients reconnect by themselves. The connection's messages in flight will be delivered
        again. The broker deletes its exclusive queues, and auto-delete queues that lose their last
        consumer, with their messages.
      </p>
      {props.vhost && <Losses vhost={props.vhost} />}
      <Input name="reason" label="Reason for the client" initial="Closed by an operator" required />
    </Action>
  );
}

/** The API does not name a queue's owner, so the count covers the whole virtual host. */
function Losses({ vhost }: { vhost: string }) {
  const exclusive = useQueuesThatAre("exclusive", vhost);
  const autoDelete = useQueuesThatAre("auto_delete", vhost);
  if (!exclusive || !autoDelete) return <p class="muted">Their number is not known yet.</p>;
  const queues = [...exclusive, ...autoDelete.filter((it) => !it.exclusive)];
  const total = queues.reduce((sum, it) => sum + it.messages, 0);
  const isComplete = Math.max(exclusive.length, autoDelete.length) < PAGE_SIZE;
  return (
    <p>
      Such queues of all clients in this virtual host hold{" "}
      <strong>
        {!isComplete && "at least "}
        {format.plural(total, "message")}
      </strong>
      .
    </p>
  );
}

function useQueuesThatAre(flag: "exclusive" | "auto_delete", vhost: string) {
  const query = { page: 1, page_size: PAGE_SIZE, sort: flag, sort_reverse: true };
  const { data } = useApi("/api/queues/{vhost}", { vhost }, { query, everyMs: 0 });
  return (
    data &&
    itemsOf(data)
      .filter(isRunning)
      .filter((it) => it[flag])
  );
}
