// The location after `#`: percent-encoded segments and the page's filters, such as
// `#/queues/%2F/orders/messages?state=ready`.

import { createStore, useStore } from "./store";

/** An empty or undefined value is left out of the URL. */
export type Filters = Record<string, string | undefined>;

const currentPath = () => location.hash.replace(/\?.*/, "");

function parseSegments(): string[] {
  try {
    return currentPath().slice(2).split("/").map(decodeURIComponent);
  } catch {
    return ["invalid"];
  }
}

function parseFilters(): Filters {
  return Object.fromEntries(new URLSearchParams(location.hash.slice(currentPath().length)));
}

export const route = createStore(parseSegments());
export const filters = createStore(parseFilters());

function readLocation() {
  filters.set(parseFilters());
  route.set(parseSegments());
}
addEventListener("hashchange", readLocation);

export function href(...segments: string[]): string {
  return `#/${segments.map(encodeURIComponent).join("/")}`;
}

export function hrefWith(segments: string[], values: Filters = {}): string {
  const pairs = Object.entries(values).flatMap(([name, value]) => (value ? [[name, value]] : []));
  return href(...segments) + (pairs.length ? `?${new URLSearchParams(pairs)}` : "");
}

export function navigate(...segments: string[]) {
  location.hash = href(...segments);
  // `hashchange` comes later, and the old page must not reload an object that was just deleted.
  readLocation();
}

export function useFilters(): Filters {
  return useStore(filters);
}

/** Keeps the other filters. It adds no history entry, so Back leaves the page. */
export function setFilters(changes: Filters) {
  history.replaceState(null, "", hrefWith(parseSegments(), { ...parseFilters(), ...changes }));
  filters.set(parseFilters());
}
