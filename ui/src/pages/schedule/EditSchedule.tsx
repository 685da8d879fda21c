// The form that creates or changes a schedule.

import { type Schemas, send } from "../../api/client";
import { Action, Dialog, DialogFooter } from "../../components/dialog";
import { Input } from "../../components/fields";
import type { Values } from "../../components/form";
import { Notice } from "../../components/status";
import { DURATION, withUnit } from "../../components/units";
import * as format from "../../format";
import { JobFields, readJob } from "../JobFields";
import type { QueueId } from "../queue/Queue";

type Schedule = Schemas["Schedule"];

export const SCHEDULE = "/api/tanda/vhosts/{vhost}/queues/{name}/schedules/{schedule}";

/** Without `schedule`, the form creates one. */
export function EditSchedule({ queue, schedule }: { queue: QueueId; schedule?: Schedule }) {
  const run = async (values: Values) => {
    const params = { ...queue, schedule: schedule?.name ?? values.text("name") };
    const body = read(values, schedule);
    const only = schedule ? "present" : "absent";
    const saved = await send("put", SCHEDULE, params, { body, only });
    const [next] = saved.next_times;
    const state = next ? `runs on ${format.timeIn(saved.time_zone, next)}` : "is paused";
    const title = `The schedule was saved, and ${state}`;
    const dialog = saved.warnings && (
      <Dialog title={title}>
        <div class="stack">
          <Warnings schedule={saved} />
          <DialogFooter close="Close" />
        </div>
      </Dialog>
    );
    return { notice: `${title}.`, dialog };
  };
  return (
    <Action
      label={schedule ? "Edit" : "Add schedule"}
      title={schedule ? `Edit ${schedule.name}` : `Add a schedule to ${queue.name}`}
      submit="Save"
      run={run}
      primary={!schedule}
    >
      {!schedule && <Input name="name" label="Name" required />}
      <Warnings schedule={schedule} />
      <Times schedule={schedule} />
      <Message schedule={schedule} />
    </Action>
  );
}

function Warnings({ schedule }: { schedule?: Schedule }) {
  return (
    <>
      {schedule?.warnings?.map((text) => (
        <Notice key={text} tone="warning" title="Check the cron pattern">
          {text}
        </Notice>
      ))}
    </>
  );
}

function Duration(props: {
  name: string;
  label: string;
  ms?: number | null;
  placeholder: string;
  hint?: string;
}) {
  const { ms, ...rest } = props;
  return <Input {...rest} initial={withUnit(ms, DURATION)} />;
}

function Times({ schedule: it }: { schedule?: Schedule }) {
  return (
    <>
      <div class="fields">
        <Input
          name="cron"
          label="Cron pattern"
          initial={it?.cron ?? ""}
          placeholder="0 9 * * mon-fri"
        />
        <Input name="zone" label="Time zone" initial={it?.time_zone ?? ""} placeholder="UTC" />
      </div>
      <div class="fields">
        <Duration
          name="interval"
          label="Interval"
          ms={it?.every_ms}
          placeholder="15min"
          hint="Instead of a pattern."
        />
        <Duration name="spread" label="Spread" ms={it?.spread_ms || null} placeholder="none" />
        <Duration name="catch-up" label="Catch-up" ms={it?.catch_up_ms} placeholder="24h" />
      </div>
    </>
  );
}

function Message({ schedule }: { schedule?: Schedule }) {
  const it = schedule?.message;
  return (
    <>
      <JobFields stored={it} />
      <div class="fields">
        <Input name="type" label="Content type" initial={it?.content_type ?? ""} />
        <Input name="id" label="Header with a new UUID" initial={schedule?.id_header ?? ""} />
      </div>
      <div class="fields">
        <Duration name="TTL" label="TTL" ms={it?.ttl_ms} placeholder="none" />
        <Input
          name="weight"
          type="number"
          label="Weight"
          hint="If empty, the tenant keeps its weight."
          initial={it?.keeps_weight ? "" : (it?.weight ?? "")}
        />
        <Input name="priority" type="number" label="Priority" initial={it?.priority ?? 0} />
      </div>
    </>
  );
}

function read(values: Values, old?: Schedule) {
  const text = (name: string) => values.text(name) || undefined;
  const ms = (name: string) => values.integer(name, { units: DURATION, min: 0 });
  if (Boolean(text("cron")) === Boolean(text("interval"))) {
    throw new Error("Fill in either “Cron pattern” or “Interval”, and leave the other empty.");
  }
  if (text("interval") && text("zone")) {
    throw values.error("zone", "applies only to a cron pattern. Leave it empty for an interval.");
  }
  const { tenant, ...job } = readJob(values, old?.message);
  return {
    cron: text("cron"),
    time_zone: text("zone"),
    every_ms: ms("interval"),
    spread_ms: ms("spread"),
    catch_up_ms: ms("catch-up"),
    id_header: text("id"),
    // The form has shown the tenant and the job name that it changes.
    replace: old !== undefined,
    message: {
      ...job,
      fairness_key: tenant,
      content_type: text("type"),
      ttl_ms: ms("TTL"),
      weight: values.integer("weight", { min: 1, max: 2 ** 32 - 1 }),
      priority: values.integer("priority", { min: 0, max: 255 }),
    },
  };
}
