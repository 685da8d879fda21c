// Export and import of definitions, for the virtual host chosen in the sidebar or for all.

import { useState } from "preact/hooks";
import { ApiError, request, requestText, type Schemas, urlOf } from "../../api/client";
import { Action } from "../../components/dialog";
import { useSubmit } from "../../components/form";
import { Card, Page } from "../../components/layout";
import { Failure, Notice } from "../../components/status";
import * as format from "../../format";
import { scope } from "../../state/preferences";
import { Losses } from "../Losses";
import { scoped } from "../scope";

type Report = Schemas["ImportReport"];

function definitionsUrl(kind: "apply" | "dry run"): string {
  const { path, params } =
    kind === "apply"
      ? scoped("/api/definitions", "/api/definitions/{vhost}")
      : scoped("/api/tanda/definitions/dry-run", "/api/tanda/definitions/dry-run/{vhost}");
  return urlOf(path, params);
}

export function Definitions() {
  const subject = scope.value ? `the virtual host ${scope.value}` : "the whole broker";
  return (
    <Page title="Definitions" subtitle={`The configuration of ${subject}, in RabbitMQ's format`}>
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
    link.download = "tanda-definitions.json";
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

async function upload(url: string, body: Blob): Promise<Report> {
  try {
    return (await request(url, { method: "POST", body })) as Report;
  } catch (error) {
    // An import with failed entries has the status 400, and still reports the others.
    const report = error instanceof ApiError ? (error.body as Report | undefined) : undefined;
    if (report?.imported) return report;
    throw error;
  }
}

function Import() {
  const [result, setResult] = useState<{ report: Report; pending?: Blob }>();
  const { busy, error, onSubmit } = useSubmit(async (values) => {
    const pending = values.file("file");
    setResult({ pending, report: await upload(definitionsUrl("dry run"), pending) });
  });
  const pending = result?.pending;
  return (
    <Card title="Import">
      <form class="stack" onSubmit={onSubmit} onChange={() => setResult(undefined)}>
        <input type="file" name="file" accept=".json" aria-label="Definitions file" required />
        <Failure message={error} />
        {result && <Outcome report={result.report} isDryRun={Boolean(pending)} />}
        <div class="actions">
          <button type="submit" aria-busy={busy}>
            Dry run
          </button>
          {pending && (
            <Action
              label="Import"
              title="Import these definitions?"
              run={async () => {
                setResult({ report: await upload(definitionsUrl("apply"), pending) });
                return "The import has ended.";
              }}
              primary
            >
              <p>Users, permissions and policies in the file replace those of the same name.</p>
              <Losses losses={result.report.losses ?? []} />
            </Action>
          )}
        </div>
      </form>
    </Card>
  );
}

function Outcome({ report, isDryRun }: { report: Report; isDryRun: boolean }) {
  const counts = Object.entries(report.imported).filter(([, count]) => count > 0);
  const list = counts.map(([kind, count]) => `${format.words(kind)}: ${format.count(count)}`);
  const lines = (texts: string[]) => texts.map((text) => <p key={text}>{text}</p>);
  return (
    <>
      <Notice tone={isDryRun ? "info" : "ok"} title={isDryRun ? "Would be imported" : "Imported"}>
        <p>{list.join(", ") || "Nothing"}</p>
      </Notice>
      {isDryRun && <Losses losses={report.losses ?? []} />}
      {report.refused.length > 0 && (
        <Notice tone="critical" title="Refused">
          {lines(report.refused)}
        </Notice>
      )}
      {report.skipped.length > 0 && (
        <Notice tone="warning" title="Skipped">
          {lines(report.skipped)}
        </Notice>
      )}
    </>
  );
}
