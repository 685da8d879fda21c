// The job batches of one queue.

import { useApi } from "../../api/polling";
import { Card } from "../../components/layout";
import { Search, useCursor } from "../../components/paging";
import { Empty, Loaded } from "../../components/status";
import { type Filters, setFilters, useFilters } from "../../state/route";
import type { QueueId } from "../queue/Queue";
import { BatchTable } from "./BatchTable";
import { NamedBatches } from "./NamedBatches";

const PAGE = 25;
const STATES = ["open", "closed", "finished", "failed", "cancelled"];

export function Batches({ queue, mayCancel }: { queue: QueueId; mayCancel: boolean }) {
  const { state = "", ...typed } = useFilters();
  const fairness_key = typed.fairness_key?.trim() ?? "";
  const batch = typed.batch?.trim();
  const { cursor, reset, pager } = useCursor();
  const page = useApi("/api/tanda/vhosts/{vhost}/queues/{name}/batches", batch ? null : queue, {
    query: { cursor, fairness_key, state, limit: PAGE },
  });
  const filter = (changes: Filters) => {
    reset();
    setFilters(changes);
  };
  const empty =
    fairness_key || state ? (
      <Empty icon="queue" title="No batch matches">
        {page.data?.next_cursor && "The next page continues the search."}
      </Empty>
    ) : (
      <Empty icon="queue" title="No batches">
        A job joins a batch if it has the header that the setting <code>batch-header</code> names.
      </Empty>
    );
  return (
    <Card title="Batches" flush>
      <div class="toolbar">
        <Search
          label="Tenant"
          value={typed.fairness_key ?? ""}
          onSearch={(text) => filter({ fairness_key: text })}
        />
        <Search
          label="Name"
          value={typed.batch ?? ""}
          onSearch={(text) => filter({ batch: text })}
        />
        <select
          disabled={Boolean(batch)}
          aria-label="State"
          value={state}
          onChange={(event) => filter({ state: event.currentTarget.value })}
        >
          <option value="">All states</option>
          {STATES.map((it) => (
            <option key={it}>{it}</option>
          ))}
        </select>
      </div>
      {batch ? (
        <NamedBatches queue={queue} name={batch} tenant={fairness_key} mayCancel={mayCancel} />
      ) : (
        <Loaded from={page}>
          {({ batches, next_cursor: next }) => (
            <>
              <BatchTable queue={queue} batches={batches} mayCancel={mayCancel} empty={empty} />
              {pager(next)}
            </>
          )}
        </Loaded>
      )}
    </Card>
  );
}
