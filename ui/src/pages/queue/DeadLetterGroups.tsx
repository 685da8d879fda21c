// Dead letters grouped by reason and error, and then by job type, with a redrive and a removal for each.

import type { ComponentChildren } from "preact";
import { useMay } from "../../api/access";
import { type Schemas, urlOf } from "../../api/client";
import { refresh } from "../../api/polling";
import { useScan } from "../../api/scan";
import { Card } from "../../components/layout";
import { MessageLink, QueueLink } from "../../components/links";
import { Empty, Failure, Loaded, Notice } from "../../components/status";
import { type Column, Table } from "../../components/Table";
import { Badge, Time } from "../../components/values";
import * as format from "../../format";
import { hrefWith } from "../../state/route";
import { cameBack, originFilter, type Source } from "./deadLetters";
import { JobAction } from "./JobAction";
import { REDRIVE, REMOVAL } from "./jobs";
import type { QueueId } from "./Queue";

type GroupPage = Schemas["DeadLetterGroups"];
type Group = GroupPage["groups"][number];
type JobType = Schemas["DeadLetterType"];
/** With `part`, the row covers only that type of its group. */
type Row = Group & { part?: JobType };
/** `header` limits a shared dead-letter target to the dead letters of one queue. */
type Scope = { queue: QueueId; header?: string };

const GROUPS_MAX = 100;
/** The broker lists no more origins of a group. */
const ORIGINS_MAX = 5;
const keyOf = (it: Group) => JSON.stringify([it.reason, it.error]);
const filterOf = (it?: JobType) => it && `${it.header}:${it.name}`;
const sum = (values: number[]) => values.reduce((a, b) => a + b, 0);

/** The groups of all pages, largest first. */
function merge(pages: GroupPage[]): Group[] {
  const all = new Map<string, Group>();
  for (const it of pages.flatMap((page) => page.groups)) {
    const known = all.get(keyOf(it)) ?? { ...it, count: 0, types: [] };
    all.set(keyOf(it), {
      ...known,
      count: known.count + it.count,
      queues: [...new Set([...known.queues, ...it.queues])],
      types: mergeTypes([...(known.types ?? []), ...(it.types ?? [])]),
      oldest_enqueued_at_ms: Math.min(known.oldest_enqueued_at_ms, it.oldest_enqueued_at_ms),
    });
  }
  return [...all.values()].sort((a, b) => b.count - a.count);
}

function mergeTypes(types: JobType[]): JobType[] {
  const all = new Map<string | undefined, JobType>();
  for (const it of types) {
    all.set(filterOf(it), { ...it, count: it.count + (all.get(filterOf(it))?.count ?? 0) });
  }
  return [...all.values()].sort((a, b) => b.count - a.count);
}

/** The type of all of a group's dead letters, if they have the same. */
const soleTypeOf = ({ types, count }: Group) => types?.find((it) => it.count === count);

function rowsOf(group: Group): Row[] {
  const parts = soleTypeOf(group) ? [] : (group.types ?? []);
  return [group, ...parts.map((part) => ({ ...group, part }))];
}

export function DeadLetterGroups(props: {
  vhost: string;
  source: Source;
  routed?: string[];
  children: ComponentChildren;
}) {
  const { vhost, source, routed } = props;
  const queue = { vhost, name: source.name };
  const header = source.kind === "target" ? source.origins.map(originFilter)[0] : undefined;
  const url = urlOf("/api/tanda/vhosts/{vhost}/queues/{name}/dead-letters", queue, { header });
  const scan = useScan<GroupPage>(url, () => true);
  const pages = scan.data ?? [];
  const liveOrigins = ({ queues, reason }: Group) =>
    source.kind === "self"
      ? queues.filter((it) => cameBack({ queue: it, reason }, queue.name, routed))
      : [];
  const mayBeLive = (it: Group) =>
    source.kind === "self" &&
    (liveOrigins(it).length > 0 ||
      it.queues.length >= ORIGINS_MAX ||
      (it.reason === "expired" && !routed));
  const groups = merge(pages)
    .filter((it) => source.kind === "dlq" || liveOrigins(it).length < it.queues.length)
    .slice(0, GROUPS_MAX);
  const examined = sum(pages.map((it) => it.examined));
  const others = examined - sum(groups.map((it) => it.count));
  const aside = scan.isRunning ? (
    `Counting: ${format.plural(examined, "job")} so far`
  ) : (
    <button type="button" onClick={refresh}>
      Count again
    </button>
  );
  return (
    <Card title="Dead letters by error" aside={aside} flush>
      <div class="card-body stack">
        {props.children}
        {groups.length > 0 && others > 0 && (
          <p class="muted">The groups below omit {format.plural(others, "job")}.</p>
        )}
        <Failure message={scan.data && scan.error?.message} />
      </div>
      <Loaded from={scan}>
        {() => (
          <Table
            rows={groups.flatMap(rowsOf)}
            rowKey={(it) => keyOf(it) + filterOf(it.part)}
            columns={columnsOf(
              { queue, header },
              source.kind !== "self" || scan.isComplete,
              mayBeLive,
            )}
            empty={scan.isComplete && <Empty icon="ok" title="No dead letters" />}
          />
        )}
      </Loaded>
    </Card>
  );
}

