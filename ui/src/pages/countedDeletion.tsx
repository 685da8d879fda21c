// The plan of a deletion that the broker refuses if there are more jobs than the dialog shows.

import type { ComponentChildren } from "preact";
import { ApiError } from "../api/client";
import type { Outcome } from "../components/dialog";
import { Checkbox } from "../components/fields";
import type { Values } from "../components/form";
import type { Plan } from "../components/PlannedAction";
import { createStore, useStore } from "../state/store";

export async function countedDeletion<Counts>(deletion: {
  count(): Promise<Counts>;
  describe(counts: Counts): ComponentChildren;
  /** `limit` is absent if the user accepts any number of jobs. */
  run(limit: Counts | undefined, values: Values): Promise<Outcome>;
}): Promise<Plan> {
  const first = await deletion.count();
  const shown = createStore(first);
  function Effects() {
    const counts = useStore(shown);
    return (
      <>
        {deletion.describe(counts)}
        {/* Otherwise a steady publisher would prevent the deletion. */}
        {counts !== first && (
          <Checkbox name="unlimited" label="Also delete the jobs that arrive from now on" />
        )}
      </>
    );
  }
  const run = async (values: Values) => {
    try {
      return await deletion.run(values.has("unlimited") ? undefined : shown.value, values);
    } catch (error) {
      if (!(error instanceof ApiError && error.status === 412)) throw error;
      shown.set(await deletion.count());
      throw new Error("More jobs have arrived, so nothing was deleted. Confirm the new number.");
    }
  };
  return { effects: <Effects />, run };
}
