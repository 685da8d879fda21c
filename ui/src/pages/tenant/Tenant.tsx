// The page of one fairness key in one queue.

import { type Schemas, send } from "../../api/client";
import { isRunning } from "../../api/objects";
import { useApi } from "../../api/polling";
import { Action } from "../../components/dialog";
import { Input } from "../../components/fields";
import type { Values } from "../../components/form";
import { Page } from "../../components/layout";
import { queueHref } from "../../components/links";
import { Loaded, Notice } from "../../components/status";
import { Badge, Stat } from "../../components/values";
import * as format from "../../format";
import { href } from "../../state/route";
import { useAccess } from "../queue/access";
import { JobAction } from "../queue/JobAction";
import { REMOVAL } from "../queue/jobs";
import { PauseOrResume } from "../queue/Pause";
import type { QueueId } from "../queue/Queue";
import { QueueAttention } from "../queue/QueueAttention";
import { useControls, useWorkerShares } from "./controls";
import { DeadLetters } from "./DeadLetters";
import { type Means, MeanValue, meanDuration, useMeans } from "./jobs";
import { type Summary, summaryOf } from "./summary";
import { TenantMessages, useTenantMessages } from "./TenantMessages";
import { Failing, inFlightText, shareText } from "./Tenants";
import { Waits } from "./Waits";

/** A key has an entry for each priority. `top` also lists a key that has only deliveries. */
const PRIORITIES = 256;

