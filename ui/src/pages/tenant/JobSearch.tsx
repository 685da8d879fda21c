// Finds one job of a tenant in all queues, by its idempotency key.

import type { Schemas } from "../../api/client";
import { refresh, useApi } from "../../api/polling";
import { useSubmit } from "../../components/form";
import { Loaded } from "../../components/status";
import { setFilters, useFilters } from "../../state/route";
import { FoundMessage } from "../message/FoundMessage";
import { MissingQueues } from "./MissingQueues";

export function JobSearch({ vhost, tenant }: { vhost: string; tenant: string }) {
  const { job } = useFilters();
  const path = "/api/tanda/vhosts/{vhost}/tenants/{key}/messages/{idempotency_key}";
  const params = job ? { vhost, key: tenant, idempotency_key: job } : null;
  const found = useApi(path, params, { query: { payload_bytes: 0 }, everyMs: 4000 });
  const { onSubmit } = useSubmit((values) => {
    setFilters({ job: values.text("job") });
    refresh();
  });
  return (
    <section class="card card-body stack" aria-label="Find a job">
      <form class="inline-search" onSubmit={onSubmit}>
        <input
          type="search"
          name="job"
          aria-label="Idempotency key"
          placeholder="A job's idempotency key"
          defaultValue={job}
          autocapitalize="none"
          spellcheck={false}
        />
        <button type="submit">Find job</button>
      </form>
      {job && (
        <Loaded from={found}>{(data) => <Results vhost={vhost} job={job} found={data} />}</Loaded>
      )}
    </section>
  );
}

function Results(props: { vhost: string; job: string; found: Schemas["TenantMessages"] }) {
  const { vhost, job, found } = props;
  return (
    <>
      {found.messages.map((details) => (
        <FoundMessage
          key={`${details.queue} ${details.id}`}
          job={{
            queue: { vhost, name: details.queue },
            id: details.id,
            key: details.idempotency_key ?? job,
            details,
          }}
        />
      ))}
      {found.messages.length === 0 && (
        <p>
          No job was found. A queue remembers the key of a finished job only for its dedup-window.
          For a named job, also search its queue's Jobs tab for the key, the tenant and the type.
        </p>
      )}
      <MissingQueues names={found.unavailable_queues} cause="these queues are unavailable" />
      <MissingQueues names={found.forbidden_queues} cause="you may not read these queues" />
      <MissingQueues names={found.unindexed_queues} cause="these queues have another dedup-key" />
      <MissingQueues
        names={found.unattributed_queues}
        cause="a job of an unknown tenant had the key in these queues"
      />
      <MissingQueues
        names={found.dead_letter_queues}
        cause="the tenant has dead letters without keys in these queues"
      />
      <MissingQueues names={found.omitted_queues} cause="further queues have the key" />
    </>
  );
}