/** In a queue with live messages, only a complete count shows which groups include some. */
function columnsOf(
  { queue, header }: Scope,
  hasActions: boolean,
  mayBeLive: (group: Group) => boolean,
): Column<Row>[] {
  const messagesOf = ({ reason, error, part }: Row) =>
    hrefWith(["queues", queue.vhost, queue.name, "messages"], {
      header,
      type: filterOf(part),
      reason,
      ...(error ? { error } : { no_error: "true" }),
    });
  return [
    {
      label: "Error",
      cell: (it) =>
        it.part ? (
          <p class="part">
            <TypeBadge type={it.part} />
          </p>
        ) : (
          <Cause group={it} queue={queue} />
        ),
    },
    {
      label: "From",
      minor: true,
      cell: (it) =>
        !it.part &&
        it.queues.map((name) => (
          <div key={name}>
            <QueueLink vhost={queue.vhost} name={name} />
          </div>
        )),
    },
    {
      label: "Oldest",
      minor: true,
      cell: (it) => !it.part && <Time at={it.oldest_enqueued_at_ms} />,
    },
    {
      label: "Count",
      numeric: true,
      cell: (it) => <a href={messagesOf(it)}>{format.count((it.part ?? it).count)}</a>,
    },
    {
      label: "",
      cell: (it) =>
        hasActions && (
          <Actions group={it} queue={queue} header={header} mayRemove={!mayBeLive(it)} />
        ),
    },
  ];
}

function TypeBadge({ type }: { type?: JobType }) {
  return type ? <Badge>{type.name || <em>no type</em>}</Badge> : null;
}

function Cause({ group, queue }: { group: Row; queue: QueueId }) {
  const { error, example_error: example } = group;
  return (
    <div>
      <MessageLink queue={queue} id={group.example_id}>
        {error || <em>no error reported</em>}
      </MessageLink>{" "}
      <TypeBadge type={group.part ?? soleTypeOf(group)} />
      <p class="muted small">
        {group.reason}
        {example && example !== error && ` · for example: ${example.slice(0, 200)}`}
      </p>
    </div>
  );
}

function Actions({ group, queue, header, mayRemove }: Scope & { group: Row; mayRemove: boolean }) {
  const origins = group.queues.filter((it) => it !== queue.name);
  const mayRedrive = useMay("write", queue.vhost, origins);
  const headers = [header, filterOf(group.part)].filter((it) => it !== undefined);
  const filter = { reason: group.reason, error: group.error, header: headers };
  const subject = group.part ? "this type of the group" : "this group";
  const children = (
    <>
      <Cause group={group} queue={queue} />
      {group.reason === "expired" && !queue.name.endsWith(".dlq") && (
        <Notice tone="warning" title={`These dead letters may be live jobs of ${queue.name}.`}>
          <p>A delay queue forwards its jobs by letting them expire.</p>
        </Notice>
      )}
    </>
  );
  const job = { queue, filter, children };
  return (
    <>
      {mayRedrive && (
        <JobAction label="Redrive" title={`Redrive ${subject}?`} kind={REDRIVE} {...job} />
      )}
      {mayRemove && (
        <JobAction label="Remove" title={`Remove ${subject}?`} kind={REMOVAL} {...job} />
      )}
    </>
  );
}
