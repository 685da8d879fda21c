import { defineJob, Jobs, PermanentError } from "tanda-client";

export const summarize = defineJob<{ text: string }>("summarize", { queue: "parts" });

export const handler = summarize.handle(async ({ text }, { signal }) => {
  const response = await fetch(`${process.env.MODEL_URL}`, { method: "POST", body: text, signal });
  if (response.status === 400) throw new PermanentError(await response.text());
  if (!response.ok) throw new Error(`the model has answered ${response.status}`);
  return await response.text();
});

if (import.meta.main) {
  const jobs = new Jobs();
  await jobs.run([handler], { concurrency: 32, timeoutMs: 60_000 });
  await jobs.close();
}
