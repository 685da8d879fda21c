// The pages under `#/queues`.

import { Message } from "./Message";
import { Queue } from "./Queue";
import { Queues } from "./Queues";

export function queuePage(vhost: string, name?: string, tab = "", item?: string) {
  if (!name) return <Queues />;
  const queue = { vhost, name };
  if (tab === "messages" && item) return <Message queue={queue} id={item} />;
  return <Queue {...queue} tab={tab} />;
}
