// The account that is logged in.

import { link, request, type Schemas, send } from "../api/client";
import { refresh } from "../api/polling";
import { navigate } from "./route";
import { createStore } from "./store";

export type Account = Schemas["Account"];

/** Undefined until the broker has answered, and null when a login is needed. */
export const session = createStore<Account | null | undefined>(undefined);

/** Changes with the login, but not with the account's tags or permissions. */
export const accountName = createStore<string | undefined>(undefined);

/** The account whose session has ended without a logout on this page. */
export const endedSession = createStore<string | undefined>(undefined);

session.subscribe(() => {
  endedSession.set(session.value ? undefined : accountName.value);
  accountName.set(session.value?.name);
});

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
  // A poll that began before the login would report no account.
  refresh();
}

export async function logOut() {
  await send("delete", "/api/tanda/session", {});
  session.set(null);
  endedSession.set(undefined);
  navigate("");
  refresh();
}
