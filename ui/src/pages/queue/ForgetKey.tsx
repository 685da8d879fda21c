// The choice to forget the deduplication keys of the messages that a dialog removes.

import { Checkbox } from "../../components/fields";
import type { Values } from "../../components/form";

export function ForgetKey() {
  const label = "Forget deduplication keys, so that a publisher can send the same job again";
  return <Checkbox name="forget_key" label={label} />;
}

/** Undefined leaves the field out of the request. */
export const forgetsKey = (values: Values): true | undefined =>
  values.has("forget_key") || undefined;
