import { setTimeout } from "node:timers/promises";

/** Polls until the condition holds. The test's time limit ends a wait that never does. */
export async function until(condition: () => boolean | Promise<boolean>): Promise<void> {
  while (!(await condition())) await setTimeout(10);
}
