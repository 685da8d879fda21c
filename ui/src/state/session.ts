// The account that is logged in.

import { link, request, type Schemas, send } from "../api/client";
import { navigate } from "./route";
import { createStore } from "./store";

export type Account = Schemas["Account"];

/** Undefined until the broker has answered, and null when a login is needed. */
export const session = createStore<Account | null | undefined>(undefined);

link.subscribe(() => {
  if (link.value === "unauthorized") session.set(null);
});

/** For pages, which render only after a login. */
export function account(): Partial<Account> {
  return session.value ?? {};
}

export async function logIn(user: string, secret: string) {
  const pair = new TextEncoder().encode(`${user}:${secret}`);
  const headers = { authorization: `Basic ${btoa(String.fromCharCode(...pair))}` };
  const reply = await request("api/tanda/session", { method: "POST", headers });
  session.set((reply as Schemas["Session"]).account);
}

export async function logOut() {
  await send("delete", "/api/tanda/session", {});
  session.set(null);
  navigate("");
}

/** False at cluster version 1, which refuses some of the UI's actions. */
export const isFinalized = () => !account().needs_finalize;

/** Schedules and forgetting keys need cluster version 3. */
export const hasVersion3 = () => (account().cluster_version ?? 0) >= 3;

/** Batches, overrides and the report of a tenant in all queues need cluster version 4. */
export const hasVersion4 = () => (account().cluster_version ?? 0) >= 4;

/** Blocking a batch, job times and events need cluster version 5. */
export const hasVersion5 = () => (account().cluster_version ?? 0) >= 5;
