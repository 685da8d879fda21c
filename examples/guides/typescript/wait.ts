import { setTimeout } from "node:timers/promises";

/** Polls until the condition holds. The test's time limit ends a wait that never does. */
export async function until(condition: () => boolean | Promise<boolean>): Promise<void> {
  while (!(await condition())) await setTimeout(10);
}

/** Sends signals to this process once the condition holds, to end a call of `run`. */
export async function signalWhen(condition: () => Promise<boolean>, ...signals: NodeJS.Signals[]) {
  await until(condition);
  for (const [index, signal] of signals.entries()) {
    if (index > 0) await setTimeout(2000); // Signals within half a second count once.
    process.kill(process.pid, signal);
  }
}
