// Why the messages of a queue, or one of them, are waiting.

import { useState } from "preact/hooks";
import type { Schemas } from "../../api/client";
import { useApi } from "../../api/polling";
import { Loaded, Notice } from "../../components/status";
import { Prose, type Tone } from "../../components/values";
import * as format from "../../format";
import { href } from "../../state/route";
import type { QueueId } from "./Queue";

const SHOWN = 1;
const TONES: Record<string, Tone> = { ok: "ok", warning: "warning", critical: "critical" };

export function Findings({ queue, message }: { queue: QueueId; message?: string }) {
  const path = "/api/tanda/vhosts/{vhost}/queues/{name}/explain";
  const explanation = useApi(path, queue, { query: { message }, everyMs: 4000 });
  const [showsAll, setShowsAll] = useState(false);
  return (
    <section class="findings" aria-label="Explanation">
      <Loaded from={explanation}>
        {({ findings }) => (
          <>
            {findings.slice(0, showsAll ? undefined : SHOWN).map((finding, index) => (
              <Finding key={index} finding={finding} queue={queue} />
            ))}
            {findings.length > SHOWN && (
              <button type="button" class="link" onClick={() => setShowsAll(!showsAll)}>
                {showsAll ? "Show less" : `Show all ${format.plural(findings.length, "finding")}`}
              </button>
            )}
          </>
        )}
      </Loaded>
    </section>
  );
}

/** Backticks mark commands only in the advice, because the other sentences quote clients' text. */
function Finding({ finding, queue }: { finding: Schemas["Finding"]; queue: QueueId }) {
  const { cause, ends, advice, object } = finding;
  const [headline = "", ...details] = cause.split(/(?<=\.) (?=[A-Z])/);
  const target = object && routeOf(object, queue);
  return (
    <Notice tone={TONES[finding.severity] ?? "info"} title={headline}>
      <p>{[...details, ends].join(" ")}</p>
      {(advice || target) && (
        <p class="muted">
          {advice && <Prose text={advice} />}{" "}
          {target && <a href={href(...target)}>Open the {object.kind}</a>}
        </p>
      )}
    </Notice>
  );
}

function routeOf({ kind, name }: Schemas["Object"], queue: QueueId): string[] | undefined {
  const routes: Record<string, string[] | undefined> = {
    queue: name === queue.name ? undefined : ["queues", queue.vhost, name],
    exchange: ["exchanges", queue.vhost, name || "amq.default"],
    connection: ["connections", name],
    throttle: ["throttles", queue.vhost, name],
    policy: ["policies"],
    redrive: ["queues", queue.vhost, queue.name, "redrive"],
  };
  return routes[kind];
}
