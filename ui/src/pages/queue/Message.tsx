// The page of one message.

import { Page } from "../../components/layout";
import { Findings } from "./Findings";
import type { QueueId } from "./Queue";

export function Message({ queue, id }: { queue: QueueId; id: string }) {
  return (
    <Page title={id} parent={[queue.name, "queues", queue.vhost, queue.name, "messages"]}>
      <Findings queue={queue} message={id} />
    </Page>
  );
}
