// The location after `#`: percent-encoded segments, such as `#/queues/%2F/orders/messages`.

import { createStore } from "./store";

function parse(): string[] {
  try {
    return location.hash.slice(2).split("/").map(decodeURIComponent);
  } catch {
    return ["invalid"];
  }
}

export const route = createStore(parse());
addEventListener("hashchange", () => route.set(parse()));

export function href(...segments: string[]): string {
  return `#/${segments.map(encodeURIComponent).join("/")}`;
}

export function navigate(...segments: string[]) {
  location.hash = href(...segments);
  // `hashchange` comes later, and the old page must not reload an object that was just deleted.
  route.set(segments);
}
