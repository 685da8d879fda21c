// The batches that have one name. Each tenant can have such a batch.

import { type Schemas, urlOf } from "../../api/client";
import { useApi } from "../../api/polling";
import { useScan } from "../../api/scan";
import { Empty, Failure, Loaded } from "../../components/status";
import type { QueueId } from "../queue/Queue";
import { BatchTable } from "./BatchTable";

type Page = Schemas["JobBatchPage"];
type Props = { queue: QueueId; name: string; tenant: string; mayCancel: boolean };

const SHOWN_MAX = 100;

export function NamedBatches(props: Props) {
  return props.tenant ? <OfTenant {...props} /> : <OfAllTenants {...props} />;
}

function OfTenant({ queue, name, tenant, mayCancel }: Props) {
  const path = "/api/tanda/vhosts/{vhost}/queues/{name}/batches/{batch}";
  const batch = useApi(path, { ...queue, batch: name }, { query: { fairness_key: tenant } });
  return (
    <Loaded from={batch}>
      {(it) => <BatchTable queue={queue} batches={[it]} mayCancel={mayCancel} />}
    </Loaded>
  );
}

/** The broker indexes batches by their tenant, so this reads the whole list. */
function OfAllTenants({ queue, name, mayCancel }: Props) {
  const url = urlOf("/api/tanda/vhosts/{vhost}/queues/{name}/batches", queue, { limit: 1000 });
  const matches = (pages: Page[]) =>
    pages.flatMap((page) => page.batches.filter((it) => it.name === name));
  const scan = useScan<Page>(url, (pages) => matches(pages).length <= SHOWN_MAX, 5000);
  return (
    <Loaded from={scan}>
      {(pages) => (
        <>
          <BatchTable
            queue={queue}
            batches={matches(pages).slice(0, SHOWN_MAX)}
            mayCancel={mayCancel}
            empty={
              <Empty icon="queue" title={scan.isComplete ? "No batch has this name" : "Searching"}>
                The name must match exactly.
              </Empty>
            }
          />
          {matches(pages).length > SHOWN_MAX && (
            <p class="card-body muted">More tenants have such a batch. Enter the tenant.</p>
          )}
          <Failure message={scan.error?.message} />
        </>
      )}
    </Loaded>
  );
}
