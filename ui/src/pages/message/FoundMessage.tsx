import type { Schemas } from "../../api/client";
import { MessageLink, QueueLink } from "../../components/links";
import { Badge, Time } from "../../components/values";
import * as format from "../../format";
import { handleOf, reportHref, useReport } from "../report/reports";
import { State } from "./content";

/** Says where a message is or how it has ended, and links to its report. */
export function FoundMessage({
  vhost,
  idempotencyKey,
  details,
}: {
  vhost: string;
  idempotencyKey: string;
  details: Schemas["MessageDetails"];
}) {
  const { id, message, outcome, history } = details;
  const queue = { vhost, name: details.queue };
  const hasPage = message || history.events.length > 0;
  const handle = handleOf(queue.name, idempotencyKey);
  const { report } = useReport(vhost, handle, id);
  return (
    <p>
      {message && <State queue={queue} message={message} />}
      {outcome && <Badge>{format.words(outcome.kind)}</Badge>} Job{" "}
      {hasPage ? <MessageLink queue={queue} id={id} /> : id} {message ? "is in" : "left"}{" "}
      <QueueLink {...queue} />
      {outcome && (
        <>
          {" "}
          <Time at={outcome.at_ms} />: {outcome.summary}
        </>
      )}
      .
      {report && (
        <>
          {" "}
          Its <a href={reportHref(vhost, handle, id)}>report</a> has the state {report.state}.
        </>
      )}
    </p>
  );
}
