// Imports definitions after a dry run, into the virtual host chosen in the sidebar or into all.

import { useState } from "preact/hooks";
import { ApiError, request, type Schemas, urlOf } from "../../api/client";
import { Action } from "../../components/dialog";
import { useSubmit } from "../../components/form";
import { Card } from "../../components/layout";
import { Failure, Notice } from "../../components/status";
import type { Tone } from "../../components/values";
import * as format from "../../format";
import { scope } from "../../state/preferences";
import { createStore, useStore } from "../../state/store";
import { Losses } from "../Losses";
import { scoped } from "../scope";

type Report = Schemas["ImportReport"];

/** It outlasts the page, because an import that changes the user's password ends the session. */
const lastImport = createStore<{ report: Report; target: string } | undefined>(undefined);

export const scopeName = () =>
  scope.value ? `the virtual host ${scope.value}` : "the whole broker";

export function definitionsUrl(kind: "apply" | "dry run"): string {
  const { path, params } =
    kind === "apply"
      ? scoped("/api/definitions", "/api/definitions/{vhost}")
      : scoped("/api/tanda/definitions/dry-run", "/api/tanda/definitions/dry-run/{vhost}");
  return urlOf(path, params);
}

export function Import() {
  const [tried, setTried] = useState<{ report: Report; file: Blob }>();
  const last = useStore(lastImport);
  const target = scopeName();
  const reset = () => {
    setTried(undefined);
    lastImport.set(undefined);
  };
  const { busy, error, onSubmit } = useSubmit(async (values) => {
    reset();
    const file = values.file("file");
    setTried({ file, report: await upload(definitionsUrl("dry run"), file) });
  });
  const run = async (file: Blob) => {
    const report = await upload(definitionsUrl("apply"), file);
    setTried(undefined);
    lastImport.set({ report, target });
    if (!hasImported(report)) return "Nothing was imported.";
    return report.refused.length > 0 ? "Some entries were refused." : "The file was imported.";
  };
  return (
    <Card title="Import">
      <form class="stack" onSubmit={onSubmit} onChange={reset}>
        <input type="file" name="file" accept=".json" aria-label="Definitions file" required />
        <Failure message={error} />
        {tried && <Outcome report={tried.report} target={target} isDryRun />}
        {last && <Outcome {...last} />}
        <div class="actions">
          <button type="submit" aria-busy={busy}>
            Dry run
          </button>
          {tried && hasImported(tried.report) && (
            <Action
              label="Import"
              title={`Import into ${target}?`}
              run={() => run(tried.file)}
              primary
            >
              <Effects report={tried.report} />
            </Action>
          )}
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

const hasImported = (report: Report) => Object.values(report.imported).some((count) => count > 0);

function Effects({ report }: { report: Report }) {
  return (
    <>
      <VhostChanges report={report} />
      <p>Policies in the file replace those of the same name.</p>
      {Boolean(report.imported.users || report.imported.permissions) && (
        <p>
          So do users and permissions. If the file changes your password, log in again to see the
          report.
        </p>
      )}
      <Losses losses={report.losses ?? []} />
    </>
  );
}

function Outcome(props: { report: Report; target: string; isDryRun?: boolean }) {
  const { report, target, isDryRun } = props;
  const counts = Object.entries(report.imported).filter(([, count]) => count > 0);
  const list = counts.map(([kind, count]) => `${format.words(kind)}: ${format.count(count)}`);
  return (
    <>
      {hasImported(report) ? (
        <Lines
          tone={isDryRun || report.refused.length > 0 ? "info" : "ok"}
          title={`${isDryRun ? "Would be imported" : "Imported"} into ${target}`}
          texts={[list.join(", ")]}
        />
      ) : (
        <Failure message={`Nothing ${isDryRun ? "would be" : "was"} imported into ${target}.`} />
      )}
      <VhostChanges report={report} />
      {isDryRun && hasImported(report) && <Losses losses={report.losses ?? []} />}
      <Lines tone="critical" title="Refused" texts={report.refused} />
      <Lines tone="warning" title="Skipped" texts={report.skipped} />
      <Lines tone="warning" title="Warnings" texts={report.warnings} />
    </>
  );
}

function VhostChanges({ report }: { report: Report }) {
  if (!report.vhost_changes) return null;
  const advice = "The selection in the sidebar is the target.";
  const texts = [...report.vhost_changes.map((it) => `${it.replace(/^the/, "The")}.`), advice];
  return <Lines tone="warning" title="Objects change their virtual host" texts={texts} />;
}

function Lines({ tone, title, texts = [] }: { tone: Tone; title: string; texts?: string[] }) {
  if (texts.length === 0) return null;
  return (
    <Notice tone={tone} title={title}>
      {[...new Set(texts)].map((text) => (
        <p key={text}>{text}</p>
      ))}
    </Notice>
  );
}
