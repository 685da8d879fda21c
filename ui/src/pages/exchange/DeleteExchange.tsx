// Deletes an exchange, after naming the objects that send to it.

import { send } from "../../api/client";
import { type Plan, PlannedAction } from "../../components/PlannedAction";
import { Notice } from "../../components/status";
import * as format from "../../format";

const SHOWN = 20;

export function DeleteExchange(id: { vhost: string; name: string }) {
  const run = async () => {
    await send("delete", "/api/exchanges/{vhost}/{name}", id);
    return { notice: "The exchange was deleted.", page: ["exchanges"] };
  };
  const plan = async (): Promise<Plan> => {
    const query = { dependents: true };
    const { dependents } = await send("get", "/api/exchanges/{vhost}/{name}", id, { query });
    const { queues = [], exchanges = [], policies = [], hidden = 0 } = dependents ?? {};
    const effects = (
      <>
        <p>Its bindings are removed too, and clients that publish to it will get an error.</p>
        <Names of={queues} title="These queues can no longer deliver their dead letters to it." />
        <Names of={exchanges} title="These exchanges lose their alternate exchange." />
        <Names of={policies} title="These policies will name an exchange that does not exist." />
        {hidden > 0 && (
          <Notice
            tone="critical"
            title={`It is used by ${format.plural(hidden, "object")} that you may not see.`}
          />
        )}
        {queues.length + exchanges.length + policies.length + hidden === 0 ? (
          <p>Nothing uses it for dead letters, or as an alternate exchange.</p>
        ) : (
          <p>
            Jobs that would go to it are <strong>dropped</strong>, unless their queue has the
            dead-letter strategy at-least-once.
          </p>
        )}
      </>
    );
    return { effects, run };
  };
  return <PlannedAction label="Delete" title={`Delete ${id.name}?`} plan={plan} danger />;
}

function Names({ of: names, title }: { of: string[]; title: string }) {
  if (names.length === 0) return null;
  return (
    <Notice tone="critical" title={title}>
      <p>
        {names.slice(0, SHOWN).join(", ")}
        {names.length > SHOWN && ` and ${format.count(names.length - SHOWN)} more`}
      </p>
    </Notice>
  );
}
