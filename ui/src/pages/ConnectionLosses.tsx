import { useApi } from "../api/polling";
import * as format from "../format";

type Connections = { connection: string } | { user: string } | { key_id: string };

/** What closing connections deletes. A failed count must not stop an operator from ending access. */
export function ConnectionLosses({ of: query }: { of: Connections }) {
  const { data, error } = useApi("/api/tanda/connection-losses", {}, { query });
  const unknown = error
    ? `The broker cannot count their messages. ${error.message}`
    : "Counting their messages…";
  return (
    <p aria-live="polite">
      A closed connection's exclusive queues are deleted, as are auto-delete queues that lose their
      last consumer.{" "}
      {data && !error ? (
        <>
          That removes {!data.is_complete && "at least "}
          <strong>{format.plural(data.messages, "message")}</strong>.
        </>
      ) : (
        unknown
      )}
    </p>
  );
}
