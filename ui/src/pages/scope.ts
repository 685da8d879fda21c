// Helpers for lists that follow the virtual host chosen in the sidebar.

import { useApi } from "../api/polling";
import type { Column } from "../components/Table";
import { scope, vhostNames } from "../state/preferences";
import { account } from "../state/session";
import { useStore } from "../state/store";

/** The route of a list and its parameters: `all`, or `one` when a virtual host is chosen. */
export function scoped<All extends string, One extends string>(all: All, one: One) {
  // Both routes return the same type. Under /api/vhosts, the parameter is called `name`.
  return {
    path: (scope.value ? one : all) as One,
    params: { vhost: scope.value, name: scope.value },
  };
}

/** The column of virtual hosts, if the list can contain several. */
export function useVhostColumn(): Column<{ vhost?: string | null }> | false {
  const isMixed = useStore(vhostNames).length > 1 && !scope.value;
  return isMixed && { label: "Virtual host", sort: "vhost", cell: (it) => it.vhost };
}

/** In a cluster, says that a value covers only the node that serves this page. */
export function useOwnNode(): string | undefined {
  const params = account().can_monitor ? {} : null;
  const id = useApi("/api/tanda/cluster", params, { everyMs: 0 }).data?.node_id;
  return id == null ? undefined : `on node ${id}`;
}
