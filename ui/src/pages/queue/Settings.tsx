// A queue's arguments, policy, delivery settings and scripts.

import type { Schemas } from "../../api/client";
import type { QueueInfo } from "../../api/objects";
import { useApi } from "../../api/polling";
import { Card } from "../../components/layout";
import { Facts, Link, Pairs } from "../../components/values";
import * as format from "../../format";
import { keyText } from "../Throttles";

export function Settings({ queue, mayInspect }: { queue: QueueInfo; mayInspect: boolean }) {
  const path = "/api/tanda/vhosts/{vhost}/queues/{name}";
  const details = useApi(path, mayInspect ? queue : null, { everyMs: 10_000 }).data;
  return (
    <div class="columns">
      <Card title="Arguments and policies">
        <Facts
          rows={[
            ["Arguments", <Pairs key="arguments" of={queue.arguments} />],
            ["Policy", queue.policy],
            ["Operator policy", queue.operator_policy],
            ["From policies", <Pairs key="policy" of={queue.effective_policy_definition} />],
            ["Not yet in effect", queue.pending_policy_keys.join(", ")],
          ]}
        />
      </Card>
      {details && <Delivery details={details} />}
      {(["on_enqueue", "on_failure"] as const).map(
        (hook) =>
          details?.config[hook] && (
            <Card key={hook} title={`Script ${hook}`}>
              <pre>{details.config[hook].text}</pre>
            </Card>
          ),
      )}
    </div>
  );
}

function Delivery({ details }: { details: Schemas["Details"] }) {
  const { config, vhost, parent, dead_letter_queue: deadLetters } = details;
  const { retry, ordering, max_length: length } = config;
  const delays = `${format.duration(retry.initial_ms)} to ${format.duration(retry.max_ms)}`;
  return (
    <Card title="Delivery">
      <Facts
        rows={[
          ["Dead-letter queue", deadLetters && <Link to={["queues", vhost, deadLetters]} />],
          ["Dead letters of", parent && <Link to={["queues", vhost, parent]} />],
          ["Ordering", ordering.key ? `by ${keyText(ordering.key)}` : ordering.by],
          ["Visibility timeout", deadLetters && format.duration(config.visibility_timeout_ms)],
          ["Attempts", deadLetters && retry.max_attempts],
          ["Retry backoff", retry.backoff === "none" ? "none" : `${retry.backoff}, ${delays}`],
          ["Deduplication window", format.duration(config.dedup_window_ms)],
          [
            "Length limit",
            length && `${format.count(length.messages)}, ${format.words(length.overflow)}`,
          ],
          ["Delivery durability", config.delivery_durability],
        ]}
      />
    </Card>
  );
}
