// The pages under `#/queues`.

import { Tenant } from "../tenant/Tenant";
import { Consumer } from "./Consumer";
import { Message } from "./Message";
import { Queue } from "./Queue";
import { Queues } from "./Queues";

export function queuePage(vhost: string, name?: string, tab = "", item?: string) {
  if (!name) return <Queues />;
  const queue = { vhost, name };
  if (tab === "messages" && item) return <Message queue={queue} id={item} />;
  if (tab === "tenants" && item !== undefined) return <Tenant queue={queue} name={item} />;
  if (tab === "consumers" && item !== undefined) return <Consumer queue={queue} tag={item} />;
  return <Queue {...queue} tab={tab} />;
}
