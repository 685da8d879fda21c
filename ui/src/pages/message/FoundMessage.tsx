import type { Schemas } from "../../api/client";
import { MessageLink, QueueLink } from "../../components/links";
import { Badge, Time } from "../../components/values";
import * as format from "../../format";
import { State } from "./content";

/** One sentence that says where a message is, or how it has ended. */
export function FoundMessage({
  vhost,
  details,
}: {
  vhost: string;
  details: Schemas["MessageDetails"];
}) {
  const { id, message, outcome, history } = details;
  const queue = { vhost, name: details.queue };
  const hasPage = message || history.events.length > 0;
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
    </p>
  );
}
