import * as format from "../format";
import { Count } from "./values";

/** A count that may be partial. A partial 0 says nothing. */
export function LowerBound({ value, isPartial }: { value: number; isPartial?: boolean }) {
  if (!isPartial) return <Count value={value} />;
  if (value > 0) return <span title="At least this many">{format.count(value)}+</span>;
  return <span title="Unknown">–</span>;
}
