// Shows where a message would go, without publishing one.

import { useState } from "preact/hooks";
import { type Schemas, send } from "../../api/client";
import { Input } from "../../components/fields";
import { useSubmit } from "../../components/form";
import { Card } from "../../components/layout";
import { Failure, Notice } from "../../components/status";
import { Link } from "../../components/values";
import * as format from "../../format";

export function RouteTester(id: { vhost: string; name: string }) {
  const [route, setRoute] = useState<Schemas["Route"]>();
  const { busy, error, onSubmit } = useSubmit(async (values) => {
    const body = { routing_key: values.text("routing_key"), headers: values.object("headers") };
    setRoute(await send("post", "/api/tanda/vhosts/{vhost}/exchanges/{name}/route", id, { body }));
  });
  return (
    <Card title="Route tester" aside="Nothing is published.">
      <form class="stack" onSubmit={onSubmit} onInput={() => setRoute(undefined)}>
        <div class="fields">
          <Input name="routing_key" label="Routing key" />
          <Input name="headers" label="Headers" placeholder='{"region": "eu"}' />
        </div>
        <div class="actions">
          <button type="submit" aria-busy={busy}>
            Test route
          </button>
        </div>
        <Failure message={error} />
        {route && (
          <div role="status">
            <Result route={route} vhost={id.vhost} />
          </div>
        )}
      </form>
    </Card>
  );
}

function Result({ route, vhost }: { route: Schemas["Route"]; vhost: string }) {
  if (!route.routed) return <Notice tone="warning" title="The message would match no binding." />;
  const queues = `${route.truncated ? "more than " : ""}${format.plural(route.queues.length, "queue")}`;
  const watches = route.watches ? ` and ${format.plural(route.watches, "subscription")}` : "";
  return (
    <Notice tone="ok" title={`The message would reach ${queues}${watches}.`}>
      {route.queues.map((queue) => (
        <Link key={queue} to={["queues", vhost, queue]} />
      ))}
      {route.exchanges.length > 1 && <p class="muted">Through {route.exchanges.join(", ")}</p>}
    </Notice>
  );
}
