// The state, progress, parts, result and error of a tracked job.

import type { Schemas } from "../../api/client";
import { Card } from "../../components/layout";
import { Badge, Bar, Facts, Prose, TextBlock, type Tone } from "../../components/values";
import * as format from "../../format";
import type { Report } from "./reports";

const TONES: Record<string, Tone> = {
  waiting: "info",
  running: "ok",
  completed: "ok",
  failed: "critical",
  cancelled: "warning",
};

export function ReportCard({ handle, report }: { handle: string; report: Report }) {
  const { state, progress, parts, result, result_error: noResult, error } = report;
  return (
    <Card title="Report">
      <div class="stack">
        <Facts
          rows={[
            [
              "State",
              <Badge key="state" tone={TONES[state]}>
                {state}
              </Badge>,
            ],
            ["Handle", <code key="handle">{handle}</code>],
            ["Parts", parts && <Parts of={parts} />],
            ["No result", noResult && <Prose text={noResult} />],
          ]}
        />
        {progress != null && <Json label="Progress" value={progress} />}
        {state === "completed" && !noResult && <Json label="Result" value={result} />}
        {error && <TextBlock label="Error" text={error} />}
      </div>
    </Card>
  );
}

function Json({ label, value }: { label: string; value: unknown }) {
  return <TextBlock label={label} text={JSON.stringify(value, null, 2)} />;
}

function Parts({ of: parts }: { of: Schemas["PartCounts"] }) {
  const others = (["pending", "failed", "removed"] as const)
    .filter((it) => parts[it] > 0)
    .map((it) => `, ${format.count(parts[it])} ${it}`);
  return (
    <div class="gauge">
      <span>
        {format.count(parts.completed)} of {format.count(parts.total)} completed{others}
      </span>
      <Bar fraction={parts.completed / parts.total} color="green" />
    </div>
  );
}
