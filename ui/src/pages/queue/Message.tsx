// The page of one message.

import { useLayoutEffect, useRef } from "preact/hooks";
import type { Schemas } from "../../api/client";
import { useApi } from "../../api/polling";
import { Card, Page } from "../../components/layout";
import { QueueLink } from "../../components/links";
import { Failure, Loaded, Notice } from "../../components/status";
import * as format from "../../format";
import { setFilters, useFilters } from "../../state/route";
import { account } from "../../state/session";
import {
  Details,
  Key,
  lastErrorOf,
  type MessageProps,
  originOf,
  PAYLOAD_BYTES,
  Payload,
  State,
} from "../message/content";
import { Departed } from "../message/Departed";
import { handleOf, parseHandle, parseKey } from "../message/keys";
import { MessageActions } from "../message/MessageActions";
import { useRunning } from "../message/running";
import { Timeline } from "../message/Timeline";
import { CancelByHandle } from "../report/CancelByHandle";
import { ReportCard } from "../report/ReportCard";
import { isUnfinished, useReport } from "../report/reports";
import { Findings } from "./Findings";
import type { QueueId } from "./Queue";

const ACCESS = "/api/tanda/vhosts/{vhost}/access/{name}";

type Props = { queue: QueueId; id: string };

export function Message({ queue, id }: Props) {
  const access = useApi(ACCESS, queue, { everyMs: 0 });
  if (access.data?.read) return <ReadableMessage queue={queue} id={id} />;
  return (
    <Page title={id} parent={[queue.name, "queues", queue.vhost, queue.name]}>
      <Loaded from={access}>
        {({ configure }) => (
          <>
            {(configure || account().can_monitor) && <Findings queue={queue} message={id} />}
            <Notice
              tone="info"
              title={`The content and history need the read permission on ${queue.name}.`}
            />
          </>
        )}
      </Loaded>
    </Page>
  );
}

/** Keeps the last content and history, because a consumer may take the message at any time. */
function useMessage({ queue, id }: Props) {
  const path = "/api/tanda/vhosts/{vhost}/queues/{name}/messages/{id}";
  const query = { payload_bytes: PAYLOAD_BYTES };
  const { data, error } = useApi(path, { ...queue, id }, { query });
  const last = useRef<Schemas["MessageDetails"] | undefined>(undefined);
  if (data) last.current = { ...data, message: data.message ?? last.current?.message ?? null };
  const known = data || error?.status === 404 ? last.current : undefined;
  return { data: known, error, current: data?.message ?? undefined };
}

/** Keeps the handle in the address, so that the report is found after the job has left. */
function useHandle(held?: MessageProps): string | undefined {
  const key: unknown = Object(held?.message.headers)["tanda-track"];
  const handle = held && key ? handleOf(originOf(held) ?? held.queue.name, String(key)) : undefined;
  const saved = useFilters().handle;
  useLayoutEffect(() => {
    if (handle && handle !== saved) setFilters({ handle });
  }, [handle, saved]);
  return handle ?? saved;
}

function describeRun({ running_ms, client_name }: Schemas["RunningJob"]): string {
  return `running for ${format.duration(running_ms)}${client_name ? ` on ${client_name}` : ""}`;
}

function ReadableMessage({ queue, id }: Props) {
  const { current, ...details } = useMessage({ queue, id });
  const holder = { vhost: queue.vhost, name: details.data?.queue ?? queue.name };
  const access = useApi(ACCESS, holder, { everyMs: 0 }).data;
  const isAutomatic = Boolean(access?.automatic_dead_letter_queue);
  const held = current && { queue: holder, message: current };
  const origin = held && originOf(held);
  const unknown = details.error?.status === 404 && details.error;
  const mayInspect = access?.configure || account().can_monitor;
  const running = useRunning(holder, current?.state === "leased", 3000)(id);
  const handle = useHandle(held);
  const storedKey = useFilters().key ?? parseHandle(handle)?.key;
  const named = storedKey ? parseKey(storedKey) : undefined;
  const type = details.data?.message?.job_type ?? named?.type;
  const { report, error, isLoading } = useReport(queue.vhost, handle, id);
  // The handle's route leaves a dead letter in place.
  const cancelsByHandle = handle && report && isUnfinished(report) && !origin;
  return (
    <Page
      title={type || id}
      parent={[queue.name, "queues", queue.vhost, queue.name, "messages"]}
      subtitle={
        held ? (
          <span class="badges">
            <State {...held} running={running} /> in <QueueLink {...holder} />
            {running && <span>· {describeRun(running)}</span>}
          </span>
        ) : (
          named && (
            <span>
              Idempotency key <Key stored={storedKey} />
              {named.tenant && ` of the tenant ${named.tenant}`}
            </span>
          )
        )
      }
      actions={
        <>
          {cancelsByHandle && <CancelByHandle vhost={queue.vhost} handle={handle} id={id} />}
          {held && access && (
            <MessageActions
              {...held}
              keepsId={isAutomatic}
              cancelsById={!cancelsByHandle && !isLoading}
            />
          )}
        </>
      }
    >
      {unknown && !report && !isLoading && (
        <Departed queue={queue} error={unknown} wasSeen={Boolean(details.data)} />
      )}
      {!held && (unknown ? report : details.data) && (
        <Notice tone="info" title={`The job has left ${holder.name}.`} />
      )}
      {handle && report ? (
        <ReportCard handle={handle} report={report} />
      ) : (
        <Failure message={error?.message} />
      )}
      {(details.data || !unknown) && (
        <Loaded from={details}>
          {({ message, history }) => (
            <>
              {held && !origin && mayInspect && <Findings queue={holder} message={id} />}
              <div class="columns">
                <Timeline
                  queue={isAutomatic && origin ? { ...holder, name: origin } : holder}
                  history={history}
                  message={current}
                />
                {message && (
                  <Card title="Content" aside={!held && "as last seen"}>
                    <div class="stack">
                      <Payload message={message} />
                      <Details
                        error={lastErrorOf(message, history)}
                        message={message}
                        queue={holder}
                        storedKey={storedKey}
                      />
                    </div>
                  </Card>
                )}
              </div>
            </>
          )}
        </Loaded>
      )}
    </Page>
  );
}
