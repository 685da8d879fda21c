// Selects the queue that a redrive takes dead letters from.

import { useEffect, useState } from "preact/hooks";
import type { ApiError } from "../../api/client";
import { isRunning, type QueueInfo } from "../../api/objects";
import { type Resource, useApi } from "../../api/polling";
import { Select } from "../../components/fields";
import { Card } from "../../components/layout";
import { Empty, Loaded, Notice } from "../../components/status";
import { Link } from "../../components/values";
import * as format from "../../format";
import { setFilters, useFilters } from "../../state/route";
import { DeadLetterGroups } from "./DeadLetterGroups";
import { findSources, type Route, type Source, type Sources } from "./deadLetters";
import { Redrive } from "./Redrive";

const RETRY_MS = 3000;

export function RedriveTab({ queue }: { queue: QueueInfo }) {
  const [found, setFound] = useState<Resource<Sources>>({});
  const selected = useFilters().source;

  // biome-ignore lint/correctness/useExhaustiveDependencies: `queue` is a new object every second
  useEffect(() => {
    // The source must not change while the user fills in the form.
    if (found.data?.sources.length) return;
    let isCurrent = true;
    const search = async () => {
      const result = await findSources(queue).then(
        (data) => ({ data }),
        (error: ApiError) => ({ error }),
      );
      if (isCurrent) setFound(result);
    };
    const timer = setTimeout(search, found.data || found.error ? RETRY_MS : 0);
    return () => {
      isCurrent = false;
      clearTimeout(timer);
    };
  }, [found]);

  return (
    <Loaded from={found}>
      {({ sources, isPartial, route, routed }) => {
        const source = sources.find((it) => it.name === selected) ?? sources[0];
        if (!source) {
          const self: Source = { name: queue.name, kind: "self", origins: [] };
          const onSearch = () => setFound({ data: { sources: [self], isPartial, routed } });
          return <NoSource queue={queue} route={route} isPartial={isPartial} onSearch={onSearch} />;
        }
        return (
          <>
            <DeadLetterGroups routed={routed} vhost={queue.vhost} source={source}>
              {sources.length > 1 && (
                <div
                  onChange={(event) =>
                    setFilters({ source: (event.target as HTMLSelectElement).value })
                  }
                >
                  <Select
                    name="source"
                    label="Take dead letters from"
                    options={sources.map((it) => it.name)}
                    initial={source.name}
                  />
                </div>
              )}
              <Summary queue={queue} source={source} />
            </DeadLetterGroups>
            <Redrive routed={routed} key={source.name} vhost={queue.vhost} source={source} />
          </>
        );
      }}
    </Loaded>
  );
}

function Summary({ queue, source }: { queue: QueueInfo; source: Source }) {
  const { vhost } = queue;
  const listed = useApi("/api/queues/{vhost}/{name}", { vhost, name: source.name }).data;
  const holder = isRunning(listed) ? listed : undefined;
  const text = {
    dlq: `holds ${holder ? format.plural(holder.messages, "dead letter") : "the dead letters"}.`,
    target: `is a dead-letter target. Only the dead letters of ${queue.name} move or are removed.`,
    self: "may hold the dead letters of other queues. Its other jobs stay.",
  };
  return (
    <>
      <p>
        <Link to={["queues", vhost, source.name]} /> {text[source.kind]}
      </p>
      {Boolean(holder?.consumers) && (
        <Notice
          tone="warning"
          title={`The consumers of ${source.name} will not receive the jobs that move.`}
        />
      )}
    </>
  );
}

function NoSource(props: {
  queue: QueueInfo;
  route?: Route;
  isPartial: boolean;
  onSearch(): void;
}) {
  const { name, vhost } = props.queue;
  const { exchange, key } = props.route ?? {};
  return (
    <Card title="Dead letters">
      <Empty icon="exchange" title="No dead letters found">
        {exchange === undefined ? (
          `${name} has no dead-letter queue`
        ) : exchange === "" && key ? (
          `The target ${key} is not a dead-letter queue`
        ) : (
          <>
            The dead-letter exchange <Link to={["exchanges", vhost, exchange || "amq.default"]} />{" "}
            has no known route to a dead-letter queue
          </>
        )}
        {props.isPartial && " that you may read"}. The first jobs of {name} include no dead letter
        of another queue.
        <br />
        <button type="button" onClick={props.onSearch}>
          Search the whole queue
        </button>
      </Empty>
    </Card>
  );
}
