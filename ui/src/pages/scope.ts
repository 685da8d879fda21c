// Helpers for lists that follow the virtual host chosen in the sidebar.

import { useApi } from "../api/polling";
import type { Column } from "../components/Table";
import { scope, vhostNames } from "../state/preferences";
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

/** Whether the name is that of a cluster's node, such as `tanda@2`. */
export function isClusterNode(name: string | undefined): boolean {
  return name?.includes("@") ?? false;
}

/** Whether the broker is a cluster. It needs no monitoring access. */
export function useIsCluster(): boolean {
  return isClusterNode(useApi("/api/overview", {}, { everyMs: 0 }).data?.node);
}
