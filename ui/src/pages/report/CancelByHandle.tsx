import { send } from "../../api/client";
import { Action } from "../../components/dialog";
import type { Values } from "../../components/form";
import { ForgetKey, forgetsKey } from "../queue/ForgetKey";

export function CancelByHandle({ id, ...job }: { vhost: string; handle: string; id: string }) {
  const run = async (values: Values) => {
    // A later job with the same key takes over the handle.
    const report = await send("get", "/api/tanda/vhosts/{vhost}/reports/{handle}", job);
    if (report.id !== id) return "The job had already ended.";
    const path = "/api/tanda/vhosts/{vhost}/reports/{handle}/cancel";
    const query = { force: true, forget_key: forgetsKey(values) };
    const { cancelled } = await send("post", path, job, { query });
    return cancelled ? "The job was cancelled." : "The job had already ended.";
  };
  return (
    <Action label="Cancel job" close="Keep job" title="Cancel this job?" run={run} danger>
      <p>
        Cancelling removes the job without dead-lettering it. It{" "}
        <strong>also cancels the job's continuation</strong>, if it has one: the parts and the final
        job, in any queue. You cannot undo this.
      </p>
      <p>Running jobs lose their leases, but a consumer may still finish its work.</p>
      <ForgetKey />
    </Action>
  );
}
