import { MessageLink, queueHref } from "../../components/links";
import * as format from "../../format";
import type { QueueId } from "./Queue";

/** Quoted text comes from clients, and so stays as it is. */
const PARTS = /("[^"]*"|[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}|\d{4}-\d\d-\d\d [\d:.]+ UTC)/;

/** A text of the broker, with times in the browser's zone. With `queue`, message IDs are links. */
export function Sentence({ text, queue }: { text: string; queue?: QueueId | false }) {
  const parts = text.split(PARTS).map((part, index) => {
    if (index % 2 === 0 || part.startsWith('"')) return part;
    if (part.endsWith("UTC")) {
      const at = Date.parse(part.replace(" UTC", "Z").replace(" ", "T"));
      return Number.isNaN(at) ? part : format.time(at);
    }
    const isLink = queue && queueHref(queue, "messages", part) !== location.hash;
    return isLink ? <MessageLink key={index} queue={queue} id={part} /> : part;
  });
  return <>{parts}</>;
}
