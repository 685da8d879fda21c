import { TestJobs } from "tanda-client/testing";

/** Runs one payload. Returns the handler's arguments or the error, and the worker's log. */
export async function deliver(job, payload) {
  const outcome = { lines: [] };
  const jobs = new TestJobs({ log: (line) => outcome.lines.push(line) });
  await jobs.sendMessage({ queue: job.queue, headers: { "tanda-job": job.name }, payload });
  const handler = job.handle((args) => {
    outcome.received = args;
  });
  await jobs.drain([handler]).catch((error) => {
    outcome.error = error;
  });
  return { ...outcome, state: jobs.sent[0].state };
}
