// Leaves for the identity provider, and reads the result when the broker redirects back.

import { createStore } from "./store";

const PAGE_KEY = "tanda.page";

/** The URL has only a code, so that a link cannot put its own text on the login page. */
const FAILURES = new Map([
  ["state", "The login took too long, or began in another browser or tab. Try again."],
  ["denied", "The identity provider did not approve the login."],
  ["provider", "The broker's request to the identity provider failed. Its log has the cause."],
  ["token", "The broker refused the identity provider's token. Its log has the cause."],
  ["tag", "Your account has no management access. Ask for a scope with a management tag."],
]);

export const signOnFailure = createStore<string | undefined>(undefined);

export function beginSignOn(url: string) {
  try {
    sessionStorage.setItem(PAGE_KEY, location.hash);
  } catch {
    // Without storage, the login ends on the overview.
  }
  location.assign(url);
}

export function finishSignOn() {
  const code = new URLSearchParams(location.search).get("login_error");
  if (code) {
    signOnFailure.set(FAILURES.get(code));
    history.replaceState(null, "", location.pathname);
  }
  try {
    const page = sessionStorage.getItem(PAGE_KEY);
    sessionStorage.removeItem(PAGE_KEY);
    if (page && !location.hash) location.replace(page);
  } catch {
    // No page was stored.
  }
}
