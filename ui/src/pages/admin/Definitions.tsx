// Export and import of definitions, for the virtual host chosen in the sidebar or for all.

import { requestText } from "../../api/client";
import { useSubmit } from "../../components/form";
import { Card, Page } from "../../components/layout";
import { Failure } from "../../components/status";
import { scope } from "../../state/preferences";
import { definitionsUrl, Import, scopeName } from "./Import";

export function Definitions() {
  return (
    <Page
      title="Definitions"
      subtitle={`The configuration of ${scopeName()}, in RabbitMQ's format`}
    >
      <div class="columns">
        <Export />
        <Import />
      </div>
    </Page>
  );
}

function Export() {
  const { busy, error, onSubmit } = useSubmit(async () => {
    // The text is saved unparsed, because JavaScript would round large integers.
    const file = new Blob([await requestText(definitionsUrl("apply"))]);
    const link = document.createElement("a");
    link.href = URL.createObjectURL(file);
    const suffix = scope.value && `-vhost-${encodeURIComponent(scope.value)}`;
    link.download = `tanda-definitions${suffix}.json`;
    link.click();
    URL.revokeObjectURL(link.href);
  });
  return (
    <Card title="Export">
      <form class="stack" onSubmit={onSubmit}>
        <p>
          The file contains queues, exchanges, bindings, policies and schedules, but no jobs.
          {!scope.value && " It also contains users and their password hashes, so keep it private."}
        </p>
        <Failure message={error} />
        <div class="actions">
          <button type="submit" class="primary" aria-busy={busy}>
            Download
          </button>
        </div>
      </form>
    </Card>
  );
}