export function Tenant({ queue, name }: { queue: QueueId; name: string }) {
  const access = useAccess(queue);
  const info = useApi("/api/queues/{vhost}/{name}", queue, { everyMs: 10_000 }).data;
  const inspected = access?.inspect ? queue : null;
  const read = access?.read && isRunning(info) && !info.exclusive ? queue : null;
  const query = { fairness_key: name || null };
  const stats = useApi("/api/tanda/vhosts/{vhost}/queues/{name}/stats", inspected, {
    query: { ...query, top: PRIORITIES },
  });
  const controls = useControls(inspected, query).data;
  const workerShare = useWorkerShares(controls)(name);
  const means = useMeans(stats.data)(name);
  const oldest = useTenantMessages(read, name);
  const leased = useTenantMessages(read, name, { state: "leased" });
  const tenant = stats.data && controls && summaryOf(name, stats.data, controls);
  const { pause, cooldown } = tenant?.control ?? {};
  const actions = (
    <>
      {name && <a href={href("tenants", queue.vhost, name)}>Show in all queues</a>}
      {read && Boolean(oldest.data?.length) && <Remove queue={queue} tenant={name} />}
      {access?.configure && tenant && (
        <>
          <Limit queue={queue} tenant={tenant} />
          <PauseOrResume queue={queue} tenant={name} isPaused={Boolean(pause)} />
          {cooldown && !pause && <PauseOrResume queue={queue} tenant={name} isPaused />}
        </>
      )}
    </>
  );
  return (
    <Page
      title={name || "Jobs without a tenant"}
      parent={[queue.name, "queues", queue.vhost, queue.name]}
      subtitle={<Traits tenant={tenant} />}
      actions={actions}
    >
      <QueueAttention
        queue={queue}
        when={(it) =>
          !["paused", "cooling_down"].includes(it.code) && it.subject.fairness_key === name
        }
      />
      {controls?.pause && <Paused pause={controls.pause} queue={queue} />}
      {pause && <Paused pause={pause} />}
      {cooldown && <CoolingDown cooldown={cooldown} />}
      {inspected && (
        <Loaded from={{ data: tenant, error: stats.error }}>
          {(it) => (
            <Totals tenant={it} workerShare={workerShare} means={means} oldest={oldest.data?.[0]} />
          )}
        </Loaded>
      )}
      {access && !inspected && (
        <p class="muted">A tenant's metrics need the configure permission or the monitoring tag.</p>
      )}
      {(inspected || read) && <Waits vhost={queue.vhost} queue={queue.name} tenant={name} />}
      {read && <DeadLetters queue={queue} tenant={name} />}
      {read && <TenantMessages queue={queue} tenant={name} from={leased} kind="leased" />}
      {read && <TenantMessages queue={queue} tenant={name} from={oldest} kind="waiting" />}
      {access && !access.read && <p class="muted">A tenant's jobs need the read permission.</p>}
    </Page>
  );
}

function Traits({ tenant }: { tenant?: Summary }) {
  return (
    <span class="badges">
      <Badge>tenant</Badge>
      {tenant && <Failing tenant={tenant} />}
      {tenant?.weight ? <Badge>weight {format.count(tenant.weight)}</Badge> : null}
      {tenant?.limit && <Badge tone="info">at most {format.count(tenant.limit)} in flight</Badge>}
    </span>
  );
}

/** With `queue`, the pause is that of the whole queue. */
function Paused({ pause, queue }: { pause: Schemas["Pause"]; queue?: QueueId }) {
  const { started_at_ms: start, ends_at_ms: end } = pause;
  return (
    <Notice tone="warning" title={`The ${queue ? "whole queue" : "tenant"} is paused.`}>
      <p>
        The pause began {format.relative(start)}, and ends{" "}
        {end ? format.relative(end) : "only with a resume"}.{" "}
        {queue && <a href={queueHref(queue)}>Open the queue</a>}
      </p>
    </Notice>
  );
}

function CoolingDown({ cooldown }: { cooldown: Schemas["Cooldown"] }) {
  const { remaining_ms: ms, needs_trial: needsTrial, failures, error } = cooldown;
  const reason = needsTrial
    ? `after ${format.plural(failures, "failure")}`
    : "at a consumer's request";
  return (
    <Notice tone="warning" title={`The tenant is cooling down ${reason}.`}>
      <p>
        {ms === 0
          ? "The tenant gets one delivery as a trial, and its ack ends the cooldown."
          : `${needsTrial ? "The next trial starts" : "Delivery resumes"} in ${format.duration(ms)}.`}
      </p>
      {error && (
        <p class="muted">
          The last error was <code>{error}</code>
        </p>
      )}
    </Notice>
  );
}

function Totals(props: {
  tenant: Summary;
  workerShare: number;
  means: Means;
  oldest?: Schemas["Message"];
}) {
  const { tenant, means, oldest } = props;
  const age = oldest ? format.duration(Date.now() - oldest.enqueued_at_ms) : "–";
  return (
    <div class="card stats thirds">
      <Stat label="Backlog" value={format.count(tenant.backlog)} />
      <Stat label="Oldest waiting" value={age} />
      <Stat label="In flight" value={inFlightText(tenant)} />
      <Stat
        label="Share of worker time"
        value={shareText(tenant.sharesTime ? tenant.receivedShare : props.workerShare)}
      />
      {tenant.sharesCost && <Stat label="Share of cost" value={shareText(tenant.receivedShare)} />}
      <Stat
        label="Share of deliveries"
        value={tenant.isCounted ? format.percent(tenant.deliveryShare) : "–"}
      />
      <Stat label="Delivered" value={tenant.isCounted ? format.rate(tenant.deliveryRate) : "–"} />
      <Stat label="Failures" value={<MeanValue of={means.failureShare} unit={format.percent} />} />
      <Stat label="Waiting time" value={<MeanValue of={means.waitingTime} unit={meanDuration} />} />
      <Stat label="Job time" value={<MeanValue of={means.jobTime} unit={meanDuration} />} />
    </div>
  );
}

function Remove({ queue, tenant }: { queue: QueueId; tenant: string }) {
  return (
    <JobAction
      label="Remove jobs"
      title={`Remove the jobs of ${tenant || "this tenant"}?`}
      kind={REMOVAL}
      queue={queue}
      filter={{ fairness_key: tenant }}
    >
      <p>Jobs in flight stay. Pause the tenant first, so that consumers take no more.</p>
    </JobAction>
  );
}

function Limit({ queue, tenant }: { queue: QueueId; tenant: Summary }) {
  const run = async (values: Values) => {
    const body = {
      fairness_key: tenant.key,
      limit: values.number("limit") ?? null,
      weight: values.number("weight") ?? null,
    };
    await send("put", "/api/queues/{vhost}/{name}/limit", queue, { body });
    return "The limit and weight were saved.";
  };
  const title = `Limit and weight of ${tenant.key || "this tenant"}`;
  return (
    <Action label="Limit and weight" title={title} submit="Save" run={run}>
      <Input
        name="limit"
        type="number"
        label="Most jobs in flight"
        initial={tenant.control?.limit ?? undefined}
        placeholder="the queue's max-in-flight-per-key"
        hint={`Consumers hold ${format.count(tenant.inFlight)} now. A limit interrupts no job.`}
      />
      <Input
        name="weight"
        type="number"
        label="Weight"
        initial={tenant.control?.weight ?? undefined}
        placeholder="the weight of its jobs"
        hint="A tenant with weight 2 gets twice the share of a tenant with weight 1."
      />
    </Action>
  );
}
