// The outcome of a search for an ID, a key or a handle.

import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
import { generation, type Resource } from "../../api/polling";
import { Empty, Loaded, Notice, Warnings } from "../../components/status";
import { useStore } from "../../state/store";
import type { QueueId } from "../queue/Queue";
import { FoundMessage } from "./FoundMessage";
import { type Job, Lookup, type Wanted } from "./lookup";

export function LookupResult(props: {
  queue: QueueId;
  wanted: Wanted;
  onResult(job?: Job): void;
  /** Searches the queue for a message_id, and shows `empty` if no job has it. */
  children(empty: ComponentChildren): ComponentChildren;
}) {
  const { queue, wanted } = props;
  const search = JSON.stringify([queue, wanted, useStore(generation)]);
  const [result, setResult] = useState<Resource<Lookup> & { search?: string }>({});
  // biome-ignore lint/correctness/useExhaustiveDependencies: `search` contains the arguments
  useEffect(() => {
    let isCurrent = true;
    const finish = (outcome: Resource<Lookup>) => {
      if (!isCurrent) return;
      setResult({ search, ...outcome });
      props.onResult(outcome.data?.job);
    };
    new Lookup(queue, wanted).run().then(
      (data) => finish({ data }),
      (error) => finish({ error }),
    );
    return () => {
      isCurrent = false;
    };
  }, [search]);
  return (
    <Loaded from={result.search === search ? result : {}}>
      {({ job, ambiguity, gaps }) =>
        job || ambiguity ? (
          <div class="card-body stack" role="status">
            {job && <FoundMessage job={job} />}
            {job?.isUnconfirmed && (
              <Notice tone="info" title="This may be another job with the same key.">
                <p>It has left, so the broker cannot confirm its tenant and type.</p>
              </Notice>
            )}
            {ambiguity && (
              <Notice tone="info" title="Enter the job's type.">
                <p>Several {ambiguity}.</p>
              </Notice>
            )}
          </div>
        ) : (
          props.children(<NotFound wanted={wanted} gaps={[...gaps]} />)
        )
      }
    </Loaded>
  );
}

/** The broker finds a key only together with the tenant and, for a named job, the type. */
function NotFound({ wanted, gaps }: { wanted: Wanted; gaps: string[] }) {
  return (
    <div role="status">
      {gaps.length > 0 && (
        <div class="card-body stack">
          <Warnings texts={gaps} />
        </div>
      )}
      <Empty
        icon="queue"
        title={wanted.tenant ? "No jobs found" : "No jobs found without a tenant"}
      >
        {!wanted.tenant && <strong>If the job has a tenant, enter it. </strong>}
        {!wanted.type && <strong>If it is a named job, enter its type. </strong>}
        The job may also have left the queue, which then remembers its key only for the
        dedup-window.
      </Empty>
    </div>
  );
}
