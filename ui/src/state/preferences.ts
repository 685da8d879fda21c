// The theme, and the virtual host that lists are limited to.

import { filters, route, setFilters } from "./route";
import { createStore, type Store } from "./store";

function remembered(key: string): Store<string> {
  const store = createStore("");
  try {
    store.set(localStorage.getItem(key) ?? "");
    store.subscribe(() => localStorage.setItem(key, store.value));
  } catch {
    // The browser blocks storage, so the preference lasts until the page is closed.
  }
  return store;
}

export const systemTheme = matchMedia("(prefers-color-scheme: dark)");

/** `light`, `dark`, or empty to follow the system. */
export const theme = remembered("tanda.theme");
const applyTheme = () => document.documentElement.setAttribute("data-theme", theme.value);
theme.subscribe(applyTheme);
applyTheme();

/** Empty for all virtual hosts. */
export const scope = remembered("tanda.vhost");

const isListPage = () => route.value.length === 1;

export function chooseScope(vhost: string) {
  if (isListPage()) setFilters({ vhost, page: "" });
  scope.set(vhost);
}

/** The URL of a list names its virtual host, so that a shared link shows the same list. */
function syncScope() {
  if (!isListPage()) return;
  const { vhost } = filters.value;
  if (vhost) scope.set(vhost);
  else if (scope.value) setFilters({ vhost: scope.value });
}
route.subscribe(syncScope);
syncScope();

/** The virtual hosts that the account can see. */
export const vhostNames = createStore<string[]>([]);
