// Purges or deletes a queue, after counting the messages that would be lost.

import { accessTo } from "../../api/access";
import { send } from "../../api/client";
import { isRunning, type QueueInfo } from "../../api/objects";
import type { Values } from "../../components/form";
import { type Plan, PlannedAction } from "../../components/PlannedAction";
import * as format from "../../format";
import { navigate } from "../../state/route";
import { ForgetKey, forgetsKey } from "./ForgetKey";
import type { QueueId } from "./Queue";

async function countsOf(id: QueueId): Promise<QueueInfo> {
  const queue = await send("get", "/api/queues/{vhost}/{name}", id);
  if (isRunning(queue)) return queue;
  throw new Error(`The jobs of ${id.name} cannot be counted, because ${queue.reason}.`);
}

export function Purge({ queue }: { queue: QueueId }) {
  const run = async (values: Values) => {
    const query = { forget_key: forgetsKey(values) };
    await send("delete", "/api/queues/{vhost}/{name}/contents", queue, { query });
    return "The queue was purged.";
  };
  const plan = async (): Promise<Plan> => {
    const {
      messages,
      messages_unacknowledged: inFlight,
      messages_delayed: delayed,
    } = await countsOf(queue);
    const effects = (
      <>
        <p>
          Purging removes everything that waits in the queue, currently{" "}
          <strong>{format.plural(messages - inFlight, "job")}</strong>. Jobs in flight stay. You
          cannot undo this.
        </p>
        {delayed > 0 && (
          <p>That includes {format.plural(delayed, "job")} scheduled for later or for a retry.</p>
        )}
        <ForgetKey />
      </>
    );
    return { effects, run };
  };
  return <PlannedAction label="Purge" title={`Purge ${queue.name}?`} plan={plan} danger />;
}

export function Delete({ queue }: { queue: QueueId }) {
  const run = async () => {
    await send("delete", "/api/queues/{vhost}/{name}", queue);
    navigate("queues");
    return "The queue was deleted.";
  };
  const plan = async (): Promise<Plan> => {
    const [counts, deadLetters, { schedules }] = await Promise.all([
      countsOf(queue),
      describeDeadLetters(queue),
      send("get", "/api/tanda/vhosts/{vhost}/queues/{name}", queue),
    ]);
    const effects = (
      <>
        <p>
          Deleting the queue removes <strong>{format.plural(counts.messages, "job")}</strong> and
          its bindings, and cancels {format.plural(counts.consumers, "consumer")}. You cannot undo
          this.
        </p>
        {schedules ? (
          <p>
            The queue also has <strong>{format.plural(schedules, "schedule")}</strong>, which the
            deletion removes.
          </p>
        ) : null}
        {deadLetters}
      </>
    );
    return { effects, run };
  };
  return <PlannedAction label="Delete" title={`Delete ${queue.name}?`} plan={plan} danger />;
}

async function describeDeadLetters(queue: QueueId) {
  const path = "/api/tanda/vhosts/{vhost}/queues/{name}/settings";
  const { dead_letter_queue: name } = await send("get", path, queue);
  if (!name) return null;
  const id = { vhost: queue.vhost, name };
  // The broker reports this flag only to an account that may see the queue.
  const count = (await accessTo(id)).automatic_dead_letter_queue
    ? format.plural((await countsOf(id)).messages, "dead letter")
    : "all its dead letters, which your account may not count";
  return (
    <p>
      {name} is deleted too, with <strong>{count}</strong>.
    </p>
  );
}
