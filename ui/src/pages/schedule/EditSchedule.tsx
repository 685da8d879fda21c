// The form that creates or changes a schedule.

import { ApiError, type Schemas, send } from "../../api/client";
import { Action, Dialog, DialogFooter } from "../../components/dialog";
import { Checkbox, Input, TextArea } from "../../components/fields";
import type { Values } from "../../components/form";
import { Notice } from "../../components/status";
import * as format from "../../format";
import type { QueueId } from "../queue/Queue";
import { parse, toText } from "../queue/settingValues";

type Schedule = Schemas["Schedule"];

export const SCHEDULE = "/api/tanda/vhosts/{vhost}/queues/{name}/schedules/{schedule}";

/** Without `schedule`, the form creates one. */
export function EditSchedule({ queue, schedule }: { queue: QueueId; schedule?: Schedule }) {
  const run = async (values: Values) => {
    const params = { ...queue, schedule: schedule?.name ?? values.text("name") };
    const body = read(values, schedule);
    if (!schedule) await checkAbsent(params);
    const saved = await send("put", SCHEDULE, params, { body });
    const [next] = saved.next_times;
    const state = next ? `runs ${format.relative(next)}` : "is paused";
    if (!saved.warnings) return `The schedule was saved, and ${state}.`;
    return (
      <Dialog title={`The schedule was saved, and ${state}`}>
        <div class="stack">
          <Warnings schedule={saved} />
          <DialogFooter close="Close" />
        </div>
      </Dialog>
    );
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

/** Saving would replace a schedule of the same name. */
async function checkAbsent(params: QueueId & { schedule: string }): Promise<void> {
  try {
    await send("get", SCHEDULE, params);
  } catch (error) {
    if (error instanceof ApiError && error.status === 404) return;
    throw error;
  }
  throw new Error(`The schedule ${params.schedule} exists already. Edit it, or use another name.`);
}

function Duration(props: { name: string; label: string; ms?: number | null; placeholder: string }) {
  const { ms, ...rest } = props;
  return <Input {...rest} initial={toText({ type: "duration" }, ms)} />;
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
        <Duration name="interval" label="Or an interval" ms={it?.every_ms} placeholder="15min" />
        <Duration name="spread" label="Spread" ms={it?.spread_ms || null} placeholder="none" />
        <Duration name="catch-up" label="Catch-up" ms={it?.catch_up_ms} placeholder="24h" />
      </div>
    </>
  );
}

function Message({ schedule }: { schedule?: Schedule }) {
  const it = schedule?.message;
  const headers = Object.keys(it?.headers ?? {}).length ? JSON.stringify(it?.headers) : "";
  return (
    <>
      <TextArea name="payload" label="Payload" initial={it?.payload} />
      <Checkbox
        name="base64"
        label="The payload is in base64"
        initial={it?.payload_encoding === "base64"}
      />
      <TextArea
        name="headers"
        label="Headers"
        initial={headers}
        placeholder='{"task": "report"}'
        rows={1}
      />
      <div class="fields">
        <Input name="key" label="Tenant" initial={it?.fairness_key} />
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
  const text = (name: string) => values.text(name).trim() || undefined;
  const ms = (name: string) =>
    (parse({ name, type: "duration" }, values.text(name)) as number | null) ?? undefined;
  // A text area changes line ends, which must not change a payload that was left as it is.
  const [typed, stored] = [values.exact("payload"), old?.message.payload];
  const lines = (it?: string) => it?.replace(/\r\n?/g, "\n");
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
      payload: lines(typed) === lines(stored) ? stored : typed,
      payload_encoding: values.has("base64") ? "base64" : "string",
      headers: values.object("headers"),
      fairness_key: values.text("key"),
      content_type: text("type"),
      ttl_ms: ms("TTL"),
      weight: values.number("weight"),
      priority: values.number("priority"),
    },
  };
}
