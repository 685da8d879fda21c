// Purges or deletes a queue, after counting the messages that would be lost.

import { accessTo } from "../../api/access";
import { send } from "../../api/client";
import { isRunning, type QueueInfo } from "../../api/objects";
import type { Values } from "../../components/form";
import { type Plan, PlannedAction } from "../../components/PlannedAction";
import * as format from "../../format";
import { countedDeletion } from "../countedDeletion";
import { ForgetKey, forgetsKey } from "./ForgetKey";
import type { QueueId } from "./Queue";

async function countsOf(id: QueueId): Promise<QueueInfo> {
  const queue = await send("get", "/api/queues/{vhost}/{name}", id);
  if (isRunning(queue)) return queue;
  throw new Error(`The jobs of ${id.name} cannot be counted, because ${queue.reason}.`);
}

export function Purge({ queue }: { queue: QueueId }) {
  const plan = async (): Promise<Plan> => {
    const counts = await countsOf(queue);
    const { messages, messages_unacknowledged: inFlight, messages_delayed: delayed } = counts;
    const run = async (values: Values) => {
      const query = { forget_key: forgetsKey(values), before: counts.tail };
      const path = "/api/queues/{vhost}/{name}/contents";
      const { purged } = await send("delete", path, queue, { query });
      return `The purge removed ${format.plural(purged, "job")}.`;
    };
    const effects = (
      <>
        <p>
          Purging removes <strong>{format.plural(messages - inFlight, "job")}</strong> from the
          queue. Jobs that are sent from now on stay. You cannot undo this.
        </p>
        {delayed > 0 && (
          <p>That includes {format.plural(delayed, "job")} scheduled for later or for a retry.</p>
        )}
        {inFlight > 0 && (
          <p>
            Consumers hold another {format.plural(inFlight, "job")}. Such a job is removed only if
            it returns to the queue before you confirm.
          </p>
        )}
        <ForgetKey />
      </>
    );
    return { effects, run };
  };
  return <PlannedAction label="Purge" title={`Purge ${queue.name}?`} plan={plan} danger />;
}

export function Delete({ queue }: { queue: QueueId }) {
  const plan = () =>
    countedDeletion({
      count: () => contentsOf(queue),
      describe: (contents) => <Contents {...contents} />,
      async run(limit) {
        const query = {
          "if-jobs-at-most": limit?.counts.messages,
          "if-dead-letters-at-most": limit?.deadLetters?.count,
        };
        await send("delete", "/api/queues/{vhost}/{name}", queue, { query });
        return { notice: "The queue was deleted.", page: ["queues"] };
      },
    });
  return <PlannedAction label="Delete" title={`Delete ${queue.name}?`} plan={plan} danger />;
}

async function contentsOf(queue: QueueId) {
  const [counts, deadLetters, { schedules }] = await Promise.all([
    countsOf(queue),
    deadLettersOf(queue),
    send("get", "/api/tanda/vhosts/{vhost}/queues/{name}", queue),
  ]);
  return { counts, deadLetters, schedules };
}

async function deadLettersOf(queue: QueueId) {
  const path = "/api/tanda/vhosts/{vhost}/queues/{name}/settings";
  const { dead_letter_queue: name } = await send("get", path, queue);
  if (!name) return undefined;
  const id = { vhost: queue.vhost, name };
  // The broker reports this flag only to an account that may see the queue.
  const mayCount = (await accessTo(id)).automatic_dead_letter_queue;
  return { name, count: mayCount ? (await countsOf(id)).messages : undefined };
}

function Contents({ counts, deadLetters, schedules }: Awaited<ReturnType<typeof contentsOf>>) {
  return (
    <>
      <p>
        Deleting the queue removes <strong>{format.plural(counts.messages, "job")}</strong> and its
        bindings, and cancels {format.plural(counts.consumers, "consumer")}. You cannot undo this.
      </p>
      {schedules ? (
        <p>
          The queue also has <strong>{format.plural(schedules, "schedule")}</strong>, which the
          deletion removes.
        </p>
      ) : null}
      {deadLetters && (
        <p>
          {deadLetters.name} is deleted too, with{" "}
          <strong>
            {deadLetters.count === undefined
              ? "all its dead letters, which your account may not count"
              : format.plural(deadLetters.count, "dead letter")}
          </strong>
          .
        </p>
      )}
    </>
  );
}
