// The broker's advice, in which a link or a button replaces each command that the UI can do.

import type { ComponentChildren } from "preact";
import { queueHref } from "../../components/links";
import type { QueueAccess } from "./access";
import { PauseOrResume } from "./Pause";
import type { QueueId } from "./Queue";
import { Sentence } from "./Sentence";

/** The findings on the page are the output of this command. */
const EXPLAIN = /(?<=^|\. )`tanda queue explain [^`]*`[^.`]*\./g;

/** The label and route segment of the tabs that need the read permission. */
const TABS: Record<string, [string, string]> = {
  "queue peek": ["Jobs", "messages"],
  "queue dead-letters": ["Redrive", "redrive"],
  redrive: ["Redrive", "redrive"],
  "schedule list": ["Schedules", "schedules"],
  "schedule run": ["Schedules", "schedules"],
};
const ON_JOB: Record<string, string> = {
  "message show": "the job's page",
  "message release": "Release on the job's page",
  "message cancel": "Cancel on the job's page",
};

export function Advice(props: { text: string; queue: QueueId; access: QueueAccess }) {
  const { queue, access } = props;
  const parts = props.text
    .replace(EXPLAIN, "")
    .replaceAll(" run `", " use `")
    .split(/`([^`]+)`/);
  const nodes = parts.map((part, index) => {
    if (index % 2 === 0) return <Sentence key={index} text={part} queue={access.read && queue} />;
    const isFirst = /(^|\. )\s*$/.test(parts[index - 1] ?? "");
    const link = (text: string, to?: string) => {
      const label = isFirst ? text.replace(/^./, (it) => it.toUpperCase()) : text;
      return to && to !== location.hash ? <a href={to}>{label}</a> : label;
    };
    return actionOf(part, queue.vhost, access, link) || <code key={index}>{part}</code>;
  });
  return <>{nodes}</>;
}

function actionOf(
  command: string,
  vhost: string,
  access: QueueAccess,
  link: (text: string, to?: string) => ComponentChildren,
): ComponentChildren {
  const parsed = parse(command);
  if (!parsed) return undefined;
  const { verb, name, argument, value, tenant } = parsed;
  const onJob = access.read && ON_JOB[verb];
  if (!name) return onJob && link(onJob);
  const queue = { vhost, name };
  if (onJob) return link(onJob, argument && queueHref(queue, "messages", argument));
  const tab = access.read && TABS[verb];
  if (tab) return link(`the ${tab[0]} tab`, queueHref(queue, tab[1]));
  if (verb === "queue show") return link("the Settings tab", queueHref(queue, "settings"));
  if (!access.configure) return undefined;
  if (verb === "queue resume") return <PauseOrResume queue={queue} tenant={tenant} isPaused />;
  if (verb === "queue update" && argument?.startsWith("--")) {
    // A placeholder, such as DURATION, is in capitals.
    const suffix = value && /^[a-z]/.test(value) ? `=${value}` : "";
    return link(`the setting ${argument.slice(2)}${suffix}`, queueHref(queue, "settings"));
  }
  if (verb === "queue limit" && tenant !== undefined) {
    const label = /^\d+$/.test(argument ?? "") ? `a limit of ${argument}` : "the tenant's page";
    return link(label, queueHref(queue, "tenants", tenant));
  }
}

/** Undefined for a name with escapes or a leading dash, whose command stays as it is. */
function parse(command: string) {
  const words: string[] = command.match(/(?:'[^']*'|\\'|[^ '])+/g) ?? [];
  if (words.some((it) => /^(\$|--$|--tenant=)/.test(it))) return undefined;
  const values = words.map((it) => it.replace(/'([^']*)'|\\(')/g, "$1$2"));
  const start = words[1] === "redrive" ? 2 : 3;
  const [name, argument, value] = values.slice(start);
  const key = words.indexOf("--tenant");
  const tenant = key < 0 ? undefined : values[key + 1];
  return { verb: words.slice(1, start).join(" "), name, argument, value, tenant };
}
