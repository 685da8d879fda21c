import { request, urlOf } from "../api/client";
import { Action } from "../components/dialog";
import { Input } from "../components/fields";
import type { Values } from "../components/form";
import { account } from "../state/session";
import { ConnectionLosses } from "./ConnectionLosses";

/** `next` is the route to open afterwards. */
export function CloseConnection(props: { name: string; user: string; next: string[] }) {
  const { name, user, next } = props;
  if (!account().is_administrator && account().name !== user) return null;
  const run = async (values: Values) => {
    // A header holds bytes, and the broker reads them as UTF-8.
    const reason = String.fromCharCode(...new TextEncoder().encode(values.text("reason")));
    const init = { method: "DELETE", headers: { "x-reason": reason } };
    await request(urlOf("/api/connections/{name}", { name }), init);
    return { notice: "The connection was closed.", page: next };
  };
  return (
    <Action label="Close connection" title="Close this connection?" run={run} danger>
      <p>
        Most clients reconnect by themselves. The connection's messages in flight will be delivered
        again.{" "}
      </p>
      <ConnectionLosses of={{ connection: name }} />
      <Input name="reason" label="Reason for the client" initial="Closed by an operator" required />
    </Action>
  );
}
