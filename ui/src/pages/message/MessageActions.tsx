// The actions that the state of a message allows.

import { useMay } from "../../api/access";
import { send } from "../../api/client";
import { Action } from "../../components/dialog";
import type { Values } from "../../components/form";
import { PlannedAction } from "../../components/PlannedAction";
import { ForgetKey, forgetsKey } from "../queue/ForgetKey";
import { JobAction } from "../queue/JobAction";
import { REDRIVE } from "../queue/jobs";
import { type MessageProps, originOf } from "./content";

/** A script or a redrive holds the message. */
const IN_USE = ["deciding", "redriving"];
/** The message may wait for a delay as well. */
const BLOCKED = ["behind", "parked", "stopped"];
const REDRIVABLE = ["ready", "delayed", "behind"];

interface Props extends MessageProps {
  /** True in an automatic dead-letter queue, from which a redrive keeps the ID. */
  keepsId: boolean;
  cancelsById: boolean;
}

export function MessageActions({ keepsId, cancelsById, ...props }: Props) {
  const { queue, message } = props;
  const { id, state, due_at_ms: due } = message;
  const origin = originOf(props);
  const mayRedrive = useMay("write", queue.vhost, origin ? [origin] : []);
  const isDelayed = state === "delayed" || (BLOCKED.includes(state) && (due ?? 0) > Date.now());
  return (
    <>
      {cancelsById && !IN_USE.includes(state) && <Cancel {...props} />}
      {isDelayed && <Release {...props} />}
      {origin && mayRedrive && REDRIVABLE.includes(state) && (
        <JobAction
          label="Redrive"
          title="Redrive this job?"
          kind={REDRIVE}
          queue={queue}
          filter={{ id }}
          count={1}
          page={keepsId ? ["queues", queue.vhost, origin, "messages", id] : undefined}
          primary
        >
          <p>The consumers of {origin} receive the job again.</p>
        </JobAction>
      )}
    </>
  );
}

function Cancel({ queue, message: { id, state } }: MessageProps) {
  const run = async (values: Values) => {
    const path = "/api/tanda/vhosts/{vhost}/queues/{name}/messages/{id}";
    // A message that keeps failing can be delivered again while the dialog is open.
    await send(
      "delete",
      path,
      { ...queue, id },
      { query: { force: true, forget_key: forgetsKey(values) } },
    );
    return "The job was cancelled.";
  };
  const effects = (
    <>
      <p>
        Cancelling removes <strong>1 job</strong> from {queue.name} without dead-lettering it. Jobs
        that wait behind it continue. You cannot undo this.
      </p>
      <p>
        {state === "leased"
          ? "A consumer holds the job. Its"
          : "If a consumer takes the job meanwhile, its"}{" "}
        lease ends, but the consumer may still finish its work.
      </p>
      <ForgetKey />
    </>
  );
  return (
    <PlannedAction
      label="Cancel job"
      close="Keep job"
      title="Cancel this job?"
      plan={async () => ({ effects, run })}
      danger
    />
  );
}

function Release({ queue, message: { id, attempts } }: MessageProps) {
  const run = async () => {
    const path = "/api/tanda/vhosts/{vhost}/queues/{name}/messages/{id}/release";
    await send("post", path, { ...queue, id });
    return "The job was released.";
  };
  return (
    <Action label="Release" title="Release this job?" run={run} primary>
      <p>The job stops waiting for its {attempts > 0 ? "retry backoff" : "delay"}.</p>
    </Action>
  );
}
