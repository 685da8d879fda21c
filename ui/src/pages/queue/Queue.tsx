// The page of one queue: a tab for each task. Nothing above the tabs changes its height.

import type { Schemas } from "../../api/client";
import { isRunning, type ListedQueue, type QueueInfo } from "../../api/objects";
import { itemsOf, useApi } from "../../api/polling";
import { Card, Page, Tabs } from "../../components/layout";
import { PolicyLink, QueueLink } from "../../components/links";
import { Empty, Loaded, Warnings } from "../../components/status";
import { Table } from "../../components/Table";
import { Badge, Prose } from "../../components/values";
import { Bind, bindingColumns, bindingKey } from "../Bindings";
import { Batches } from "../batch/Batches";
import { Publish } from "../Publish";
import { Schedules } from "../schedule/Schedules";
import { Activity } from "./Activity";
import { type QueueAccess, useAccess } from "./access";
import { Messages } from "./Messages";
import { PauseOrResume } from "./Pause";
import { QueueState } from "./QueueState";
import { RedriveTab } from "./RedriveTab";
import { Delete, Purge } from "./removals";
import { Settings } from "./Settings";

export type QueueId = { vhost: string; name: string };

export function Queue({ vhost, name, tab }: QueueId & { tab: string }) {
  const id = { vhost, name };
  const resource = useApi("/api/queues/{vhost}/{name}", id, { everyMs: 1000 });
  const access = useAccess(id);
  const queue = isRunning(resource.data) ? resource.data : undefined;
  const mayInspect = Boolean(access?.inspect);
  const report = useApi(
    "/api/tanda/vhosts/{vhost}/queues/{name}/settings",
    mayInspect && queue ? id : null,
    { everyMs: 5000 },
  );
  // Only its own connection may read, bind or delete an exclusive queue.
  const isShared = !queue?.exclusive;
  const mayRead = access?.read && isShared;
  const hasSchedules = queue?.durable && !queue.auto_delete && !access?.automatic_dead_letter_queue;
  const hasBatches = isShared && !access?.automatic_dead_letter_queue;
  const tabs = {
    "": "Activity",
    messages: mayRead && "Jobs",
    redrive: mayRead && "Redrive",
    schedules: mayRead && hasSchedules && "Schedules",
    batches: (mayRead || mayInspect) && hasBatches && "Batches",
    bindings: "Bindings",
    settings: "Settings",
  };
  return (
    <Page
      title={name}
      parent={["Queues", "queues"]}
      subtitle={queue && <Traits queue={queue} report={report.data} />}
      actions={queue && access && <Actions queue={queue} access={access} />}
    >
      <Loaded from={resource}>
        {(queue) =>
          !isRunning(queue) ? (
            <Unavailable queue={queue} />
          ) : (
            <>
              <Tabs base={["queues", vhost, name]} labels={tabs} current={tab} />
              <Warnings texts={report.data?.warnings?.map((text) => `Warning: ${text}.`)} />
              {tab === "" && <Activity key={JSON.stringify(id)} queue={queue} access={access} />}
              {tab === "messages" && mayRead && (
                <Messages queue={id} deadLetterQueue={report.data?.dead_letter_queue} />
              )}
              {tab === "redrive" && mayRead && (
                <RedriveTab key={JSON.stringify(id)} queue={queue} />
              )}
              {tab === "schedules" && access && mayRead && (
                <Schedules
                  key={JSON.stringify(id)}
                  queue={id}
                  mayChange={access.configure && access.publish_to_queue}
                />
              )}
              {["messages", "redrive", "schedules"].includes(tab) && access && !mayRead && (
                <Empty icon="info" title="You may not read the jobs">
                  {isShared
                    ? "Your account needs the read permission on this queue."
                    : "The queue is exclusive to its connection."}
                </Empty>
              )}
              {tab === "batches" && (
                <Batches key={JSON.stringify(id)} queue={id} mayCancel={Boolean(mayRead)} />
              )}
              {tab === "bindings" && (
                <QueueBindings queue={id} mayBind={Boolean(access?.write) && isShared} />
              )}
              {tab === "settings" && (
                <Settings queue={queue} report={mayInspect ? report : undefined} access={access} />
              )}
            </>
          )
        }
      </Loaded>
    </Page>
  );
}

function Actions({ queue, access }: { queue: QueueInfo; access: QueueAccess }) {
  const { vhost, name, exclusive } = queue;
  const isOrdinary = !access.automatic_dead_letter_queue;
  return (
    <>
      {access.publish_to_queue && isOrdinary && <Publish vhost={vhost} queue={name} />}
      {access.configure && <PauseOrResume queue={queue} isPaused={queue.state === "paused"} />}
      {access.read && !exclusive && <Purge queue={queue} />}
      {access.configure && isOrdinary && !exclusive && <Delete queue={queue} />}
    </>
  );
}

function Unavailable({ queue }: { queue: Exclude<ListedQueue, QueueInfo> }) {
  return (
    <Empty icon="warning" title="The queue is unavailable">
      Its jobs cannot be counted or delivered, because <Prose text={queue.reason} />. Its replicas
      are on {queue.members.join(", ") || "unknown nodes"}.
    </Empty>
  );
}

function Traits({ queue, report }: { queue: QueueInfo; report?: Schemas["Settings"] }) {
  // RabbitMQ's API lists a fila queue as classic, so only the report can tell the two apart.
  const type = report?.settings["queue-type"]?.value ?? (queue.type !== "classic" && queue.type);
  return (
    <div class="badges">
      <span class="verdict">
        <QueueState queue={queue} isBrief />
      </span>
      <Badge>virtual host {queue.vhost}</Badge>
      {type && <Badge>{String(type)}</Badge>}
      {report?.parent && (
        <Badge>
          dead letters of <QueueLink vhost={queue.vhost} name={report.parent} />
        </Badge>
      )}
      <Badge>{queue.durable ? "durable" : "transient"}</Badge>
      {queue.exclusive && <Badge>exclusive</Badge>}
      {queue.auto_delete && <Badge>auto-delete</Badge>}
      {queue.policy && (
        <Badge tone="info">
          policy <PolicyLink vhost={queue.vhost} name={queue.policy} />
        </Badge>
      )}
      {queue.operator_policy && (
        <Badge tone="info">
          operator policy <PolicyLink vhost={queue.vhost} name={queue.operator_policy} operator />
        </Badge>
      )}
    </div>
  );
}

function QueueBindings({ queue, mayBind }: { queue: QueueId; mayBind: boolean }) {
  const bindings = useApi("/api/queues/{vhost}/{name}/bindings", queue, { everyMs: 10_000 });
  return (
    <Card title="Bindings" aside={mayBind && <Bind vhost={queue.vhost} queue={queue.name} />} flush>
      <Loaded from={bindings}>
        {(data) => (
          <Table
            rows={itemsOf(data)}
            columns={bindingColumns(queue.vhost, "source", mayBind)}
            rowKey={bindingKey}
            empty={<Empty icon="exchange" title="No bindings" />}
          />
        )}
      </Loaded>
    </Card>
  );
}
